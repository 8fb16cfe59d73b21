import { QuotaUsage, StoreError } from '../../../store/index.ts'
import type { FairLimit, FairLimits } from '../../core/limits/index.ts'

/** Maximum bytes of messages that wait for a commit before they are delivered. */
const PENDING_BYTES_MAX = 67_108_864

/** Tracks pops that wait for their commit. */
export class PopCommits {
  /** By account. */
  readonly #pendingBytes = new QuotaUsage()
  readonly #limit: FairLimit

  constructor(limits: FairLimits) {
    this.#limit = limits.add({
      name: 'popped bytes that wait for the log',
      ownedBy: 'client',
      usage: () => this.#pendingBytes,
      max: () => PENDING_BYTES_MAX,
      isOnlyForAccounts: true
    })
  }

  admits(account: string): boolean {
    return this.#limit.admits(account)
  }

  /** Waits for the commit of each queue's command, and omits queues whose command did not apply. */
  async wait<Queue extends { readonly done: Promise<boolean> }>(
    account: string,
    taken: {
      readonly bytes: number
      readonly queues: readonly Queue[]
    }
  ): Promise<Queue[]> {
    this.#pendingBytes.add(account, taken.bytes)
    try {
      // Queues may share a command.
      const commands = [...new Set(taken.queues.map(queue => queue.done))]
      const results = await Promise.all(commands)
      const failed = new Set(commands.filter((_, i) => !results[i]))
      return taken.queues.filter(queue => !failed.has(queue.done))
    } catch (error) {
      if (error instanceof StoreError)
        throw new Error(`the pop was not committed in time, try again: ${error.message}`, {
          cause: error
        })
      throw error
    } finally {
      this.#pendingBytes.remove(account, taken.bytes)
    }
  }
}
