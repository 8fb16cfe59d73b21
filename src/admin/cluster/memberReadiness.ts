/** The two questions of a rolling restart: whether a member may stop, and whether it is back. */
import { type Admin, ClientError, type RaftStatus } from '../../client/index.ts'
import { type Clock, pause, reasonOf } from '../../platform/index.ts'
import { isSlave, READY_LAG_ENTRIES_MAX } from '../../protocol/index.ts'
import { CommandError } from '../cli/errors.ts'
import { catchUpText, memberState } from './raftCommands.ts'

const POLL_MS = 500

type Member = RaftStatus['members'][number]

/** A Raft group as its members report it. */
export interface GroupView {
  /** The own status of each member that responds, by its id. */
  readonly statuses: ReadonlyMap<string, RaftStatus>
  /** The status of the leader; null if no leader responds. */
  readonly leader: RaftStatus | null
  /** The reasons why the other addresses gave no status. */
  readonly failures: readonly string[]
  /** The addresses at which a broker runs and rejects the request, such as for its account. */
  readonly rejecting: readonly string[]
}

export interface Verdict {
  readonly isYes: boolean
  /** A sentence without a full stop. */
  readonly reason: string
  /** The entries that the member lacks, if it is catching up. */
  readonly lagEntries?: number
}

/** Queries the brokers at `addresses`, and the other members that they name. Never rejects. */
export async function viewOfGroup(
  { brokers }: Pick<Admin, 'brokers'>,
  addresses: readonly string[]
): Promise<GroupView> {
  const statuses = new Map<string, RaftStatus>()
  const failures: string[] = []
  const rejecting: string[] = []
  const asked = new Set<string>()
  const ask = async (address: string): Promise<void> => {
    if (address === '' || asked.has(address)) return
    asked.add(address)
    const status = await brokers.raftStatus(address).catch((error: unknown) => {
      const reason = reasonOf(error).replace(/\.$/, '')
      failures.push(reason.includes(address) ? reason : `${address}: ${reason}`)
      if (error instanceof ClientError && error.code === 'REFUSED') rejecting.push(address)
    })
    if (status === undefined) return
    // A supervisor relays requests while its broker is down, so the address does not tell the id.
    statuses.set(status.selfId, status)
    await Promise.all(status.members.map(({ brokerAddr }) => ask(brokerAddr)))
  }
  await Promise.all(addresses.map(ask))
  // A leader that was cut off may not know yet that it has been replaced.
  const leaders = [...statuses.values()].filter(({ role }) => role === 'leader')
  const [leader = null] = leaders.sort((a, b) => b.term - a.term)
  return { statuses, leader, failures, rejecting }
}

/** Returns why a member cannot take part in commits and elections; null if it can. */
function obstacleOf(member: Member, leader: RaftStatus, { statuses }: GroupView): string | null {
  const state = [memberState(member, leader), catchUpText(member)].filter(Boolean).join(': ')
  if (!state.startsWith('up')) return `${member.id} is ${state}`
  if (member.lagEntries > READY_LAG_ENTRIES_MAX)
    return `${member.id} is ${member.lagEntries} entries behind`
  const own = statuses.get(member.id)
  if (own === undefined) return `${member.id} does not respond at ${member.brokerAddr}`
  if (own.trouble !== '') return `${member.id} ${own.trouble}`
  return own.leaderId === leader.selfId ? null : `${member.id} does not follow the leader yet`
}

/**
 * Decides whether the group keeps a majority without this member. With `acceptsOutage`, a group of
 * one or two voters, which has no majority without it, only needs all others to be up.
 * @throws CommandError if the group has no such member.
 */
export function mayStop(view: GroupView, id: string, acceptsOutage: boolean = false): Verdict {
  const { leader, statuses } = view
  const own = statuses.get(id)
  const verdict = (isYes: boolean, reason: string): Verdict => ({ isYes, reason })
  if (own !== undefined && ['waiting', 'removed'].includes(own.membership))
    return verdict(true, `${id} is not a member of a running group`)
  if (leader === null) {
    if (own === undefined) return verdict(false, `no leader responds: ${view.failures.join('; ')}`)
    return verdict(false, `${own.group} has no leader: ${own.leaderless || 'it does not respond'}`)
  }
  const { group, members } = leader
  if (members.every(member => member.id !== id))
    throw new CommandError(`${group} has no member ${id}`)
  const voters = members.filter(({ role }) => role === 'voter')
  const self = voters.find(member => member.id === id)
  if (self === undefined) return verdict(true, `${id} is not a voter of ${group}`)
  if (!self.connected) return verdict(true, `${group} already runs without ${id}`)
  if (!leader.configurationCommitted) return verdict(false, `${group} is changing its members`)
  const others = voters.filter(member => member !== self)
  const obstacles = others.flatMap(member => obstacleOf(member, leader, view) ?? [])
  const left = others.length - obstacles.length
  if (left > voters.length / 2)
    return verdict(true, `${group} keeps ${left} of ${voters.length} voters without ${id}`)
  if (obstacles.length > 0)
    return verdict(false, `${group} would lose its majority without ${id}: ${obstacles.join('; ')}`)
  return verdict(acceptsOutage, `${group} has fewer than three voters, and stops with ${id}`)
}

/** Decides whether the member runs, has the group's log, and has its final role. */
export function hasCaughtUp(view: GroupView, id: string): Verdict {
  const { leader, statuses, failures } = view
  const no = (reason: string): Verdict => ({ isYes: false, reason })
  const own = statuses.get(id)
  if (leader === null) {
    if (own === undefined) return no(`${id} does not respond: ${failures.join('; ')}`)
    return no(`${own.group} has no leader: ${own.leaderless || own.trouble || 'none responds'}`)
  }
  // A member with an empty disk is listed twice, until the new disk has replaced the old one.
  const entries = leader.members.filter(member => member.id === id)
  const member = entries.find(({ connected }) => connected) ?? entries[0]
  if (member === undefined) return no(`${id} is not a member of ${leader.group}`)
  const obstacle = obstacleOf(member, leader, view)
  if (obstacle !== null)
    return member.connected ? { ...no(obstacle), lagEntries: member.lagEntries } : no(obstacle)
  if (entries.length > 1 || (member.role !== 'voter' && !isSlave(member)))
    return no(`${id} is not a voter yet`)
  return { isYes: true, reason: `${id} has caught up with ${leader.group}` }
}

/**
 * Repeats a question until the answer is yes, and resolves to the last verdict. It gives up after
 * `waitMs`, which begins again whenever a member's lag reaches a new low: a large log takes hours.
 * `onWait` gets each verdict that is followed by another attempt.
 */
export async function awaitYes(
  clock: Clock,
  waitMs: number,
  ask: () => Promise<Verdict>,
  onWait: (verdict: Verdict) => void = () => {}
): Promise<Verdict> {
  let untilMs = clock.monotonicMs() + waitMs
  let leastLag = Number.POSITIVE_INFINITY
  for (;;) {
    const verdict = await ask()
    if ((verdict.lagEntries ?? leastLag) < leastLag) {
      leastLag = verdict.lagEntries!
      untilMs = clock.monotonicMs() + waitMs
    }
    if (verdict.isYes || clock.monotonicMs() >= untilMs) return verdict
    onWait(verdict)
    await pause(clock, POLL_MS)
  }
}
