import { isOrderedByKey } from '../../../../protocol/index.ts'
import { type KeyedChange, orderUnblockAtMs } from '../../../../store/index.ts'
import type { KeyedHost } from './host.ts'
import { KeyRegistry } from './keyRegistry.ts'
import { countFrom, type Offsets, offsetsAt, readSlice } from './topicLog.ts'

/** Maximum number of slices per round while no key is ready. */
const SLICES_MAX = 16
/** Interval at which consumer offsets advance to the oldest open message, in ms. */
const OFFSETS_MS = 1_000
/** Backoff after a failed read, or at the key limit, in ms. */
export const RETRY_MS = 1_000
/**
 * Maximum backoff of a starving key after a failed read, in ms. The backoff grows with the number
 * of such keys.
 */
const PAUSE_MS_MAX = 15_000

/** Reads a topic for one group: fills its keys from the log, and maintains its consumer offsets. */
export class KeyReader {
  readonly registry: KeyRegistry
  /** Serial of the last change that was taken. */
  serial: number
  /** Log time at which the consumer offsets must be moved; infinite if they are up to date. */
  offsetsDueMs = Number.POSITIVE_INFINITY
  /** Log time before which a read at the cursor is not retried. */
  #readAheadRetryAtMs = 0
  readonly #host: KeyedHost
  /** Offsets at the cursor. */
  readonly #ahead: Offsets
  /** The current consumer offsets, and the committed ones. */
  #offsets: Offsets
  readonly #committed: Offsets

  /**
   * Resumes from the state in the log. Resolves to null while the topic is not ordered by key, the
   * group does not exist, or deliveries of another mode are open.
   */
  static async open(host: KeyedHost, fromMax: boolean): Promise<KeyReader | null> {
    const { topic, group, log } = host
    const tables = host.tables()
    const settings = tables.topics.get(topic)
    if (settings === undefined || !isOrderedByKey(settings.attributes)) return null
    if (!tables.groups.has(group) || host.isChangingOver()) return null
    const progress = tables.keyed.find(topic, group)
    const committed: Offsets = new Map()
    for (const queueId of new Set([...Array(settings.readQueueNums).keys(), ...log.queueIds()])) {
      if (orderUnblockAtMs(tables.popOrder({ group, topic, queueId })) > host.timeMs()) return null
      if (tables.lockOwner(group, { topic, queueId }, host.timeMs()) !== null) return null
      committed.set(queueId, tables.consumerOffset(group, topic, queueId))
    }
    // The table may change during the reads below. The serial number then invalidates the first
    // change.
    const serial = progress?.serial ?? 0
    const registry = await KeyRegistry.open(
      progress,
      host.limits,
      host.timeMs(),
      host.clock,
      host.leaseEndMs
    )
    const offsets: Offsets = new Map()
    for (const [queueId, offset] of committed) {
      const isNew = offset < 0 && serial === 0
      offsets.set(queueId, isNew ? await host.firstOffset(queueId, fromMax) : Math.max(0, offset))
    }
    const ahead = await offsetsAt(log, registry.cursor, offsets)
    return new KeyReader(host, registry, serial, { ahead, offsets, committed })
  }

  private constructor(
    host: KeyedHost,
    registry: KeyRegistry,
    serial: number,
    at: Record<'ahead' | 'offsets' | 'committed', Offsets>
  ) {
    this.#host = host
    this.registry = registry
    this.serial = serial
    this.#ahead = at.ahead
    this.#offsets = at.offsets
    this.#committed = at.committed
    if (registry.stored > 0) this.offsetsDueMs = registry.nowMs + OFFSETS_MS
  }

  /** Log time from which `read` has something to do; infinite if it has nothing. */
  get readMs(): number {
    const never = Number.POSITIVE_INFINITY
    return Math.min(
      this.registry.starving.size > 0 ? 0 : never,
      this.#needsAhead ? this.#readAheadRetryAtMs : never
    )
  }

  get #needsAhead(): boolean {
    const { log, limits } = this.#host
    return (
      this.registry.ready.size < Math.min(limits.readyLow, limits.cached) &&
      this.registry.ready.reserved.size < limits.cached &&
      countFrom(log, this.#ahead) > 0
    )
  }

  /** Reads a slice for the starving keys and one at the cursor; more while no key is ready. */
  async read(): Promise<void> {
    const { registry } = this
    const host = this.#host
    for (let i = 0; i < SLICES_MAX && this.readMs <= registry.nowMs; i++) {
      const [key] = registry.starving
      if (key !== undefined) {
        // Starving keys are served round robin: one may be far behind the others.
        registry.starving.delete(key)
        registry.starving.add(key)
        if (!(await this.#tryRead(this.refill(key.resume)))) {
          // Only this key pauses: the messages of others may be readable.
          const pauseMs = RETRY_MS * Math.ceil(registry.starving.size / SLICES_MAX)
          key.notBeforeMs = registry.nowMs + Math.min(pauseMs, PAUSE_MS_MAX)
          registry.classify(key)
        }
      }
      if (this.#needsAhead && this.#readAheadRetryAtMs <= registry.nowMs) {
        const isRead = host.admitsKeys() && (await this.#tryRead(this.#readAhead()))
        if (!isRead) this.#readAheadRetryAtMs = registry.nowMs + RETRY_MS
      }
      if (registry.ready.size > 0 || registry.changes >= host.limits.round) return
    }
  }

  /** Reads a slice before the cursor again, for keys whose messages were not kept in memory. */
  async refill(from: number): Promise<void> {
    const { log, limits } = this.#host
    const offsets = await offsetsAt(log, from, this.#offsets)
    this.registry.refill(from, await readSlice(log, offsets, this.registry.cursor, limits.slice))
  }

  /** Like `KeyRegistry.rewind`. Rejects while that would also redeliver messages of other keys. */
  async rewind(name: string, position: number): Promise<boolean> {
    const { log } = this.#host
    await this.#readAhead()
    const back = await offsetsAt(log, position, new Map())
    // Only the consumer offsets record that these messages are done, and other keys may still read
    // them.
    for (const [queueId, offset] of await offsetsAt(log, this.registry.firstWaiting(name), back))
      if ((this.#offsets.get(queueId) ?? 0) > offset)
        throw new Error(
          'other keys have not reached the offsets that the group began at: try later'
        )
    if (!this.registry.rewind(name, position)) return false
    for (const [queueId, offset] of back)
      this.#offsets.set(queueId, Math.min(offset, this.#offsets.get(queueId) ?? 0))
    return true
  }

  /**
   * Returns the uncommitted changes, or null if there are none. An empty first change is only
   * created if `isRequested`.
   */
  async takeChange(isRequested: boolean): Promise<KeyedChange | null> {
    const { registry } = this
    const { topic, group } = this.#host
    const keys = registry.takeChanges()
    if (this.serial === 0 && !isRequested && keys.length === 0) return null
    await this.#moveOffsets(keys.length > 0)
    const offsets = [...this.#offsets].filter(([id, offset]) => this.#committed.get(id) !== offset)
    if (this.serial > 0 && keys.length === 0 && offsets.length === 0) return null
    const expected = this.serial === 0 ? [...this.#committed] : []
    for (const [queueId, offset] of offsets) this.#committed.set(queueId, offset)
    this.serial += 1
    return { topic, group, serial: this.serial, expected, cursor: registry.cursor, offsets, keys }
  }

  async #moveOffsets(hasChanged: boolean): Promise<void> {
    const { registry } = this
    if (registry.stored === 0) {
      this.#offsets = new Map(this.#ahead)
      this.offsetsDueMs = Number.POSITIVE_INFINITY
    } else if (this.offsetsDueMs <= registry.nowMs) {
      const move = async (): Promise<void> => {
        this.#offsets = await offsetsAt(this.#host.log, registry.firstOpenPosition(), this.#offsets)
      }
      const isMoved = await this.#tryRead(move())
      this.offsetsDueMs = isMoved ? Number.POSITIVE_INFINITY : registry.nowMs + RETRY_MS
    } else if (hasChanged)
      this.offsetsDueMs = Math.min(this.offsetsDueMs, registry.nowMs + OFFSETS_MS)
  }

  async #readAhead(): Promise<void> {
    const { log, limits } = this.#host
    this.registry.append(await readSlice(log, this.#ahead, Number.POSITIVE_INFINITY, limits.slice))
  }

  /** Resolves to false if a read failed. Keys that do not depend on it continue. */
  async #tryRead(read: Promise<void>): Promise<boolean> {
    try {
      await read
      return true
    } catch (error) {
      this.#host.warn('LMQ3041: Failed to read messages for ordering by key; retrying later', error)
      return false
    }
  }
}
