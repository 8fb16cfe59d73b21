/**
 * The gateways' subscribers are stored in one broker group, their home, but their messages may be
 * in any. So the home reports them to the other groups, which store the reports in their logs. A
 * report stays in force while the home is down.
 */
import { pushTo, reasonOf } from '../../../../platform/index.ts'
import {
  encodeGatewayStore,
  GATEWAY_SPACE,
  GatewayChange,
  GatewayHead,
  GatewayQuery,
  GatewayStored,
  GatewayTopic,
  GatewayValues,
  HOMES_SPACE,
  isOtherGroup,
  parseGatewayValue,
  parseHomeRecord,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  requestOf
} from '../../../../protocol/index.ts'
import { CLUSTER, type StoreTables } from '../../../../store/index.ts'
import { otherGroups, STORED_GROUPS } from '../../../cluster/registration/storedGroups.ts'
import type { LeaderTerm } from '../../../core/leaderTerm.ts'
import type { ForwardingContext } from '../../cluster/forwarding/context.ts'
import { gatewayValues } from './quotas.ts'
import type { SubscriberIndex } from './subscriberIndex.ts'
import type { Subscriber, Subscribers } from './subscribers.ts'

type Needs = Pick<ForwardingContext, 'store' | 'platform' | 'logger' | 'config' | 'otherGroups'>

const SPACE = `${GATEWAY_SPACE}subscribers`
/** A key has the name of the home, the topic, and the number of the part, separated by spaces. */
const REPORTS = gatewayValues(SPACE)
const VERSION = '1'
const REPORT_MS = 2_000
/** Size from which a topic's subscribers continue in another value, or a request is sent. */
const PART_CHARACTERS = 64 * 1024
const CHANGES_PER_REQUEST = 256
/** Time for which a former home still counts, while its successor makes the first report, ms. */
const HANDOVER_MS = 60_000

/** Returns the subscribers that other homes have reported, by topic or `ALL_TOPICS`. */
export function reportedSubscribers(tables: StoreTables): Map<string, Subscriber[]> {
  const byTopic = new Map<string, Subscriber[]>()
  for (const [key, value] of REPORTS.entries(tables))
    for (const subscriber of parseGatewayValue<Subscriber[]>(value))
      pushTo(byTopic, key.split(' ')[1]!, subscriber)
  return byTopic
}

/** Sends the reports of this broker group, during one leader term. */
export class SubscriberReports {
  readonly #broker: Needs
  readonly #term: LeaderTerm
  readonly #index: SubscriberIndex
  /** The values that each other group has stored for this one. Absent while that is unknown. */
  readonly #stored = new Map<string, Map<string, string>>()
  /** The groups with a request in flight. One that is down must not delay the others. */
  readonly #busy = new Set<string>()
  /** By gateway topic, the monotonic time since which its home is known to have moved, ms. */
  readonly #movedMs = new Map<string, number>()

  constructor(broker: Needs, term: LeaderTerm, index: SubscriberIndex) {
    this.#broker = broker
    this.#term = term
    this.#index = index
    term.periodic(REPORT_MS, () => this.#report().catch(this.#failed))
  }

  get bytes(): number {
    let bytes = 0
    for (const values of this.#stored.values())
      for (const [key, value] of values) bytes += key.length + value.length
    return bytes
  }

  /** The next round repeats it. */
  readonly #failed = (error: unknown): void =>
    this.#broker.logger.debug('Failed to report subscribers', { reason: reasonOf(error) })

  async #report(): Promise<void> {
    const { tables } = this.#broker.store
    for (const key of [...REPORTS.keys(tables)])
      if (STORED_GROUPS.get(tables, key.split(' ')[0]!)?.state === 'removed')
        await this.#term.execute(REPORTS.put(key, null), CLUSTER)
    const topics = Object.values(GatewayTopic).filter(topic => tables.topics.has(topic))
    for (const topic of topics) void this.#followMove(topic).catch(this.#failed)
    const names = otherGroups(this.#broker)
    for (const name of this.#stored.keys()) if (!names.includes(name)) this.#stored.delete(name)
    if (topics.length === 0 || names.length === 0) return
    const subscribers = await this.#index.current()
    for (const name of names) {
      if (this.#busy.has(name)) continue
      this.#busy.add(name)
      void this.#reportTo(name, subscribers)
        .catch(this.#failed)
        .finally(() => this.#busy.delete(name))
    }
  }

  /** A former home keeps its values. They count until the successor has them all. */
  async #followMove(topic: string): Promise<void> {
    const { store, platform } = this.#broker
    const { epoch, successor } = parseHomeRecord(
      gatewayValues(HOMES_SPACE).get(store.tables, topic)
    )
    const movedMs = this.#movedMs.get(topic)
    if (successor === '') {
      this.#movedMs.delete(topic)
      this.#index.moved.delete(topic)
    } else if (movedMs !== undefined) {
      if (platform.clock.monotonicMs() - movedMs >= HANDOVER_MS) this.#index.moved.add(topic)
    } else if (await this.#hasTakenOver(successor, topic, epoch))
      this.#movedMs.set(topic, platform.clock.monotonicMs())
  }

  async #hasTakenOver(brokerName: string, topic: string, epoch: number): Promise<boolean> {
    if (!otherGroups(this.#broker).includes(brokerName)) return true
    const { values } = await this.#read(brokerName, { space: HOMES_SPACE, keys: [topic] })
    return parseHomeRecord(values[0]?.value).epoch >= epoch
  }

  async #reportTo(brokerName: string, subscribers: Subscribers): Promise<void> {
    const stored = this.#stored.get(brokerName) ?? (await this.#readStored(brokerName))
    this.#stored.delete(brokerName)
    const values = this.#valuesFor(brokerName, subscribers)
    const changes = [...new Set([...values.keys(), ...stored.keys()])]
      .filter(key => values.get(key) !== stored.get(key))
      .map(key => GatewayChange.of({ space: SPACE, key, value: values.get(key) }))
    while (changes.length > 0) {
      let length = 0
      const count = changes.findIndex(({ value = '' }, at) => {
        length += value.length
        return at === CHANGES_PER_REQUEST || (at > 0 && length > 4 * PART_CHARACTERS)
      })
      await this.#write(brokerName, changes.splice(0, count < 0 ? changes.length : count))
    }
    this.#stored.set(brokerName, values)
  }

  #valuesFor(brokerName: string, { byTopic }: Subscribers): Map<string, string> {
    const own = this.#broker.config.settings.brokerName
    const there = <Value>(byQueue: Record<string, Value>): Record<string, Value> =>
      Object.fromEntries(
        Object.entries(byQueue).filter(([key]) => !isOtherGroup(key.split(' ')[1]!, brokerName))
      )
    const values = new Map<string, string>()
    for (const [topic, subscribers] of byTopic) {
      const parts: string[] = []
      for (const each of subscribers.values()) {
        const text = JSON.stringify({
          ...each,
          offsets: there(each.offsets),
          partial: there(each.partial)
        })
        if ((parts.at(-1)?.length ?? PART_CHARACTERS) >= PART_CHARACTERS) parts.push(text)
        else parts.push(`${parts.pop()},${text}`)
      }
      for (const [at, part] of parts.entries())
        values.set(`${own} ${topic} ${at}`, `${VERSION} [${part}]`)
    }
    return values
  }

  async #readStored(brokerName: string): Promise<Map<string, string>> {
    const prefix = `${this.#broker.config.settings.brokerName} `
    const stored = new Map<string, string>()
    let after: string | undefined
    do {
      const { values, last } = await this.#read(brokerName, { space: SPACE, after })
      for (const { key, value } of values) if (key.startsWith(prefix)) stored.set(key, value)
      after = last
    } while (after !== undefined)
    return stored
  }

  async #read(brokerName: string, query: Partial<GatewayQuery>): Promise<GatewayValues> {
    const request = requestOf(RequestCode.GATEWAY_READ, {}, GatewayQuery.of(query))
    return GatewayValues.decode(await this.#invoke(brokerName, request))
  }

  async #write(brokerName: string, changes: GatewayChange[]): Promise<void> {
    const gateway = `home ${this.#broker.config.settings.brokerName}`
    const body = encodeGatewayStore(GatewayHead.of({ gateway, changes }), [])
    const request = { ...requestOf(RequestCode.GATEWAY_STORE), body }
    const { left, refused } = GatewayStored.decode(await this.#invoke(brokerName, request))
    if (left + refused.length > 0) throw new Error(`${brokerName} has not stored all values`)
  }

  async #invoke(brokerName: string, request: RemotingCommand): Promise<Buffer | null> {
    // A former leader must not overwrite the reports of its successor.
    this.#term.throwIfEnded()
    const { code, body } = (await this.#broker.otherGroups.invoke(brokerName, request, {
      signs: true
    }))!
    if (code !== ResponseCode.SUCCESS) throw new Error(`${brokerName} responds with code ${code}`)
    return body
  }
}
