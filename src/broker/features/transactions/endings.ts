import { KeyedMutex, pause } from '../../../platform/index.ts'
import { type AppendRejection, CLUSTER, type MessageInput } from '../../../store/index.ts'
import { type DueContext, storeOnce } from '../due/index.ts'
import type { ForwardingContext } from '../forwarding/context.ts'

type Needs = DueContext & Pick<ForwardingContext, 'config' | 'term'>

/** Pause between attempts while the log is busy, ms. */
const BUSY_PAUSE_MS = 20

/** `open`: the transaction did not end, for this reason. */
export type CloseResult = 'ended' | 'notInDoubt' | { open: AppendRejection }

/**
 * Ends transactions, with one attempt at a time for each. A second attempt finds the transaction
 * closed; while it is unknown whether the first one succeeded, it waits.
 */
export class TransactionCloser {
  readonly #broker: Needs
  readonly #mutex = new KeyedMutex<number>()

  constructor(broker: Needs) {
    this.#broker = broker
  }

  isInProgress(physicalOffset: number): boolean {
    return this.#mutex.pending(physicalOffset) > 0
  }

  /** Runs `work` when no other work for this transaction runs. */
  exclusively<T>(physicalOffset: number, work: () => Promise<T>): Promise<T> {
    return this.#mutex.run(physicalOffset, work)
  }

  /**
   * Closes a transaction and stores `message`, if there is one, in the same entry. Only within
   * `exclusively`. Rejects with NotLeaderError if the leadership was lost: the next leader knows
   * whether it was done.
   */
  async close(physicalOffset: number, message: MessageInput | null): Promise<CloseResult> {
    const { store, term, platform, config } = this.#broker
    const { clock } = platform
    const untilMs = clock.monotonicMs() + config.values.waitTimeMillsInTransactionQueue
    const mark = {
      // A half message that ends without a copy has paid for one.
      payer: message ?? CLUSTER,
      commands: [{ type: 'closeTransaction', physicalOffset } as const],
      isSet: () => !store.tables.transactions.has(physicalOffset)
    }
    for (;;) {
      term.throwIfEnded()
      if (mark.isSet()) return 'notInDoubt'
      const stored = storeOnce(this.#broker, term, message === null ? [] : [message], mark)
      if (stored === 'notLeader' || stored === 'stopped') throw term.notLeader()
      if (typeof stored === 'string' && stored !== 'busy') return { open: stored }
      if (typeof stored !== 'string' && (await stored)) return 'ended'
      if (clock.monotonicMs() >= untilMs) return { open: 'busy' }
      await pause(clock, BUSY_PAUSE_MS)
    }
  }
}
