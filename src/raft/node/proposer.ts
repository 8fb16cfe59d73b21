import type { Clock } from '../../platform/index.ts'
import type { Effect, ProposalRejection } from '../core/index.ts'
import {
  ENTRY_HEADER_BYTES,
  type Entry,
  EntryKind,
  entryBytesMax,
  FLAG_FORK,
  type RaftLog,
  sealEntry
} from '../log/index.ts'
import type { Proposal, ProposalSource } from '../types.ts'
import { encodeConfiguration } from '../wire/index.ts'
import type { EntryClock } from './clocks/entryClock.ts'
import type { DriverParts } from './driverHost.ts'

/** Bytes taken from the source in one round; the rest waits for the write. */
const PULL_BYTES = 4 * 1024 * 1024

/** Position that the core assigned to an entry proposed by this node. */
type Placement = Extract<Effect, { kind: 'appendOwn' }>

/** A proposal as the core sees it. */
export interface ProposalDescriptor {
  entryKind: 1 | 2
  sizeBytes: number
  token: number
}

/**
 * Turns the leader's proposals into entries. They are taken at the end of the event loop tick, so
 * batches grow with load.
 */
export class Proposer {
  readonly #source: ProposalSource
  readonly #log: RaftLog
  readonly #clock: Clock
  readonly #entryClock: EntryClock
  readonly #sizeMax: number
  readonly #pullNow: () => void
  /** Whether the source may have proposals. */
  #woken = false
  #tickEndScheduled = false
  #due = false
  /** Whether the source must return its proposals without lingering. */
  #skipsLinger = false
  #pulledBytes = 0
  /** Offered to the core or rejected for now; offered again first. */
  #pending: Proposal | null = null
  /** The held proposal was rejected for lack of space and is offered like a command. */
  #usesDiskReserve = false
  #token = 0

  constructor({ options, log, source }: DriverParts, entryClock: EntryClock, pullNow: () => void) {
    this.#source = source
    this.#log = log
    this.#clock = options.platform.clock
    this.#entryClock = entryClock
    this.#sizeMax = entryBytesMax(options.segmentBytes)
    this.#pullNow = pullNow
  }

  /** Records that a proposal is waiting. If `mayPropose`, it is offered at the end of this tick. */
  wake(mayPropose: boolean): void {
    this.#woken = true
    if (!mayPropose || this.#tickEndScheduled) return
    this.#tickEndScheduled = true
    this.#clock.atTickEnd(this.#onTickEnd)
  }

  readonly #onTickEnd = (): void => {
    this.#tickEndScheduled = false
    this.resume()
    this.#pullNow()
  }

  /**
   * Offers pending proposals, after a write returned, space was freed, or this node became ready to
   * propose.
   */
  resume(): void {
    if (!this.#woken && this.#pending === null) return
    this.#due = true
    this.#skipsLinger = false
    this.#pulledBytes = 0
  }

  /** Like `resume`, but includes proposals that are still lingering in the source. */
  flush(): void {
    this.#woken = true
    this.resume()
    this.#skipsLinger = true
  }

  /** Whether a rejected proposal waits for space. */
  get hasPendingProposal(): boolean {
    return this.#pending !== null
  }

  /** Returns the next proposal for the core; null if none is due. */
  next(): ProposalDescriptor | null {
    if (!this.#due) return null
    const proposal = this.#pending ?? this.#source.take(this.#skipsLinger)
    if (proposal === null) {
      this.#due = false
      this.#woken = false
      return null
    }
    const sizeBytes = proposal.bytes.length
    if (sizeBytes > this.#sizeMax) {
      throw new Error(`a proposal of ${sizeBytes} bytes, the log accepts at most ${this.#sizeMax}`)
    }
    this.#pending = proposal
    this.#pulledBytes += sizeBytes
    if (this.#pulledBytes >= PULL_BYTES) this.#due = false
    this.#token += 1
    const entryKind = this.#usesDiskReserve ? EntryKind.commands : proposal.kind
    return { entryKind, sizeBytes, token: this.#token }
  }

  /** Keeps the proposal that the core rejected, to offer it again. */
  rejected(token: number, reason: ProposalRejection): void {
    const proposal = this.#pending
    if (proposal === null || token !== this.#token) return
    // The store rejects new messages as soon as `hasDiskSpace` turns false. Those accepted earlier
    // use the disk's reserve like commands: they already have their queue offsets, and commands
    // would be blocked behind them.
    if (reason === 'diskFull' && !this.#usesDiskReserve) this.#usesDiskReserve = true
    else this.#due = false
  }

  /**
   * Drops what was taken and not appended, when leadership ends. The source learns it from the role
   * change.
   */
  drop(): void {
    this.#pending = null
    this.#usesDiskReserve = false
    this.#due = false
  }

  /**
   * Creates the entry for which the core chose a position: the offered proposal, or one of the
   * core's own.
   */
  append(placement: Placement): Entry {
    const timeMs = this.#entryClock.next()
    if (placement.token === 0) return this.#appendCoreEntry(placement, timeMs)
    const proposal = this.#pending
    if (proposal === null || placement.token !== this.#token) {
      throw new Error(`entry ${placement.index} was placed, but its proposal is not there`)
    }
    this.#pending = null
    this.#usesDiskReserve = false
    proposal.seal(placement.positionBytes + ENTRY_HEADER_BYTES, timeMs)
    const { bytes, kind, flags, count } = proposal
    const entry = this.#seal(bytes, placement, kind, flags, count, timeMs)
    this.#log.append([entry], placement.writeSeq, true)
    proposal.appended(placement.index, placement.term)
    return entry
  }

  #appendCoreEntry(placement: Placement, timeMs: number): Entry {
    const { configuration, entryKind, isFork } = placement
    const body = configuration === null ? new Uint8Array(0) : encodeConfiguration(configuration)
    const bytes = Buffer.allocUnsafeSlow(ENTRY_HEADER_BYTES + body.length)
    bytes.set(body, ENTRY_HEADER_BYTES)
    const entry = this.#seal(bytes, placement, entryKind, isFork ? FLAG_FORK : 0, 0, timeMs)
    this.#log.append([entry], placement.writeSeq, true)
    return entry
  }

  #seal(
    bytes: Buffer,
    placement: Placement,
    kind: EntryKind,
    flags: number,
    count: number,
    timeMs: number
  ): Entry {
    const { index, term, positionBytes: position } = placement
    const prevCrc = this.#log.lastHeaderCrc
    return sealEntry(bytes, { index, term, position, kind, flags, count, timeMs, prevCrc })
  }
}
