import { type BrokerData, ClientError, isRejection, NameServerAdmin } from '../client/index.ts'
import {
  type Backend,
  groupsIn,
  ITSELF,
  type Requester,
  strictnessAt,
  TtlCache
} from '../client/parts.ts'
import { getOrInsert } from '../platform/index.ts'
import {
  type AccessUpdates,
  RequestCode,
  ResponseCode,
  type ResponseHeaderOf,
  Strictness
} from '../protocol/index.ts'

/** How long the list of groups is cached, ms. */
const GROUPS_TTL_MS = 5_000
/** How long a broker's settings are cached, ms. A restart also changes their key. */
const SETTINGS_TTL_MS = 600_000
/** Pause in the polls of a group that has rejected one, which it may log, ms. */
const REJECTED_PAUSE_MS = 10_000

type Verdict = ResponseHeaderOf<typeof RequestCode.CHECK_ACCESS>

class Group {
  /** In the order in which they are tried. */
  addresses: string[] = []
  /** The last known change. Null before the first response, and after all members have failed. */
  known: Pick<AccessUpdates, 'epoch' | 'count'> | null = null
  hasFailed = false
  hasKnownSettings = false
  polling: Promise<unknown> | null = null
  nextPollMs = Number.NEGATIVE_INFINITY
}

/**
 * Sends access queries to the broker groups of a server's cluster. A broker that checks less than
 * another one of the cluster never decides: it would admit anybody to the other's topics.
 */
export class Authorizers {
  readonly #requester: Requester
  readonly #hasAccount: boolean
  readonly #onChange: (users: readonly string[] | null) => void
  readonly #hasReviewed: () => boolean
  readonly #groups = new Map<string, Group>()
  readonly #listing: TtlCache<void>
  /** By address and epoch, for RocketMQ, whose responses lack it. */
  readonly #strictness: TtlCache<number>
  #strictest: number = Strictness.OPEN
  #sequence = 0
  #isListed: boolean = false

  /**
   * `onChange` gets the users whose decisions are outdated, or null for all. `hasReviewed` returns
   * whether their clients have been checked again, which confirms a revocation.
   */
  constructor(
    backend: Backend,
    hasAccount: boolean,
    onChange: (users: readonly string[] | null) => void,
    hasReviewed: () => boolean
  ) {
    const { clock } = backend.platform
    this.#requester = backend.actingFor(ITSELF)
    this.#hasAccount = hasAccount
    this.#onChange = onChange
    this.#hasReviewed = hasReviewed
    this.#listing = new TtlCache(clock, GROUPS_TTL_MS, () => this.#list())
    this.#strictness = new TtlCache(clock, SETTINGS_TTL_MS, key =>
      strictnessAt(this.#requester, key.split(' ')[0]!)
    )
    backend.routes.onChange(({ brokers }, before) => {
      // A group that gets a topic has not decided about its subscribers yet.
      const isNew = ({ brokerName }: BrokerData) =>
        before?.brokers.every(each => each.brokerName !== brokerName)
      if (this.#isListed && brokers.some(isNew)) onChange(null)
    })
  }

  /**
   * Resolves to the verdict of a group that has the topic, or of another while those are down. With
   * `needsAll`, each running group that has it must agree. Rejects with a ClientError in doubt.
   */
  async decide(query: Buffer, topic: string, needsAll: boolean): Promise<Verdict> {
    if (!this.#isListed || this.#all().every(group => group.hasFailed)) await this.#listAgain()
    const route = topic === '' ? null : await this.#requester.routes.get(topic).catch(() => null)
    // Any group may get a topic that does not exist yet.
    const hosts =
      route?.brokers.map(data => this.#groups.get(data.brokerName) ?? this.#update(data)) ??
      this.#all()
    if (this.#hasAccount && this.#strictest < Strictness.FULL) await this.#learnSettings()
    const running = hosts.filter(group => !group.hasFailed)
    if (needsAll && running.length > 1) {
      const all = await Promise.all(running.map(each => this.#ask(each, query).catch(() => null)))
      const verdict = all.find(each => each?.refusal !== undefined) ?? all.find(Boolean)
      if (verdict) return verdict
    }
    let failure: unknown = null
    const candidates = [...new Set([...hosts, ...this.#all()])]
    for (const group of candidates.sort((a, b) => +a.hasFailed - +b.hasFailed))
      try {
        return await this.#ask(group, query)
      } catch (error) {
        failure ??= error
      }
    throw failure
  }

  /** Whether no broker checks signatures. Only a server with an account knows, after a verdict. */
  get ignoreSignatures(): boolean {
    return this.#hasAccount && this.#strictest < Strictness.AUTHENTICATES
  }

  /** Asks each group for the users that have changed. A silent one delays no other. */
  poll(): void {
    this.#listing.get('').catch(() => {})
    for (const group of this.#groups.values()) void this.#poll(group)
  }

  async #poll(group: Group): Promise<void> {
    if (this.#requester.platform.clock.monotonicMs() < group.nextPollMs) return
    const end = (): void => {
      group.polling = null
    }
    group.polling ??= this.#ask(group, null).then(end, end)
    await group.polling
  }

  #all(): Group[] {
    return [...this.#groups.values()]
  }

  /** Rejects only if no list is known, so that decisions outlast the name servers. */
  async #listAgain(): Promise<void> {
    await this.#listing.get('').catch(error => this.#isListed || Promise.reject(error))
  }

  async #list(): Promise<void> {
    const membership = await new NameServerAdmin(this.#requester).membership()
    const listed = groupsIn(membership, null).filter(
      data =>
        data.addresses.size > 0 || membership.records.get(data.brokerName)?.state !== 'drained'
    )
    if (listed.every(({ addresses }) => addresses.size === 0))
      throw new ClientError('NO_LEADER', 'no broker of the cluster is registered')
    const current = new Set(listed.map(data => this.#update(data)))
    for (const [name, group] of this.#groups)
      if (!current.has(group) && group.hasFailed) this.#groups.delete(name)
    this.#isListed = true
  }

  #update({ brokerName, addresses }: BrokerData): Group {
    const group = getOrInsert(this.#groups, brokerName, () => new Group())
    // The leader is first: followers may lack the newest data.
    if (addresses.size > 0)
      group.addresses = [...addresses].sort(([a], [b]) => a - b).map(([, address]) => address)
    return group
  }

  /** Rejects if no known broker authenticates, but a group that is unreachable might. */
  async #learnSettings(): Promise<void> {
    const unknown = () => this.#all().filter(group => !group.hasKnownSettings)
    for (const group of unknown()) void this.#poll(group)
    const pending = () => unknown().flatMap(each => (each.hasFailed ? [] : (each.polling ?? [])))
    while (this.#strictest < Strictness.FULL && pending().length > 0) await Promise.race(pending())
    const count = unknown().length
    if (this.#strictest >= Strictness.AUTHENTICATES || count === 0 || this.#groups.size === 1)
      return
    throw new ClientError(
      'NO_LEADER',
      'a broker group is down or rejects the account of this server'
    )
  }

  /** Sends an optional query to one member after the other. */
  async #ask(group: Group, body: Buffer | null): Promise<Verdict> {
    let failure: unknown = null
    for (const address of group.addresses)
      try {
        return await this.#askMember(group, address, body)
      } catch (error) {
        failure = error
        group.hasFailed = true
        // A silent broker stays listed for two minutes, and would delay every query.
        group.addresses = [...group.addresses.filter(each => each !== address), address]
      }
    const isLasting = [ResponseCode.REQUEST_CODE_NOT_SUPPORTED, ResponseCode.NO_PERMISSION]
    if (isLasting.some(code => isRejection(failure, code)))
      group.nextPollMs = this.#requester.platform.clock.monotonicMs() + REJECTED_PAUSE_MS
    group.hasFailed = true
    // Other groups report changes only for the users about whom they were asked.
    if (group.known !== null && this.#all().some(each => !each.hasFailed)) {
      group.known = null
      this.#onChange(null)
    }
    throw failure ?? new ClientError('NO_LEADER', 'no broker of the group is registered')
  }

  async #askMember(group: Group, address: string, body: Buffer | null): Promise<Verdict> {
    const fields = {
      since: group.known?.count ?? 0,
      epoch: this.#hasReviewed() ? group.known?.epoch : undefined,
      poller: this.#requester.clientId,
      sequence: ++this.#sequence
    }
    const response = await this.#requester.caller
      .request(address, RequestCode.CHECK_ACCESS, fields, { body })
      .catch(async (error: unknown) => {
        // RocketMQ decides nothing, but its topics need the same protection.
        if (isRejection(error, ResponseCode.REQUEST_CODE_NOT_SUPPORTED))
          await this.#checkSettings(group, address, '')
        throw error
      })
    const { epoch, count, users } = response.decodeBody()
    await this.#checkSettings(group, address, epoch, response.header.strictness)
    group.hasFailed = false
    group.nextPollMs = Number.NEGATIVE_INFINITY
    const { known } = group
    if (known?.epoch !== epoch || count > known.count) {
      group.known = { epoch, count }
      this.#onChange(known?.epoch === epoch ? users : null)
    }
    return response.header
  }

  /** Rejects if the broker checks less than another has, since this server started. */
  async #checkSettings(
    group: Group,
    address: string,
    epoch: string,
    reported?: number
  ): Promise<void> {
    // A server without an account can do no more than its clients.
    if (!this.#hasAccount) return
    const strictness = reported ?? (await this.#strictness.get(`${address} ${epoch}`))
    group.hasKnownSettings = true
    if (strictness > this.#strictest) {
      this.#strictest = strictness
      this.#onChange(null)
    } else if (strictness < this.#strictest)
      throw new ClientError('NO_LEADER', `${address} lacks the access control of its cluster`)
  }
}
