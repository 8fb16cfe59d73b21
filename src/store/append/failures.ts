import { TransientRemark } from '../../protocol/index.ts'
import { NotLeaderError } from '../../raft/index.ts'

/**
 * Returns the error that the store's promises reject with. Any unlisted reason means that another
 * node is the leader.
 */
export function failureOf(reason: string, leaderId: string | null): Error {
  switch (reason) {
    case 'busy':
    case 'timeout':
    case 'stopped':
      return new StoreError(reason, TransientRemark[reason])
    case 'tooLarge':
      return new StoreError('tooLarge', 'the command is larger than an entry of the log')
    default:
      return new NotLeaderError(leaderId)
  }
}

/**
 * Reason why a command failed. After `timeout`, and after a lost leadership, it may still be
 * applied.
 */
export class StoreError extends Error {
  override readonly name = 'StoreError'
  readonly reason: 'busy' | 'timeout' | 'stopped' | 'tooLarge'
  constructor(reason: StoreError['reason'], message: string) {
    super(message)
    this.reason = reason
  }
}
