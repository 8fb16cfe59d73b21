import type { RaftStatus } from '../../raft/index.ts'
import { ROLLED_BACK } from '../features/migration/migrationState.ts'

/**
 * Returns why a node serves no clients, or null if it does. `copies` means that its group copies a
 * RocketMQ master and this node does not forward clients' requests to that master.
 */
export function rejectionReasonOf(
  { membership, lacksState }: RaftStatus,
  { isSlave, copies, rollsBack }: { isSlave: boolean; copies: boolean; rollsBack: boolean }
): string | null {
  if (lacksState)
    return 'this broker has lost its state and serves no clients until it has received a snapshot'
  if (membership === 'removed')
    return 'this broker was removed from its group and serves no clients'
  if (membership === 'waiting' && isSlave)
    return 'this slave serves no clients until it has the log of its master'
  if (copies)
    return 'this group copies a RocketMQ master, but this member has no rocketmqMaster: set it, and restart the member'
  if (rollsBack) return ROLLED_BACK
  return null
}
