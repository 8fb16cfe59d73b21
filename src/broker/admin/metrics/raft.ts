import { ownVersion } from '../../../platform/index.ts'
import type { CoreContext } from '../../core/context.ts'
import type { MetricFamilies, Values } from '../../core/families.ts'

/** Adds the state of the Raft group, as this member sees it. RocketMQ has no such metrics. */
export async function raftMetrics({ store }: CoreContext, families: MetricFamilies): Promise<void> {
  const status = store.raft.status()
  const { counters, members } = status
  const flag = (name: string, help: string, isTrue: boolean): void =>
    families.gauge(`ledgermq_raft_${name}`, help, isTrue ? 1 : 0)
  const total = (name: string, help: string, value: number): void =>
    families.counter(`ledgermq_raft_${name}_total`, help, [[{}, value]])

  families.gauge('ledgermq_build_info', 'Always 1', [[{ version: ownVersion() }, 1]])
  flag('leads', '1 on the leader that accepts writes', status.ready)
  flag('has_leader', '1 while this member knows a leader', status.leaderId !== null)
  flag('impaired', '1 while damage or a power loss keeps this member from leading', isImpaired())
  families.gauge('ledgermq_raft_term', 'Current term', status.term)
  families.gauge(
    'ledgermq_raft_voters',
    'Voters of the group',
    members.filter(({ role }) => role === 'voter').length
  )
  families.gauge(
    'ledgermq_raft_election_timeout_seconds',
    'Election timeout in effect; it grows while members or links stall',
    status.electionTimeoutMs / 1000
  )
  total('elections', 'Elections in which this member was a candidate', counters.elections)
  total('entries', 'Log entries that were committed while this member led', counters.commits)
  total('commit_seconds', 'Total time from append to commit', counters.commitMsSum / 1000)
  total('syncs', 'Syncs of the log to the disk', counters.syncs)
  total('sync_seconds', 'Total duration of log syncs', counters.syncMsSum / 1000)

  // Only the leader knows these; a sum over all members counts them once.
  const { leads, endPosition, followers } = await store.raft.replication()
  const others = leads ? members.filter(({ id }) => id !== status.selfId) : []
  const ofMembers = (value: (member: (typeof others)[number]) => number): Values =>
    others.map(member => [{ member: member.id }, value(member)])
  families.gauge(
    'ledgermq_raft_member_up',
    '1 for each other member that responds to the leader and could take part in a commit',
    ofMembers(({ active, paused, catchUp }) => (active && !paused && catchUp === null ? 1 : 0))
  )
  families.gauge(
    'ledgermq_raft_member_disk_full',
    '1 for each other member whose disk is full',
    ofMembers(({ diskFull }) => (diskFull ? 1 : 0))
  )
  const seconds = (key: 'syncMs' | 'roundTripMs'): Values =>
    others.flatMap(({ id, [key]: ms }) =>
      ms === null ? [] : [[{ member: id }, ms / 1000] as const]
    )
  families.gauge(
    'ledgermq_raft_member_sync_seconds',
    'Duration of the current or recent sync on each other member',
    seconds('syncMs')
  )
  families.gauge(
    'ledgermq_raft_member_round_trip_seconds',
    'Round-trip time to each other member, including the wait behind entries',
    seconds('roundTripMs')
  )
  families.gauge(
    'ledgermq_raft_member_lag_entries',
    'Log entries that the member lacks',
    ofMembers(({ lagEntries }) => lagEntries)
  )
  families.gauge(
    'ledgermq_raft_member_lag_bytes',
    'Bytes of the log that the member lacks, if it is connected',
    followers.flatMap(({ member, durablePosition }) =>
      durablePosition === null
        ? []
        : [[{ member: member.id }, Math.max(0, endPosition - durablePosition)] as const]
    )
  )

  function isImpaired(): boolean {
    return status.trouble !== null || status.lacksState
  }
}
