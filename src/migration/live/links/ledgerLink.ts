import { type Clock, partitionPointIn, pause } from '../../../platform/index.ts'
import {
  LEDGER_HEADER_BYTES,
  LEDGER_MESSAGE,
  type LedgerEntry,
  writeLedgerEntries
} from '../../files/records.ts'
import { ReadAhead } from '../readAhead.ts'
import type { RemoteBroker } from '../remoteBroker.ts'
import type { LedgerMember } from './ledgerMember.ts'
import { type LogLink, START_OVER } from './logLink.ts'
import { ReceiveQueue } from './receiveQueue.ts'

/** Poll interval for new entries, ms. */
const POLL_MS = 50
/** A poll is expensive (`RemoteBroker.log`), so the next one waits this many times its duration. */
const POLL_REST_FACTOR = 4
const POLL_REST_MS_MAX = 500
/** Maximum number of requests in flight: 256 MiB if all messages suddenly have the maximum size. */
const REQUESTS_MAX = 64
/** Bytes requested ahead, assuming that entries are no larger than the last ones. */
const AHEAD_BYTES = 8 * 1024 * 1024
/** Pulled bytes after which an entry is fetched, and all of them are delivered. */
const RUN_BYTES_MAX = 1024 * 1024
/** Fewer pulled messages in a row than this do not pay for the round trip that ends them. */
const RUN_MESSAGES_MIN = 32
/** Backlog from which messages are pulled ahead, bytes. */
const BACKLOG_BYTES_MIN = 128 * 1024
/** Minimum size of an entry: its header, and a message without topic and body. */
const ENTRY_BYTES_MIN = LEDGER_HEADER_BYTES + 91
/** Minimum number of bytes that DLedger leaves at the end of a file (`MIN_BLANK_LEN`). */
const BLANK_BYTES_MIN = 8

type EntryResponse = Awaited<ReturnType<LedgerMember['entry']>>

/**
 * Replicates the log of a DLedger group from its leader. DLedger pushes its log to members only,
 * and returns one entry per request to others. So most entries are rebuilt from pulled messages
 * (`ReadAhead`), which contain their positions. Each run of those ends with a fetched entry, which
 * confirms the index and position, and supplies the term.
 *
 * The leader also returns entries that may still be truncated, so the link reads only up to the end
 * that the broker exposes to consumers, which is that of the last committed entry.
 */
export class LedgerLink extends ReceiveQueue implements LogLink {
  readonly start: number
  term: number
  readonly #options: LedgerLinkOptions
  /** The next entry to request, and its log position. */
  #index: number
  #position: number
  /** End of the committed entries. */
  #committed = 0
  #nextPollMs = 0
  /** Size of the largest entry in the last batch. */
  #entryBytes = AHEAD_BYTES
  /** Number of entries to fetch at once. */
  #window = 1
  readonly #readAhead: ReadAhead

  private constructor(o: LedgerLinkOptions, first: EntryLocation) {
    super()
    this.#options = o
    this.#readAhead = new ReadAhead(o.broker)
    this.#index = first.index
    this.#position = first.position
    this.start = first.position
    this.term = o.copied.term
  }

  /** Rejects if the member is not the leader. */
  static async open(o: LedgerLinkOptions): Promise<LedgerLink> {
    const { end } = await o.broker.log()
    const link = new LedgerLink(o, await find(o.member, o.position, end))
    link.#run().catch((error: Error) => link.fail(error))
    return link
  }

  report(): void {
    // DLedger keeps its log without regard to readers.
  }

  async endsAt(position: number): Promise<boolean> {
    return (
      this.#position === position && (await this.#options.member.entry(this.#index)) === 'behind'
    )
  }

  async #run(): Promise<void> {
    while (!this.hasFailed) {
      if (this.isFull) await this.drained()
      else if (this.#position >= this.#committed) await this.#poll()
      else await this.#fetch()
    }
  }

  async #fetch(): Promise<void> {
    const from = this.#position
    this.#readAhead.isEnabled = this.#committed - from >= BACKLOG_BYTES_MIN
    const entries: LedgerEntry[] = []
    while (this.#takePulled(entries, from + RUN_BYTES_MAX) === 'missing') {
      const response = this.#readAhead.nextResponse()
      if (response === null) break
      await response
    }
    const isPredicted = entries.length >= RUN_MESSAGES_MIN || this.#position - from >= RUN_BYTES_MAX
    this.#window = isPredicted ? 1 : Math.min(2 * this.#window, REQUESTS_MAX)
    // Request only entries that exist: for any other, the leader logs an error.
    const leftBytes = Math.min(this.#committed - this.#position, AHEAD_BYTES)
    const length = Math.min(this.#window, Math.ceil(leftBytes / this.#entryBytes))
    const requests = Array.from({ length }, (_, i) => this.#options.member.entry(this.#index + i))
    this.#takeFetched(entries, await Promise.all(requests))
    writeLedgerEntries(entries, from, bytes => this.add(bytes))
    this.wake()
  }

  /** Adds pulled messages to `entries` until one is missing, or the next must be fetched. */
  #takePulled(entries: LedgerEntry[], end: number): 'missing' | 'complete' {
    // `#check` needs the term of the last entry that was copied earlier.
    const { copied } = this.#options
    const copiedEnd = copied.position - LEDGER_HEADER_BYTES
    const limit = this.#position < copied.position ? copiedEnd : Number.POSITIVE_INFINITY
    while (this.#position < end) {
      const pos = this.#position
      const size = LEDGER_HEADER_BYTES + this.#readAhead.sizeAt(pos + LEDGER_HEADER_BYTES)
      if (size === LEDGER_HEADER_BYTES) return 'missing'
      if (pos + size >= Math.min(limit, this.#committed)) break
      const body = this.#readAhead.take(pos + LEDGER_HEADER_BYTES)
      entries.push({ magic: LEDGER_MESSAGE, size, index: this.#index, term: this.term, pos, body })
      this.#index += 1
      this.#position += size
    }
    return 'complete'
  }

  /** Polls the end of the committed entries, and pauses if nothing is new. */
  async #poll(): Promise<void> {
    const before = this.#committed
    const { clock, broker, member } = this.#options
    const restMs = this.#nextPollMs - clock.monotonicMs()
    if (restMs >= 1) await pause(clock, restMs)
    const startMs = clock.monotonicMs()
    this.#committed = (await broker.log()).end
    const nowMs = clock.monotonicMs()
    this.#nextPollMs = nowMs + Math.min(POLL_REST_FACTOR * (nowMs - startMs), POLL_REST_MS_MAX)
    if (this.#committed > before) return
    this.wake()
    await pause(clock, POLL_MS)
    // A deposed leader may miss the next leader's entries for a long time.
    const leader = await member.leaderId()
    if (leader !== member.id)
      throw new Error(`the DLedger group has another leader: ${leader ?? 'none yet'}`)
  }

  #takeFetched(entries: LedgerEntry[], found: readonly EntryResponse[]): void {
    const before = entries.length
    this.#entryBytes = ENTRY_BYTES_MIN
    for (const entry of found) {
      // It is requested again once it is committed.
      if (typeof entry === 'string' || entry.pos + entry.size > this.#committed) break
      this.#check(entry)
      this.#readAhead.see(entry.body, entry.pos + LEDGER_HEADER_BYTES)
      entries.push(entry)
      this.#index += 1
      this.#position = entry.pos + entry.size
      this.#entryBytes = Math.max(this.#entryBytes, entry.size)
      this.term = Math.max(this.term, entry.term)
    }
    if (entries.length === before)
      throw new Error(`the DLedger group has no entry ${this.#index}, which was committed`)
  }

  #check(entry: LedgerEntry): void {
    const { index, pos, size, body } = entry
    if (size !== LEDGER_HEADER_BYTES + body.length)
      throw new Error(
        `the DLedger group's entry ${index} has ${size} bytes, ${body.length} in its body`
      )
    const blankBytes = pos - this.#position
    if (index !== this.#index || blankBytes < 0 || blankBytes >= size + BLANK_BYTES_MIN)
      throw new Error(
        `the DLedger group has entry ${index} at ${pos}, not entry ${this.#index} at ${this.#position}`
      )
    // DLedger can lose committed entries: it does not wait for its disks, and may truncate old
    // terms.
    if (this.#replacesCopiedEntry(entry))
      throw new Error(`the DLedger group has lost messages that were copied: ${START_OVER}`)
  }

  /** Whether the entry has replaced one that was copied. */
  #replacesCopiedEntry({ pos, size, term }: LedgerEntry): boolean {
    const { position, term: copiedTerm } = this.#options.copied
    if (pos >= position) return false
    // The copy ends after a whole entry, or before a message.
    const messageAt = pos + LEDGER_HEADER_BYTES
    return messageAt < position ? term > copiedTerm || pos + size > position : messageAt > position
  }
}

export interface LedgerLinkOptions {
  readonly clock: Clock
  readonly broker: RemoteBroker
  /** The same broker at its DLedger port. */
  readonly member: LedgerMember
  /** First byte that must be read. */
  readonly position: number
  /** End of the copy, and the highest term before it; 0 if nothing is copied. */
  readonly copied: { readonly position: number; readonly term: number }
}

interface EntryLocation {
  readonly index: number
  readonly position: number
}

/**
 * Returns the last entry before `position`, or the oldest remaining one. `end` is the end of the
 * log. Positions increase with the index, so a binary search needs about thirty requests.
 */
async function find(member: LedgerMember, position: number, end: number): Promise<EntryLocation> {
  let first = null as LedgerEntry | null
  const index = await partitionPointIn(0, Math.ceil(end / ENTRY_BYTES_MIN), async at => {
    const entry = await member.entry(at)
    if (entry === 'before' || entry === 'behind') return entry === 'before'
    // `position` may be that of a message, after the header of its entry.
    if (entry.pos + entry.size < position - LEDGER_HEADER_BYTES) return true
    first = entry
    return false
  })
  if (first?.index === 0 && first.pos > position)
    throw new Error(
      `its log before ${first.pos} is from before it was a DLedger group: see docs/start/migration.md for alternatives`
    )
  return { index, position: first?.pos ?? position }
}
