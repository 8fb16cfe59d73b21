import { pause, type TextResponse } from '../../platform/index.ts'
import { READY_LAG_ENTRIES_MAX } from '../../protocol/index.ts'
import type { Member } from '../cluster/member.ts'
import { MetadataExchange } from '../features/scaling/metadataExchange/index.ts'
import type { MemberContext } from './context.ts'

interface Probed extends MemberContext {
  readonly member: Member
}

/** Maximum wait for a change, in ms. keepalived polls every second. */
const CHANGE_WAIT_MS = 800
/**
 * A change this recent is reported immediately, because the caller may not know of it yet. In ms.
 */
const RECENT_CHANGE_MS = 1_500
const CHANGE_POLL_MS = 20

/**
 * Responds to probes of load balancers and orchestrators, using Patroni's paths: `/live` while the
 * process runs, `/ready` while it serves clients, `/leader` while it leads and accepts writes.
 * `/leader/changes` is `/leader`, but waits up to 0.8 s for a change (keepalived). `/haproxy` is
 * `/leader`, but 404 for a member that forwards to the leader (`disable-on-404`). `broker` is null
 * during startup. Returns null for other paths.
 */
export async function handleProbe(
  broker: Probed | null,
  path: string
): Promise<TextResponse | null> {
  switch (path) {
    case '/live':
      return passed('running')
    case '/ready':
      return ready(broker)
    case '/leader':
      return await leader(broker)
    case '/leader/changes':
      if (broker !== null) await change(broker)
      return await leader(broker)
    case '/haproxy': {
      const response = await leader(broker)
      const forwards = response.status !== 200 && ready(broker).status === 200
      return forwards ? { ...response, status: 404 } : response
    }
    default:
      return null
  }
}

function ready(broker: Probed | null): TextResponse {
  if (broker === null) return failed('starting')
  const { leaderId, leaderless, behind } = broker.store.raft.status()
  const { rejectionReason } = broker.admission
  if (rejectionReason !== null) return failed(rejectionReason)
  if (leaderId !== null && (!broker.member.hasState() || behind > READY_LAG_ENTRIES_MAX))
    return failed('copying the log of its group')
  const reason = leaderId === null ? (leaderless ?? 'no leader is known') : obstacle(broker)
  return reason === null ? passed('serving') : failed(reason)
}

/** Returns why a member serves no messages although its group has a leader; null if it does. */
function obstacle({ admission, clusterMetadata, registration, term }: Probed): string | null {
  if (clusterMetadata.isJoining) {
    const problem = term.find(MetadataExchange)?.joinProblem
    return `this new group lacks the metadata of its cluster${problem ? `: ${problem}` : ''}`
  }
  const other = registration.conflictingAddress
  if (other !== null) return `clients do not find this broker: ${other} has the same brokerName`
  return admission.obstacle
}

/** Resolves when the broker starts or stops accepting writes, or after 0.8 s. */
async function change(broker: Probed): Promise<void> {
  const { clock } = broker.platform
  const beganMs = clock.monotonicMs()
  const before = broker.admission.acceptsWrites()
  while (
    beganMs - broker.member.roleChangedMs > RECENT_CHANGE_MS &&
    broker.admission.acceptsWrites() === before &&
    clock.monotonicMs() - beganMs < CHANGE_WAIT_MS
  )
    await pause(clock, CHANGE_POLL_MS)
}

async function leader(broker: Probed | null): Promise<TextResponse> {
  if (broker === null) return failed('starting')
  if (broker.admission.acceptsWrites()) {
    // A leader that was partitioned or paused may not know yet that it has been replaced.
    const confirmed = broker.store.raft.readIndex().then(
      () => true,
      () => false
    )
    const { electionTimeoutMs } = broker.store.raft.status()
    const late = pause(broker.platform.clock, electionTimeoutMs).then(() => false)
    if (await Promise.race([confirmed, late])) return passed('leader')
  }
  return failed(`not the leader; ${broker.store.raft.status().leaderId ?? 'nobody'} leads`)
}

function passed(state: string): TextResponse {
  return { status: 200, body: `${state}\n` }
}

function failed(reason: string): TextResponse {
  return { status: 503, body: `${reason}\n` }
}
