import { ResponseCode } from '../../protocol/index.ts'
import { subscribeGroups } from '../cluster/route.ts'
import { type TopicDelivery, topicDelivery } from '../read/topicOrder.ts'
import type { ConsumerGroup } from './group.ts'
import type { KeyService } from './keyed/keyService.ts'
import { PopLoop } from './keyed/popLoop.ts'
import type { ReceiveLoop } from './keyed/receiveLoop.ts'
import { LeaseLoop } from './leases/leaseLoop.ts'
import type { LeaseService } from './leases/leaseService.ts'

const IGNORED = 'orderly and broadcasting consumers read a topic by queue: omit that option'
const UNORDERED =
  'the messages of a key run concurrently: omit orderly: false, or with broadcasting, set orderly: true'

/**
 * `ordered`: by key or lite topic. `leases`: one by one, with their retries. `priority`: the same
 * without the retries, which are pulled.
 */
type Mode = 'ordered' | 'leases' | 'priority' | 'pull'

interface Services {
  readonly keys: KeyService
  readonly leases: LeaseService
}

/** Decides which topics a consumer pops instead of pulling them by queue, and runs their loops. */
export class PoppedTopics {
  readonly #group: ConsumerGroup
  readonly #services: Services
  readonly #onChange: () => void
  /** By topic, then by broker name. */
  readonly #loops = new Map<string, { mode: Mode; byBroker: Map<string, ReceiveLoop> }>()
  /** The loops that were ended and still await a response. */
  readonly #ending = new Set<Promise<void>>()
  /** By topic, according to the brokers' last responses; null while none has responded. */
  readonly #modes = new Map<string, Mode | null>()
  /** False once a broker did not support the query. RocketMQ brokers would log each one. */
  #mayQuery: boolean = true
  #isEnded: boolean = false

  /** `onChange` requests a rebalance. */
  constructor(group: ConsumerGroup, services: Services, onChange: () => void) {
    this.#group = group
    this.#services = services
    this.#onChange = onChange
  }

  get positioned(): Promise<void>[] {
    return [...this.#loops.values()].flatMap(({ byBroker }) =>
      Array.from(byBroker.values(), loop => loop.positioned)
    )
  }

  /** Whether the group's retry topic is leased instead of pulled; null if that is not known yet. */
  get leasesRetries(): boolean | null {
    const modes = [...this.#modes.values()]
    return modes.includes('leases') || (modes.includes(null) && this.#mayLease ? null : false)
  }

  /**
   * Returns whether the retries in a broker group are leased. They come with a topic's messages, so
   * those in a group without the topic must be pulled.
   */
  leasesRetriesIn(brokerName: string): boolean {
    return [...this.#modes].some(([topic, mode]) => {
      const route = mode === 'leases' ? this.#group.instance.routes.known(topic) : null
      return route !== null && subscribeGroups(route).includes(brokerName)
    })
  }

  get #mayLease(): boolean {
    const { isWorker, orderly, clustering } = this.#group.options
    return isWorker && clustering && !orderly
  }

  /**
   * Starts popping from all broker groups of the topic if it is a popped topic. Resolves to whether
   * it is, or null if no broker has responded yet.
   */
  async popIfSupported(topic: string): Promise<boolean | null> {
    const { instance, options, subscriptions } = this.#group
    const route = instance.routes.known(topic)
    const brokerNames = route === null ? [] : subscribeGroups(route)
    const known = options.orderly ? null : (this.#modes.get(topic) ?? null)
    const queried = options.liteTopics === null ? this.#query(topic, brokerNames) : 'ordered'
    // If there is no order to preserve, the response can take effect at the next rebalance.
    const mode = known ?? (await queried)
    const isSubscribed = !this.#isEnded && subscriptions.has(topic)
    this.#syncLoops(topic, isSubscribed ? (mode ?? 'pull') : 'pull', brokerNames)
    return mode === null ? null : mode !== 'pull'
  }

  remove(topic: string): void {
    this.#syncLoops(topic, 'pull', [])
    this.#modes.delete(topic)
  }

  /** Resolves when the last pops have received their responses. */
  end(): Promise<unknown> {
    this.#isEnded = true
    for (const topic of [...this.#loops.keys()]) this.#syncLoops(topic, 'pull', [])
    return Promise.all(this.#ending)
  }

  /**
   * Clears the cached result for a missing topic, so that it is queried again if it is recreated.
   */
  missing(topic: string): void {
    this.#modes.delete(topic)
  }

  #syncLoops(topic: string, mode: Mode, brokerNames: readonly string[]): void {
    const { mode: before = mode, byBroker = new Map<string, ReceiveLoop>() } =
      this.#loops.get(topic) ?? {}
    const popped = mode === 'pull' ? [] : brokerNames
    for (const [brokerName, loop] of byBroker) {
      if (before === mode && popped.includes(brokerName)) continue
      byBroker.delete(brokerName)
      const ending: Promise<void> = loop.end().then(() => void this.#ending.delete(ending))
      this.#ending.add(ending)
    }
    const { keys, leases } = this.#services
    for (const brokerName of popped.filter(name => !byBroker.has(name))) {
      const target = { topic, brokerName }
      const loop =
        mode === 'ordered'
          ? new PopLoop(this.#group, keys, target)
          : new LeaseLoop(this.#group, leases, target, mode === 'leases')
      byBroker.set(brokerName, loop.start())
    }
    if (byBroker.size > 0) this.#loops.set(topic, { mode, byBroker })
    else this.#loops.delete(topic)
  }

  async #query(topic: string, brokerNames: readonly string[]): Promise<Mode | null> {
    const { instance, options } = this.#group
    if (!this.#mayQuery || brokerNames.length === 0) return 'pull'
    const responses = await Promise.all(
      brokerNames.map(brokerName =>
        topicDelivery(instance, options.group, { topic, brokerName }).catch(() => null)
      )
    )
    const before = this.#modes.get(topic) ?? null
    // A topic that is being recreated must not be pulled first and popped afterwards.
    const known = responses.filter(each => each !== null && each !== ResponseCode.TOPIC_NOT_EXIST)
    const deliveries = known.filter(each => typeof each === 'object') as TopicDelivery[]
    if (known.includes(ResponseCode.REQUEST_CODE_NOT_SUPPORTED)) this.#mayQuery = false
    let mode = before ?? (known.length > 0 ? 'pull' : null)
    if (deliveries.length > 0) {
      const isUnanimous = deliveries.length === known.length
      this.#group.hasRepeatableSendBack =
        isUnanimous && deliveries.every(each => each.leases !== null)
      mode = this.#modeOf(deliveries[0]!, isUnanimous && deliveries.every(each => each.leases))
      if (before === null) this.#reportIgnored(topic, deliveries[0]!, mode)
    } else if (!this.#mayQuery) mode = 'pull'
    if (!this.#group.subscriptions.has(topic)) return mode
    this.#modes.set(topic, mode)
    if (before !== null && mode !== before) this.#onChange()
    return mode
  }

  #modeOf({ order, retryMaxTimes }: TopicDelivery, offersLeases: boolean): Mode {
    const { clustering, byKey, orderly } = this.#group.options
    if (retryMaxTimes !== null) this.#services.keys.limitRetries(retryMaxTimes)
    if (!clustering) return 'pull'
    if (order === 'KEY' && byKey) return 'ordered'
    if (offersLeases && this.#mayLease) return 'leases'
    return order === 'PRIORITY' && !orderly ? 'priority' : 'pull'
  }

  #reportIgnored(topic: string, { order }: TopicDelivery, mode: Mode): void {
    const { instance, options } = this.#group
    const fields = { group: options.group, topic }
    if (order === 'KEY' && !options.orderly && mode !== 'ordered')
      instance.report('LMQ5610: The order by key is ignored', UNORDERED, fields)
    if (order === 'PRIORITY' && mode === 'pull')
      instance.report('LMQ5020: Priorities are ignored', IGNORED, fields)
  }
}
