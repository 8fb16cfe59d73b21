import type { Clock } from '../../platform/index.ts'
import type { AppendMessage, Effect } from '../core/index.ts'
import type { Entry, RaftLog } from '../log/index.ts'
import type { CatchUp } from './catchUp.ts'
import { DeferredAppends } from './deferredAppends.ts'
import type { Transport } from './transport/transport.ts'

const NO_ENTRIES: readonly Entry[] = []

/** Attaches entries to the core's messages, from the tail cache or as read for this follower. */
export class Outgoing {
  readonly #log: RaftLog
  readonly #transport: Transport
  readonly #catchUp: CatchUp
  readonly #term: () => number
  readonly #manifestOf: (snapshotId: string) => Buffer | null
  readonly deferred: DeferredAppends

  /** `term` returns the current term, or -1 if nothing may be sent any more. */
  constructor(
    clock: Clock,
    log: RaftLog,
    transport: Transport,
    catchUp: CatchUp,
    term: () => number,
    manifestOf: (snapshotId: string) => Buffer | null
  ) {
    this.#log = log
    this.#transport = transport
    this.#catchUp = catchUp
    this.#term = term
    this.#manifestOf = manifestOf
    this.deferred = new DeferredAppends(
      clock,
      (to, message) => this.#sendAppend(to, message),
      () => transport.flush()
    )
  }

  /** Sends with the next flush, or a moment later if the message may wait. */
  send({ to, message, mayWait }: Extract<Effect, { kind: 'send' }>): void {
    if (message.type === 'append') {
      this.deferred.submit(to, message, mayWait === true)
      return
    }
    this.deferred.release(to)
    if (message.type === 'snapshotOffer') {
      const manifest = this.#manifestOf(message.snapshotId)
      if (manifest !== null) this.#transport.send(to, message, [{ bytes: manifest }])
    } else this.#transport.send(to, message, NO_ENTRIES)
  }

  #sendAppend(to: string, message: AppendMessage): void {
    // In a later term, other entries may have these indexes.
    if (this.#term() !== message.term) return
    const entries: Entry[] = []
    const first = message.prevIndex + 1
    for (let index = first; index < first + message.count; index += 1) {
      const entry = this.#log.entryAt(index) ?? this.#catchUp.entryAt(to, index)
      if (entry === null) {
        this.#sendLater(to, message)
        return
      }
      entries.push(entry)
    }
    this.#transport.send(to, message, entries)
  }

  /**
   * Reads entries that were evicted from memory since the core's decision, and then sends them.
   * Appends are idempotent and name their target incarnation (R-D6), so a late one is harmless.
   */
  #sendLater(to: string, message: AppendMessage): void {
    this.#readAll(message).then(
      entries => {
        if (this.#term() !== message.term || entries.length < message.count) return
        entries.length = message.count
        this.#transport.send(to, message, entries)
        this.#transport.flush()
      },
      () => {} // The log reports damage, and the missing reply makes the core retry.
    )
  }

  /** Resolves to at least the entries of an append, unless the log ends before them. */
  async #readAll({ prevIndex, count, payloadBytes }: AppendMessage): Promise<Entry[]> {
    let entries: Entry[] = []
    // One read ends with its segment. The core's retry would be the same append.
    while (entries.length < count) {
      const read = await this.#log.readEntries(prevIndex + 1 + entries.length, payloadBytes)
      if (read.length === 0) break
      entries = entries.concat(read)
    }
    return entries
  }
}
