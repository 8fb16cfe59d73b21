/**
 * Commands for failover and failback of broker groups between sites
 * (docs/operating/second-site.md).
 */
import { type BrokerData, ClientError, isRejection, type RaftStatus } from '../../client/index.ts'
import { pause, reasonOf } from '../../platform/index.ts'
import {
  isSlave,
  isSlaveId,
  RaftResponseBody,
  RequestCode,
  ResponseCode,
  type SiteStatusBody,
  SLAVE_PRIORITY,
  TRANSIENT_REJECTIONS
} from '../../protocol/index.ts'
import { type CommandContext, command, type Emit, emitted } from '../cli/command.ts'
import { diagnose, isDenied } from '../cli/diagnosis.ts'
import { CommandError, UsageError } from '../cli/errors.ts'
import { flag, oneOf, type Values, value } from '../cli/options.ts'
import { timeOrNull } from '../text/values.ts'
import { type GroupEvent, quarantinedEvent, type SiteEvent, siteEventText } from './siteEvents.ts'

/** A command times out after this long without progress, ms. */
const TIMEOUT_MS = 60_000
const POLL_MS = 100
/** A slave has caught up if it has everything that was committed this long ago, ms. */
const CATCH_UP_POLL_MS = 1_000

type Member = RaftStatus['members'][number]

/** The broker that should become leader, and its site. */
interface Target {
  readonly address: string
  readonly site: SiteStatusBody
  /** Returns the ids of the site's members, given those of the group. */
  ids(members: readonly Member[]): string[]
  report(event: SiteEvent): void
}

const TARGET_OPTIONS = {
  ...oneOf({
    brokerAddr: value('b', 'a broker of the site that is to lead, host:port'),
    clusterName: value('c', 'with -i: all groups of this cluster')
  }),
  nodeId: value(
    'i',
    'a member of that site in each group, such as s10 or n0; or exactly those that are to vote, separated by commas'
  )
}

export const siteTakeOver = command({
  name: 'siteTakeOver',
  description:
    'Fail over to the slave in a second site: without loss if the first site responds, else with the data that the slave has',
  example: '-b 10.0.1.11:10911',
  options: {
    ...TARGET_OPTIONS,
    confirm: flag('y', 'Proceed even if the first site does not respond.')
  },
  run: (context, options) =>
    emitted<GroupEvent>(emit =>
      inEachGroup(context, options, emit, async target => {
        const status = await withRetries(context, async () => {
          const { brokers } = context.admin
          const status = await brokers.raftStatus(target.address)
          // A slave still reports a dead leader until its election timeout has passed.
          if (status.leaderId !== '') await brokers.raftStatus(status.leaderAddr)
          return status
        })
        if (status.leaderId === '') await force(context, target, status, options)
        else await moveTo(context, target)
      })
    ),
  text: siteEventText
})

export const siteFailback = command({
  name: 'siteFailback',
  description:
    'Fail back to the first site without loss, and show the messages that it quarantined',
  example: '-b 10.0.0.11:10911',
  options: TARGET_OPTIONS,
  run: (context, options) =>
    emitted<GroupEvent>(emit =>
      inEachGroup(context, options, emit, target => moveTo(context, target))
    ),
  text: siteEventText
})

/** Runs for all groups concurrently. A failure in one group does not stop the others. */
async function inEachGroup(
  context: CommandContext,
  { brokerAddr, clusterName, nodeId }: Values<typeof TARGET_OPTIONS>,
  emit: Emit<GroupEvent>,
  run: (target: Target) => Promise<void>
): Promise<void> {
  const { admin } = context
  const named = nodeId?.split(/\s*,\s*/) ?? []
  const runAt = async (find: () => Promise<string>): Promise<void> => {
    const { address, site, group, selfId } = await withRetries(context, async () => {
      const address = await find()
      try {
        const site = await siteStatus(context, address)
        return { ...(await admin.brokers.raftStatus(address)), address, site }
      } catch (error) {
        // `find` has verified the credentials. A member with an empty store has no users yet.
        throw brokerAddr !== null
          ? error
          : new Error(`${address}: ${reasonOf(error)}`, { cause: error })
      }
    })
    // The first site may have grown beyond this broker's dLegerPeers.
    const ids = (members: readonly Member[]): string[] => {
      if (named.length > 1) return named
      const peers = members.map(({ id }) => id).filter(id => !isSlaveId(id) && !isSlaveId(selfId))
      return [...new Set([...site.ids, ...peers])]
    }
    await run({ address, site, ids, report: event => emit({ group, ...event }) })
  }
  if (brokerAddr !== null) return await runAt(async () => brokerAddr)
  if (nodeId === null) throw new UsageError('-c needs -i: specify both')
  const groups = await context.groups(clusterName)
  let failures = 0
  await Promise.all(
    groups.map(group =>
      runAt(() => addressIn(context, group, named[0]!)).catch(error => {
        context.warn(`${group.brokerName}: ${reasonOf(error)}`)
        failures += 1
      })
    )
  )
  if (failures > 0) throw new CommandError(`${failures} of ${groups.length} groups were not moved`)
}

/**
 * Retries while a broker is restarting or has not joined yet, as happens when a site has just
 * recovered.
 */
async function withRetries<T>(context: CommandContext, request: () => Promise<T>): Promise<T> {
  const { platform } = context
  const endMs = platform.clock.monotonicMs() + TIMEOUT_MS
  for (let isFirst = true; ; isFirst = false) {
    try {
      return await request()
    } catch (error) {
      if (isRejection(error, ResponseCode.NO_PERMISSION)) throw error
      if (platform.clock.monotonicMs() > endMs) throw error
      if (isFirst) {
        const { text } = await diagnose(platform, reasonOf(error))
        context.warn(`Waiting for up to a minute: ${text}`)
      }
    }
    await pause(platform.clock, CATCH_UP_POLL_MS)
  }
}

/**
 * Queries all brokers concurrently, because name servers keep listing those of a lost site for two
 * minutes.
 */
function addressIn({ admin }: CommandContext, group: BrokerData, id: string): Promise<string> {
  const queries = [...group.addresses.values()].map(async address => {
    const { members } = await admin.brokers.raftStatus(address)
    return members.findLast(member => member.id === id && member.brokerAddr !== '')!.brokerAddr
  })
  return Promise.any(queries).catch(({ errors }: AggregateError) => {
    const reasons = errors.filter(error => error instanceof ClientError).map(reasonOf)
    if (errors.length > 0 && reasons.filter(isDenied).length === errors.length) throw errors[0]
    const advice = `no responding broker knows a member ${id}: start it, see raftStatus`
    throw new CommandError([advice, ...reasons].join('; '))
  })
}

export function siteStatus({ admin }: CommandContext, address: string): Promise<SiteStatusBody> {
  return admin.caller.query(address, RequestCode.SITE_STATUS)
}

/** Forces a slave that has no leader to form its own group. */
async function force(
  context: CommandContext,
  target: Target,
  status: RaftStatus,
  { confirm }: { confirm: boolean }
): Promise<void> {
  const { admin, platform } = context
  const { address, site, report } = target
  const { selfId } = status
  await assertOtherSiteIsDown(context, status)
  const [newestMs, witness] = [timeOrNull(site.newestMs), site.witness || null]
  report({ type: 'leaderless', nodeId: selfId, newestMs, witness })
  if (!confirm) throw new CommandError('nothing was changed: add -y to proceed')
  const { body } = await admin.caller.request(address, RequestCode.SITE_TAKE_OVER)
  const { refusal, text } = RaftResponseBody.decode(body)
  if (refusal !== '') throw new CommandError(text)
  const endMs = platform.clock.monotonicMs() + TIMEOUT_MS
  while ((await admin.brokers.raftStatus(address).catch(() => null))?.role !== 'leader') {
    if (platform.clock.monotonicMs() > endMs)
      throw new CommandError(`${selfId} does not lead yet: see its log`)
    await pause(platform.clock, POLL_MS)
  }
  report({ type: 'tookOver', leader: selfId })
}

/** Rejects if the voters are evidently still working without the slave. */
async function assertOtherSiteIsDown({ admin }: CommandContext, status: RaftStatus): Promise<void> {
  const voters = status.members.filter(({ role }) => role === 'voter')
  const responses = await Promise.allSettled(
    voters.map(({ brokerAddr }) => admin.brokers.raftStatus(brokerAddr))
  )
  const alive = responses
    .flatMap(response => (response.status === 'fulfilled' ? [response.value] : []))
    .filter(({ membership }) => membership === 'voter')
  if (alive.length * 2 > voters.length || alive.some(({ role }) => role === 'leader'))
    throw new CommandError(
      `the other site is running (${alive.map(({ selfId }) => selfId).join(', ')}), but ${status.selfId} has no leader: try again, repair the link, or stop those brokers`
    )
}

/**
 * Makes the members of the target's site voters, and all others slaves. Each step is derived from
 * the leader's status, so a second call resumes an interrupted one.
 */
async function moveTo(context: CommandContext, target: Target): Promise<void> {
  const { brokers } = context.admin
  const { clock } = context.platform
  const { address, report } = target
  let hasMoved = false
  let endMs = clock.monotonicMs() + TIMEOUT_MS
  let lastState = ''
  let targetIndex: number | null = null
  for (;;) {
    let step: Step
    try {
      // The target has accepted this account before. It has no users while it replaces its store.
      const { leaderAddr, selfId } = await brokers.raftStatus(address).catch(cause => {
        throw new Error(reasonOf(cause), { cause })
      })
      if (leaderAddr === '') throw new Error(`${selfId} has no leader`)
      const status = await brokers.raftStatus(leaderAddr)
      if (status.role !== 'leader') throw new Error('the leader is changing')
      const next = nextStep(status, target.ids(status.members), targetIndex ?? status.commitIndex)
      if (next === null) {
        if (!hasMoved) await assertNoFailover(context, status)
        report({ type: 'moved', leader: status.leaderId, isChanged: hasMoved })
        return await reportQuarantined(context, target, status)
      }
      step = next
      targetIndex = status.commitIndex
      if (step.change !== undefined) {
        const response = await brokers.raftChangeMember(leaderAddr, {
          op: 'update',
          ...step.change
        })
        if (response.refusal !== '' && !TRANSIENT_REJECTIONS.includes(response.refusal))
          throw new CommandError(response.text)
        hasMoved = true
      }
    } catch (error) {
      if (error instanceof CommandError || isRejection(error, ResponseCode.NO_PERMISSION))
        throw error
      step = { state: reasonOf(error) }
    }
    if (step.copied !== undefined) context.progress(step.state, ...step.copied)
    if (step.state !== lastState || step.copied !== undefined)
      endMs = clock.monotonicMs() + TIMEOUT_MS
    if (step.state !== lastState) report({ type: 'waiting', reason: step.state })
    lastState = step.state
    if (clock.monotonicMs() > endMs)
      throw new CommandError(`${step.state}: see raftStatus, then repeat this command`)
    await pause(clock, step.copied === undefined ? POLL_MS : CATCH_UP_POLL_MS)
  }
}

/** Rejects if the leader has just recovered and has not yet stepped down for its former slave. */
async function assertNoFailover(context: CommandContext, status: RaftStatus): Promise<void> {
  const { logId } = await siteStatus(context, status.leaderAddr)
  for (const { id, brokerAddr } of status.members.filter(isSlave)) {
    const slave = await siteStatus(context, brokerAddr).catch(() => null)
    if (slave === null) context.warn(`${id} does not respond: it may have become primary`)
    else if (slave.forks.some(fork => fork.logId === logId))
      throw new Error(`waiting for ${status.leaderId} to step down for ${id}`)
  }
}

interface Step {
  /** Shown to the operator. */
  readonly state: string
  readonly change?: { readonly id: string; readonly priority: number }
  /** Number of entries that a slave has, and the number it needs. */
  readonly copied?: readonly [number, number]
}

/** Returns null if the site has the leader and all voters. */
function nextStep(status: RaftStatus, ids: readonly string[], targetIndex: number): Step | null {
  const { members, leaderId } = status
  const own = members.filter(({ id }) => ids.includes(id))
  const slaves = own.filter(isSlave)
  // Until all members have joined, a voter in this site would only add a point of failure.
  const absent = ids.filter(id => !own.some(member => member.id === id && isAvailable(member)))
  if (absent.length > 0 && (slaves.length > 0 || own.length === 0))
    return { state: `waiting for ${absent.join(', ')} to join` }
  const behind = slaves.find(({ matchIndex }) => matchIndex < targetIndex)
  if (behind !== undefined)
    return { state: 'copying the log', copied: [behind.matchIndex, targetIndex] }
  const learner = own.find(member => member.role !== 'voter' && !isSlave(member)) ?? slaves[0]
  if (learner !== undefined) {
    const change = isSlave(learner) ? { change: { id: learner.id, priority: 0 } } : {}
    return { state: `${learner.id} becomes a voter`, ...change }
  }
  // Demote unresponsive members first, or the quorum would depend on them. The leader goes last and
  // transfers leadership.
  const rank = ({ id, active }: Member): number => Number(active) + Number(id === leaderId)
  const [other] = members
    .filter(member => !ids.includes(member.id) && !isSlave(member))
    .sort((a, b) => rank(a) - rank(b))
  if (other === undefined) return null
  const change = { id: other.id, priority: SLAVE_PRIORITY }
  return { state: `${other.id} becomes a slave`, change }
}

function isAvailable({ role, active, paused }: Member): boolean {
  return role === 'voter' || (active && !paused)
}

async function reportQuarantined(
  context: CommandContext,
  { report }: Target,
  { members }: RaftStatus
): Promise<void> {
  for (const { id, brokerAddr } of members.filter(({ role }) => role === 'voter')) {
    const own = await siteStatus(context, brokerAddr).catch(error => {
      context.warn(`${id} does not report what it has quarantined: ${reasonOf(error)}`)
      return null
    })
    for (const each of own?.setAside ?? []) report(quarantinedEvent(id, each))
  }
}
