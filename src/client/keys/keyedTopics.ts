import { QueryAssignmentRequestBody, RequestCode, ResponseCode } from '../../protocol/index.ts'
import { subscribeGroups } from '../cluster/route.ts'
import type { ConsumerGroup } from '../consume/group.ts'
import type { KeyService } from './keyService.ts'
import { PopLoop } from './popLoop.ts'

const PASSING: readonly number[] = [ResponseCode.SYSTEM_BUSY, ResponseCode.SERVICE_NOT_AVAILABLE]

/** The topics of a consumer whose brokers hand out keys or lite topics, instead of queues. */
export class KeyedTopics {
  readonly #group: ConsumerGroup
  readonly #service: KeyService
  /** By topic, then by broker name. */
  readonly #loops = new Map<string, Map<string, PopLoop>>()
  /** The brokers' last answer: whether a topic orders by key. */
  readonly #isKeyed = new Map<string, boolean>()
  /** False once a broker did not know the question. RocketMQ's would log each one. */
  #mayAsk: boolean = true
  #isEnded: boolean = false

  constructor(group: ConsumerGroup, service: KeyService) {
    this.#group = group
    this.#service = service
  }

  get placed(): Promise<void>[] {
    return this.#all().map(loop => loop.placed)
  }

  /**
   * Pops from all broker groups of the topic if it is keyed. Resolves to whether it is; null if no
   * broker has told yet.
   */
  async follow(topic: string): Promise<boolean | null> {
    const { instance, options, subscriptions } = this.#group
    const route = instance.routes.known(topic)
    const brokerNames = route === null ? [] : subscribeGroups(route)
    const isKeyed = options.liteTopics !== null || (await this.#ask(topic, brokerNames))
    const isWanted = isKeyed === true && !this.#isEnded && subscriptions.has(topic)
    this.#keep(topic, isWanted ? brokerNames : [])
    return isKeyed
  }

  forget(topic: string): void {
    this.#keep(topic, [])
    this.#isKeyed.delete(topic)
  }

  /** Resolves when the last pops have their answers. */
  end(): Promise<unknown> {
    this.#isEnded = true
    return Promise.all(this.#all().map(loop => loop.end()))
  }

  #all(): PopLoop[] {
    return [...this.#loops.values()].flatMap(loops => [...loops.values()])
  }

  #keep(topic: string, brokerNames: readonly string[]): void {
    const loops = this.#loops.get(topic) ?? new Map<string, PopLoop>()
    for (const [brokerName, loop] of loops)
      if (!brokerNames.includes(brokerName) && loops.delete(brokerName)) void loop.end()
    for (const brokerName of brokerNames)
      if (!loops.has(brokerName))
        loops.set(brokerName, new PopLoop(this.#group, this.#service, { topic, brokerName }))
    if (loops.size > 0) this.#loops.set(topic, loops)
    else this.#loops.delete(topic)
  }

  /** QUERY_ASSIGNMENT (400) with `orderOnly`: unlike the topic's settings, it needs only `Sub`. */
  async #ask(topic: string, brokerNames: readonly string[]): Promise<boolean | null> {
    const { instance, options } = this.#group
    if (!this.#mayAsk || brokerNames.length === 0) return false
    const body = QueryAssignmentRequestBody.encode(
      QueryAssignmentRequestBody.of({
        topic,
        consumerGroup: options.group,
        clientId: instance.clientId,
        strategyName: 'AVG'
      })
    )
    for (const brokerName of brokerNames) {
      const answer = await instance
        .replica(topic, brokerName)
        .then(at =>
          instance.caller.call(at, RequestCode.QUERY_ASSIGNMENT, { orderOnly: true }, { body })
        )
        .catch(() => null)
      if (answer === null || PASSING.includes(answer.code)) continue
      if (answer.code === ResponseCode.REQUEST_CODE_NOT_SUPPORTED) this.#mayAsk = false
      if (answer.code !== ResponseCode.SUCCESS) return this.#isKeyed.get(topic) ?? false
      this.#isKeyed.set(topic, answer.extFields?.['orderBy'] === 'KEY')
      break
    }
    return this.#isKeyed.get(topic) ?? null
  }
}
