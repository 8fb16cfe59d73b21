/** Asks those who serve by the accounts whether a revocation is in effect. */
import { type Admin, anyAddress } from '../../client/index.ts'
import { pause, reasonOf } from '../../platform/index.ts'
import { type RaftStatusBody, ResponseCode, type SecretsStatus } from '../../protocol/index.ts'
import { CommandContext } from '../cli/command.ts'
import { nullOn } from '../cli/errors.ts'

const ROUND_MS = 100
/** How long a server may be out of reach, and how long one that responds may take, ms. */
const ABSENT_MS = 5_000
const PENDING_MS = 30_000

const ifUnsupported = nullOn(ResponseCode.REQUEST_CODE_NOT_SUPPORTED)

type Poller = SecretsStatus['pollers'][number]

/** A change that may take a permission or a secret away. */
export interface Revocation {
  /** The changed account, which name servers may know too. */
  readonly username?: string | undefined
  /** Its new password, which the operator needs if the account is their own. */
  readonly password?: string | undefined
  readonly endsMemberKey?: boolean
  /** Brokers whose groups pass the change on to the other groups. */
  readonly sources?: readonly string[]
}

/**
 * Waits until the groups, their gateways and name servers have applied a change. `groups` has the
 * registered addresses of each, by one that has acknowledged the change. Resolves to the brokers
 * that have confirmed it, and adds all other servers to the omissions.
 */
export async function confirm(
  context: CommandContext,
  groups: ReadonlyMap<string, readonly string[]>,
  revocation: Revocation
): Promise<ReadonlySet<string>> {
  const { io, invocation, platform } = context
  const credentials = { ...invocation.credentials }
  if (revocation.username === credentials.accessKey && revocation.password !== undefined)
    credentials.secretKey = revocation.password
  // Brokers close the connections that have used the operator's old password.
  const own = new CommandContext(io, { ...invocation, credentials })
  const indexes = new Map<string, number>()
  const beganMs = platform.clock.monotonicMs()
  try {
    for (; ; await pause(platform.clock, ROUND_MS)) {
      const waitedMs = platform.clock.monotonicMs() - beganMs
      const round = new Round(own.admin, revocation, indexes)
      await round.run(groups)
      if (waitedMs < round.retryMs) continue
      if (round.problems.size > 0)
        context.omissions.add(
          'revocation',
          `not confirmed by ${[...round.problems].join(', ')}. Check again with mqadmin confirmRevocations`
        )
      return round.confirmed
    }
  } finally {
    await own.close()
  }
}

/** Asks each server once. */
class Round {
  readonly confirmed = new Set<string>()
  readonly problems = new Set<string>()
  /** Time since the first round within which another one is worthwhile, ms. */
  retryMs = 0
  readonly #admin: Admin
  readonly #revocation: Revocation
  /** A log index of each group from which on a member has the change; kept between rounds. */
  readonly #indexes: Map<string, number>

  constructor(admin: Admin, revocation: Revocation, indexes: Map<string, number>) {
    this.#admin = admin
    this.#revocation = revocation
    this.#indexes = indexes
  }

  async run(groups: ReadonlyMap<string, readonly string[]>): Promise<void> {
    const all = new Map(groups)
    await this.#askEach(this.#revocation.sources ?? [], source => this.#addPeers(source, all))
    await this.#askEach(all.keys(), address => this.#askGroup(address, all.get(address)!))
  }

  /** Adds the other groups that have the records of `source`, and reports the rest. */
  async #addPeers(source: string, all: Map<string, readonly string[]>): Promise<void> {
    const peers = (await this.#admin.brokers.syncMetadata(source).catch(ifUnsupported))?.groups
    if (!peers?.length) return
    const { brokers } = await this.#admin.nameServers.membership()
    for (const { brokerName, hasAll, problem } of peers) {
      const group = brokers.get(brokerName)
      const address = anyAddress(group)
      if (hasAll && address !== null) all.set(address, [...group!.addresses.values()])
      else this.#report(`the broker group ${brokerName} (${problem || 'it lacks changes'})`)
    }
  }

  async #askGroup(address: string, registered: readonly string[]): Promise<void> {
    const { brokers, auth } = this.#admin
    const known = await brokers.raftStatus(address).catch(ifUnsupported)
    if (known === null) {
      this.confirmed.add(address)
      for (const other of registered.filter(each => each !== address))
        this.#report(`${other} (RocketMQ replicates no accounts: repeat the change with -b)`, 0)
      return
    }
    const asksLeader = known.role !== 'leader' && known.leaderAddr !== ''
    const leader = asksLeader ? await brokers.raftStatus(known.leaderAddr) : known
    if (leader.role !== 'leader') throw new Error('its group has no leader')
    // A new leader has all committed entries before it knows that they are committed.
    const index = Math.min(leader.lastIndex, this.#indexes.get(address) ?? leader.lastIndex)
    this.#indexes.set(address, index)
    // Name servers list neither learners, nor members that cannot reach them.
    const members = leader.members.map(({ id, brokerAddr }) => brokerAddr || id)
    const pollers: Poller[] = []
    await this.#askEach(new Set([...registered, ...members]), member =>
      this.#askMember(member, leader, index, pollers)
    )
    pollers.sort((a, b) => a.sequence - b.sequence)
    for (const [name, { isCurrent }] of new Map(pollers.map(each => [each.name, each])))
      if (!isCurrent) this.#report(`the proxy or gateway ${name}`, PENDING_MS)
    const { username } = this.#revocation
    if (username === undefined || !this.confirmed.has(address)) return
    for (const problem of (await auth.secretsStatus(address, username)).nameServerProblems)
      this.#report(`the name server ${problem}`)
  }

  async #askMember(
    address: string,
    leader: RaftStatusBody,
    index: number,
    pollers: Poller[]
  ): Promise<void> {
    const { members, selfId, leaderId, appliedIndex } =
      await this.#admin.brokers.raftStatus(address)
    const self = members.findLast(({ id }) => id === selfId)
    const hasSameLog = leader.members.some(({ uid }) => uid === self?.uid)
    if (!hasSameLog) throw new Error('it does not have the log of its group')
    if (appliedIndex < index && leaderId === '') throw new Error('it knows no leader')
    if (appliedIndex < index) return this.#report(`${address} (it lags)`, PENDING_MS)
    const status = await this.#admin.auth.secretsStatus(address)
    pollers.push(...status.pollers)
    if (status.closingConnections > 0)
      this.#report(`${address} (it is closing connections)`, PENDING_MS)
    else if (this.#revocation.endsMemberKey && status.oldSecrets.includes('memberKey'))
      this.#report(`${address} (it accepts the old key)`, PENDING_MS)
    else this.confirmed.add(address)
  }

  async #askEach(addresses: Iterable<string>, ask: (at: string) => Promise<void>): Promise<void> {
    await Promise.all(
      Array.from(addresses, at =>
        ask(at).catch((error: unknown) => this.#report(`${at} (${reasonOf(error)})`))
      )
    )
  }

  #report(problem: string, retryMs = ABSENT_MS): void {
    this.problems.add(problem)
    this.retryMs = Math.max(this.retryMs, retryMs)
  }
}
