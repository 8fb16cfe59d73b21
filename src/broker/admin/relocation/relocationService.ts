import { pause, reasonOf } from '../../../platform/index.ts'
import type { MessageInput } from '../../../store/index.ts'
import type { CoreContext } from '../../core/context.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import {
  type PinnedMessages,
  RELOCATION_BYTES_MAX,
  RELOCATION_PAUSE_MS
} from '../../core/pinned.ts'
import { storedBytes } from '../../core/stats/index.ts'

type Needs = Pick<CoreContext, 'platform' | 'logger' | 'store' | 'term'>

/**
 * Maximum fraction of the log that pinned messages may occupy. Above it, copying frees too little.
 */
const PINNED_RATIO_MAX = 0.5
/**
 * The same while moved messages leave the log only a small part of the disk. It then has no space
 * to grow to twice the size of the pinned messages.
 */
const CROWDED_RATIO_MAX = 7 / 8

/**
 * Relocates pinned messages so that old segments can be deleted. When such a message blocks
 * retention, the leader copies all pinned messages up to the end of that segment to the end of the
 * log. Each feature does so for its own messages (`Feature.pinned`).
 *
 * One entry of 256 KiB is written at a time. Nothing is relocated while pinned messages occupy more
 * than half of the log, so the log writes no more old messages than new ones, unless moved
 * messages occupy the disk.
 */
export class RelocationService {
  readonly #broker: Needs
  readonly #kinds: () => readonly PinnedMessages[]
  /** Position up to which relocation was requested. Requests during a run are served next. */
  #requestedPosition = 0
  #running: boolean = false
  /** Whether the warning about too many pinned messages was logged. */
  #hasTooManyPinned: boolean = false

  constructor(broker: Needs, kinds: () => readonly PinnedMessages[]) {
    this.#broker = broker
    this.#kinds = kinds
  }

  start(): void {
    this.#broker.store.onPinned(position => {
      this.#requestedPosition = position
      if (!this.#running) void this.#run()
    })
  }

  lead(term: LeaderTerm): void {
    // A message that cannot be read must not stop retention.
    const neededBytes = (): Promise<number> =>
      this.#measure().then(
        ({ bytes }) => bytes / CROWDED_RATIO_MAX,
        () => 0
      )
    term.onEnd(this.#broker.store.retention.setPinnedSpace(neededBytes))
  }

  async #run(): Promise<void> {
    const { store, term, logger } = this.#broker
    // Delayed messages of the last run still wait for space; more would only join them.
    if (store.runtime().diskFull && store.pendingBytes > RELOCATION_BYTES_MAX) return
    this.#running = true
    try {
      for (let done = 0; this.#requestedPosition > done && term.isActive; ) {
        done = this.#requestedPosition
        await this.#syncTables()
        if (!(await this.#isWorthwhile())) return
        await this.#relocate(term, done)
        await this.#syncTables()
        // Requests another relocation if later messages block retention.
        await store.cleanExpired()
      }
    } catch (error) {
      if (!term.isActive) return
      logger.warn('LMQ3001: Failed to relocate pinned messages; retrying later', {
        reason: reasonOf(error)
      })
    } finally {
      this.#running = false
    }
  }

  async #syncTables(): Promise<void> {
    for (const kind of this.#kinds()) await kind.sync?.()
  }

  async #relocate(term: LeaderTerm, before: number): Promise<void> {
    const counts: Record<string, number> = {}
    for (const kind of this.#kinds())
      counts[kind.name] = await kind.relocate(before, copies => this.#appendAll(term, copies), term)
    this.#broker.logger.info('Relocated pinned messages', {
      before,
      ...counts
    })
  }

  /** Resolves to the number of copies. */
  async #appendAll(term: LeaderTerm, copies: AsyncIterable<MessageInput>): Promise<number> {
    const bytesMax = Math.min(RELOCATION_BYTES_MAX, this.#broker.store.appendBytesMax)
    let messages: MessageInput[] = []
    let bytes = 0
    let copied = 0
    for await (const copy of copies) {
      if (messages.length > 0 && bytes + storedBytes(copy) > bytesMax) {
        await this.#append(term, messages)
        messages = []
        bytes = 0
      }
      messages.push(copy)
      bytes += storedBytes(copy)
      copied += 1
    }
    if (messages.length > 0) await this.#append(term, messages)
    return copied
  }

  /** Appends copies. Duplicates are harmless, so an unknown outcome needs no special handling. */
  async #append(term: LeaderTerm, messages: readonly MessageInput[]): Promise<void> {
    const outcome = await term.append(messages, { payer: messages, freesSpace: true })
    if (!outcome.stored) throw new Error(`the log rejected the copies: ${outcome.reason}`)
    await pause(this.#broker.platform.clock, RELOCATION_PAUSE_MS)
  }

  async #measure(): Promise<{ bytes: number; sizes: Record<string, number> }> {
    const sizes: Record<string, number> = {}
    for (const kind of this.#kinds()) sizes[kind.name] = Math.round(await kind.bytes())
    return { bytes: Object.values(sizes).reduce((sum, size) => sum + size, 0), sizes }
  }

  async #isWorthwhile(): Promise<boolean> {
    const { store, logger } = this.#broker
    const { bytes, sizes } = await this.#measure()
    const { logStartPosition, logEndPosition } = store.runtime()
    const logBytes = logEndPosition - logStartPosition
    const hadTooManyPinned = this.#hasTooManyPinned
    this.#hasTooManyPinned =
      bytes > PINNED_RATIO_MAX * (logBytes + store.moved.keptBytes) ||
      bytes > CROWDED_RATIO_MAX * logBytes
    if (!this.#hasTooManyPinned) return true
    if (hadTooManyPinned) return false
    logger.warn(
      'LMQ3002: Old segments are retained: pinned messages occupy more than half of the log',
      {
        waitingBytes: bytes,
        ...sizes,
        logBytes
      }
    )
    return false
  }
}
