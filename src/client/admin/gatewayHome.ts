/** Finds and moves the state that gateways share (docs/internals/architecture.md). */
import {
  encodeGatewayStore,
  GATEWAY_CHANGES_MAX,
  GATEWAY_HOMES,
  type GatewayChange,
  GatewayHead,
  GatewayQuery,
  type GatewayValues,
  HOME_SPACES,
  HOMES_SPACE,
  type HomeRecord,
  parseHomeRecord,
  RequestCode,
  SystemTopic
} from '../../protocol/index.ts'
import { LEADER_WITHIN_MS, withFailoverRetries } from '../cluster/failoverRetries.ts'
import { ITSELF, type Requester } from '../cluster/requester.ts'
import { NameServerAdmin } from './adminNameServer.ts'
import { readMembership } from './membership.ts'

/** A page may have a value of the largest size, ms. */
const CALL_TIMEOUT_MS = 30_000

type Change = Pick<GatewayChange, 'space' | 'key' | 'value' | 'version' | 'before'>

/** The gateways' values in one broker group. Calls reject if it has no leader for ten seconds. */
export class GroupValues {
  readonly #requester: Requester
  readonly #brokerName: string
  readonly #epoch: number | undefined

  /** `epoch` is that of the move for which the requests are made. */
  constructor(requester: Requester, brokerName: string, epoch?: number) {
    this.#requester = requester
    this.#brokerName = brokerName
    this.#epoch = epoch
  }

  query(query: Partial<GatewayQuery>): Promise<GatewayValues> {
    const body = GatewayQuery.encode(GatewayQuery.of({ ...query, epoch: this.#epoch }))
    const call = { body, timeoutMs: CALL_TIMEOUT_MS }
    return this.#atLeader(at =>
      this.#requester.caller.query(at, RequestCode.GATEWAY_READ, {}, call)
    )
  }

  async *pages(space: string): AsyncGenerator<GatewayValues['values']> {
    for (let after: string | undefined; ; ) {
      const { values, more } = await this.query({ space, after })
      yield values
      if (!more) return
      after = values.at(-1)?.key
    }
  }

  /** Resolves to the versions of those keys that have a value. */
  async versions(space: string, of: readonly { key: string }[]): Promise<Map<string, string>> {
    const found = new Map<string, string>()
    for (let keys = of.map(({ key }) => key); keys.length > 0; ) {
      const { values, more } = await this.query({ space, keys })
      for (const { key, value } of values) found.set(key, value.split(' ', 1)[0]!)
      keys = more ? keys.slice(keys.indexOf(values.at(-1)!.key) + 1) : []
    }
    return found
  }

  /** Applies those changes whose conditions hold. */
  async change(all: readonly Change[]): Promise<void> {
    const { clientId: gateway, caller } = this.#requester
    for (let done = 0; done < all.length; ) {
      const changes = all
        .slice(done, done + GATEWAY_CHANGES_MAX)
        .map(change => ({ ...change, account: ITSELF }))
      const head = GatewayHead.of({ gateway, changes, epoch: this.#epoch, isExclusive: true })
      const call = { body: encodeGatewayStore(head, []), timeoutMs: CALL_TIMEOUT_MS }
      const { left, refused } = await this.#atLeader(at =>
        caller.query(at, RequestCode.GATEWAY_STORE, {}, call)
      )
      for (const { at, reason } of refused)
        throw new Error(`${this.#brokerName} rejects the value of ${changes[at]?.key}: ${reason}`)
      done += changes.length - left
    }
  }

  #atLeader<T>(request: (address: string) => Promise<T>): Promise<T> {
    const topic = SystemTopic.SELF_TEST
    return withFailoverRetries(this.#requester, topic, LEADER_WITHIN_MS, async () =>
      request(await this.#requester.leader(topic, this.#brokerName))
    )
  }
}

/** The group that has the complete state. With a `successor`, it is being moved. */
export interface Home extends HomeRecord {
  readonly brokerName: string
}

/** The home of the gateways of one protocol. Any number of callers may work on the same move. */
export class GatewayHome {
  readonly #requester: Requester
  readonly #topic: string
  readonly #cluster: string | null

  /** `topic` is the protocol's own topic. `cluster` is the one that the gateways serve. */
  constructor(requester: Requester, topic: string, cluster: string | null = null) {
    this.#cluster = cluster
    this.#requester = requester
    this.#topic = topic
  }

  /** Resolves to the group that a name server records, which may be a former home; else null. */
  async recorded(): Promise<string | null> {
    return await new NameServerAdmin(this.#requester).kv(GATEWAY_HOMES, await this.key())
  }

  async record(brokerName: string): Promise<void> {
    await new NameServerAdmin(this.#requester).putKv(GATEWAY_HOMES, await this.key(), brokerName)
  }

  /** Resolves to the record's key: the topic, or `topic@cluster` if another cluster was first. */
  async key(): Promise<string> {
    if (this.#cluster === null) return this.#topic
    const nameServers = new NameServerAdmin(this.#requester)
    const qualified = `${this.#topic}@${this.#cluster}`
    if ((await nameServers.kv(GATEWAY_HOMES, qualified)) !== null) return qualified
    const first = await nameServers.kv(GATEWAY_HOMES, this.#topic)
    if (first === null) return this.#topic
    const { brokers, records } = await readMembership(this.#requester)
    const cluster = (brokers.get(first) ?? records.get(first))?.cluster ?? this.#cluster
    return cluster === this.#cluster ? this.#topic : qualified
  }

  /** Follows the finished moves from a present or former home. */
  async find(brokerName: string): Promise<Home> {
    let home = await this.#at(brokerName)
    while (home.successor !== '') {
      const next = await this.#at(home.successor)
      if (next.epoch < home.epoch) break
      home = next
    }
    return home
  }

  /** Makes the home reject gateways, unless another move has begun since `find`. */
  async fence({ brokerName, epoch }: Home, successor: string): Promise<void> {
    const next = Math.max(epoch, (await this.#at(successor)).epoch) + 1
    const change = { value: `${next} ${successor}`, version: epoch === 0 ? '' : String(epoch) }
    await new GroupValues(this.#requester, brokerName).change([
      { space: HOMES_SPACE, key: this.#topic, ...change }
    ])
  }

  /** Copies the state of a fenced home, and opens its successor. Rejects if another caller has. */
  async finish({ brokerName, epoch, successor }: Home): Promise<void> {
    const source = new GroupValues(this.#requester, brokerName, epoch)
    const target = new GroupValues(this.#requester, successor, epoch)
    for (const space of HOME_SPACES[this.#topic] ?? []) {
      // The successor may have been the home before.
      for await (const page of target.pages(space)) {
        const kept = await source.versions(space, page)
        await target.change(page.flatMap(({ key }) => (kept.has(key) ? [] : { space, key })))
      }
      for await (const page of source.pages(space))
        await target.change(page.map(entry => ({ space, ...entry })))
    }
    await target.change([
      { space: HOMES_SPACE, key: this.#topic, value: `${epoch} `, before: epoch }
    ])
  }

  async #at(brokerName: string): Promise<Home> {
    const query = { space: HOMES_SPACE, keys: [this.#topic] }
    const { values } = await new GroupValues(this.#requester, brokerName).query(query)
    return { brokerName, ...parseHomeRecord(values[0]?.value) }
  }
}
