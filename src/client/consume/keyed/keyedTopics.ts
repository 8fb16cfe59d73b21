import { ResponseCode } from '../../../protocol/index.ts'
import { subscribeGroups } from '../../cluster/route.ts'
import { topicOrder } from '../../read/topicOrder.ts'
import type { ConsumerGroup } from '../group.ts'
import type { KeyService } from './keyService.ts'
import { PopLoop } from './popLoop.ts'

const IGNORED = 'orderly and broadcasting consumers read a topic by queue: omit that option'
const UNORDERED =
  'the messages of a key run concurrently: omit orderly: false, or with broadcasting, set orderly: true'

/** The topics that a consumer pops by key, lite topic or priority instead of pulling by queue. */
export class KeyedTopics {
  readonly #group: ConsumerGroup
  readonly #service: KeyService
  /** By topic, then by broker name. */
  readonly #loops = new Map<string, Map<string, PopLoop>>()
  /** Whether each topic is popped, according to the brokers' last response. */
  readonly #isKeyed = new Map<string, boolean>()
  /** False once a broker did not support the query. RocketMQ brokers would log each one. */
  #mayQuery: boolean = true
  #isEnded: boolean = false

  constructor(group: ConsumerGroup, service: KeyService) {
    this.#group = group
    this.#service = service
  }

  get positioned(): Promise<void>[] {
    return this.#all().map(loop => loop.positioned)
  }

  /**
   * Starts popping from all broker groups of the topic if it is a popped topic. Resolves to whether
   * it is, or null if no broker has responded yet.
   */
  async popIfSupported(topic: string): Promise<boolean | null> {
    const { instance, options, subscriptions } = this.#group
    const route = instance.routes.known(topic)
    const brokerNames = route === null ? [] : subscribeGroups(route)
    const known = options.orderly ? undefined : this.#isKeyed.get(topic)
    const queried = options.liteTopics !== null || this.#query(topic, brokerNames)
    // If there is no order to preserve, the response can take effect at the next rebalance.
    const isKeyed = known ?? (await queried)
    const shouldPop = isKeyed === true && !this.#isEnded && subscriptions.has(topic)
    this.#syncLoops(topic, shouldPop ? brokerNames : [])
    return isKeyed
  }

  remove(topic: string): void {
    this.#syncLoops(topic, [])
    this.#isKeyed.delete(topic)
    this.#service.topicsByKey.delete(topic)
  }

  /** Resolves when the last pops have received their responses. */
  end(): Promise<unknown> {
    this.#isEnded = true
    return Promise.all(this.#all().map(loop => loop.end()))
  }

  /**
   * Clears the cached result for a missing topic, so that it is queried again if it is recreated.
   */
  missing(topic: string): void {
    this.#isKeyed.delete(topic)
  }

  #all(): PopLoop[] {
    return [...this.#loops.values()].flatMap(loops => [...loops.values()])
  }

  #syncLoops(topic: string, brokerNames: readonly string[]): void {
    const loops = this.#loops.get(topic) ?? new Map<string, PopLoop>()
    for (const [brokerName, loop] of loops)
      if (!brokerNames.includes(brokerName) && loops.delete(brokerName)) void loop.end()
    for (const brokerName of brokerNames)
      if (!loops.has(brokerName))
        loops.set(brokerName, new PopLoop(this.#group, this.#service, { topic, brokerName }))
    if (loops.size > 0) this.#loops.set(topic, loops)
    else this.#loops.delete(topic)
  }

  async #query(topic: string, brokerNames: readonly string[]): Promise<boolean | null> {
    const { instance, options } = this.#group
    if (!this.#mayQuery || brokerNames.length === 0) return false
    for (const brokerName of brokerNames) {
      const order = await topicOrder(instance, options.group, { topic, brokerName }, retries =>
        this.#service.limitRetries(retries)
      ).catch(() => null)
      // A topic that is being recreated must not be pulled first and popped afterwards.
      if (order === null || order === ResponseCode.TOPIC_NOT_EXIST) continue
      if (order === ResponseCode.REQUEST_CODE_NOT_SUPPORTED) this.#mayQuery = false
      if (typeof order === 'number') return this.#isKeyed.get(topic) ?? false
      const fits = order === 'KEY' ? options.byKey : order === 'PRIORITY' && !options.orderly
      const isPopped = options.clustering && fits
      if (order === 'KEY' && isPopped) this.#service.topicsByKey.add(topic)
      else this.#service.topicsByKey.delete(topic)
      if (order === 'KEY' && !options.orderly && !isPopped && !this.#isKeyed.has(topic))
        instance.report('LMQ5610: The order by key is ignored', UNORDERED, {
          group: options.group,
          topic
        })
      if (order === 'PRIORITY' && !isPopped && !this.#isKeyed.has(topic))
        instance.report('LMQ5020: Priorities are ignored', IGNORED, { group: options.group, topic })
      this.#isKeyed.set(topic, isPopped)
      break
    }
    return this.#isKeyed.get(topic) ?? null
  }
}
