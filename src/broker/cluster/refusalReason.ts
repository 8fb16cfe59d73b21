import type { RaftStatus } from '../../raft/index.ts'

/**
 * Returns why a node serves no clients, as a sentence; null if it does. `copies`: its group copies
 * a RocketMQ master, and this node does not pass clients' requests on to that one.
 */
export function refusalReasonOf(
  { membership, lacksState }: RaftStatus,
  { isSlave, copies }: { isSlave: boolean; copies: boolean }
): string | null {
  if (lacksState)
    return 'this broker has lost its state and serves no clients until it has received a snapshot'
  if (membership === 'removed')
    return 'this broker was removed from its group and serves no clients'
  if (membership === 'waiting' && isSlave)
    return 'this slave serves no clients until it has the log of its master'
  if (copies)
    return 'this group copies a RocketMQ master, and serves clients when it has taken that one’s place'
  return null
}
