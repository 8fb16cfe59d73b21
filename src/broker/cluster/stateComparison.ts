import { ownVersion } from '../../platform/index.ts'
import { RaftStatusBody, RequestCode, requestOf, responseHeader } from '../../protocol/index.ts'
import { CLUSTER, HASH_ROUND, type StateHash, type Store, verdictOf } from '../../store/index.ts'
import type { CoreContext } from '../core/context.ts'
import type { Feature } from '../core/feature.ts'
import type { LeaderTerm } from '../core/leaderTerm.ts'

const ROUND_INTERVAL_MS = 3_600_000
/** Intervals at which members are queried between rounds, and during one. */
const [IDLE_POLL_MS, ROUND_POLL_MS] = [60_000, 5_000]
/** A round begins no sooner than this multiple of the last one's duration after that one. */
const PAUSE_FACTOR = 10
const QUERY_TIMEOUT_MS = 10_000

type Broker = Pick<CoreContext, 'store' | 'members' | 'logger'>

interface HashReport {
  readonly version: string
  readonly own: StateHash | null
}

/** Returns what a member reports to its leader; null if it has no state to compare. */
export function hashReport({ integrity, raft }: Store): HashReport | null {
  if (integrity.damage !== null || raft.status().lacksState) return null
  return { version: ownVersion(), own: integrity.hash }
}

/**
 * Lets the members compare their states each hour, and when one has missed the last round, such as
 * after its restart. The result goes into the log, where each member finds whether it differs.
 */
export function stateComparison(broker: Broker): Feature {
  return {
    // A step that fails, as without a majority, is repeated.
    lead: term =>
      void term.periodic(IDLE_POLL_MS, () => compareStates(broker, term).catch(() => IDLE_POLL_MS))
  }
}

/** Begins or concludes a round if one is due. Resolves to the delay until the next call, ms. */
export async function compareStates(broker: Broker, term: LeaderTerm): Promise<number> {
  const { store, logger } = broker
  const round = HASH_ROUND.get(store.tables, '')
  const reports = await queryMembers(broker)
  const { members, selfId, lastIndex } = store.raft.status()
  const nowMs = store.raft.timeMs()
  const ageMs = nowMs - (round?.startedMs ?? 0)
  const hashes = new Map<string, StateHash>()
  for (const [id, { own }] of reports) {
    if (own === null || own.roundId !== round?.id) continue
    if (own.hash !== null) hashes.set(id, own)
    else if (id === selfId || ageMs < ROUND_INTERVAL_MS) return ROUND_POLL_MS
  }
  if (round !== undefined && round.result === undefined && hashes.size > 1) {
    const voters = members.flatMap(({ id, role }) => (role === 'voter' ? id : []))
    // A member with a new disk is listed twice, and is no voter yet.
    for (const { id, role } of members)
      if (role !== 'voter' && voters.includes(id)) hashes.delete(id)
    const result = { ...verdictOf(hashes, voters), tookMs: Math.min(ageMs, ROUND_INTERVAL_MS) }
    await term.execute(HASH_ROUND.put('', { ...round, result }), CLUSTER)
    if (result.differing.length > 0) logger.error('LMQ2083: The states of members differ', result)
    return IDLE_POLL_MS
  }
  const isDue = hashes.size < reports.size || ageMs >= ROUND_INTERVAL_MS
  const pauseMs = PAUSE_FACTOR * (round?.result?.tookMs ?? ROUND_POLL_MS)
  if (reports.size < 2 || !isDue || ageMs < pauseMs) return IDLE_POLL_MS
  const id = `${store.raft.term}.${lastIndex}`
  const differing = round?.result?.differing ?? round?.differing ?? []
  await term.execute(
    HASH_ROUND.put('', { id, version: ownVersion(), startedMs: nowMs, differing }),
    CLUSTER
  )
  return ROUND_POLL_MS
}

/** Resolves to the reports of the members that respond and run this version, by id. */
async function queryMembers({ store, members }: Broker): Promise<Map<string, HashReport>> {
  const { selfId, peers } = store.raft.status()
  const reports = new Map<string, HashReport>()
  const add = (id: string, report: HashReport | null): void => {
    if (report?.version === ownVersion()) reports.set(id, report)
  }
  const code = RequestCode.RAFT_STATUS
  await Promise.allSettled(
    peers.map(async ({ id, connected, brokerAddress }) => {
      if (!connected || brokerAddress === null) return
      const response = await members.invoke(brokerAddress, requestOf(code), QUERY_TIMEOUT_MS)
      // The supervisor of a stopped member relays requests to another one.
      if (RaftStatusBody.decode(response.body).selfId !== id) return
      add(id, JSON.parse(responseHeader(code, response).stateHash ?? 'null'))
    })
  )
  add(selfId, hashReport(store))
  return reports
}
