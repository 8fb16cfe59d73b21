import { compareStates } from '../../../src/broker/cluster/stateComparison.ts'
import type { Broker } from '../../../src/broker/index.ts'
import { ownVersion } from '../../../src/platform/index.ts'
import { CLUSTER, HASH_ROUND } from '../../../src/store/index.ts'
import { until } from '../helpers.ts'

/**
 * Runs one comparison of the members' states, without the leader's pause between rounds.
 * A member skips a round that meets one of its checkpoints, so callers repeat it until they have
 * their result.
 */
export async function runHashRound(leader: Broker, brokers: readonly Broker[]): Promise<void> {
  const { raft } = leader.store
  const id = `${raft.term}.${raft.status().lastIndex}`
  const round = { id, version: ownVersion(), startedMs: raft.timeMs(), differing: [] }
  await leader.term.execute(HASH_ROUND.put('', round), CLUSTER)
  await until(() =>
    brokers.every(
      ({ store }) =>
        HASH_ROUND.get(store.tables, '')?.id === id && store.integrity.hash?.hash !== null
    )
  )
  await compareStates(leader, leader.term)
}
