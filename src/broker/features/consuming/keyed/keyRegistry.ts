import { type Clock, endOfTick } from '../../../../platform/index.ts'
import {
  firstUnackedPosition,
  type KeyedChange,
  type KeyedProgress,
  type KeyMessage,
  type KeyOut,
  type KeyState,
  RETRY_QUEUE_ID
} from '../../../../store/index.ts'
import { DueQueue } from '../../sending/due/index.ts'
import { EvictedKeys } from './evictedKeys.ts'
import { Key, STAGES, type Stage, type Worker } from './key.ts'
import { ReadyKeys } from './readyKeys.ts'
import { type Slice, syntheticKey } from './topicLog.ts'

/** Bounds on the leader's memory for one group and topic. */
export interface RegistryLimits {
  /** Number of waiting message positions that each key may always keep in memory. */
  readonly listMin: number
  /** Shared budget for further positions. A key may use up to a sixteenth of what is left of it. */
  readonly listed: number
  /** Number of keys without messages that are kept for their worker affinity. */
  readonly idle: number
  /** Number of keys that have objects between rounds, for each of: due, ready, starving. */
  readonly cached: number
  /** Limit per round for each of: requests, changed keys, and messages read for pops. */
  readonly round: number
}

/** Number of stale entries that the due queue may contain. */
const STALE_ENTRIES_MAX = 1_000
/** Number of keys that `open` restores in one tick. */
const STEP_KEYS = 2_048
/** Time after which an idle key or worker is evicted, in ms. Only their affinity is lost. */
const IDLE_MS = 600_000
const SWEEP_MS = 60_000

/** A delivered message, as identified by its receipt handle. */
export interface Delivered {
  readonly queueId: number
  readonly offset: number
  readonly popTime: number
}

/** A message in the log and in its queue. */
export type MessageRef = Pick<KeyMessage, 'position' | 'queueId' | 'offset'>

/** The lease of a delivery. */
/** Returns the log time at which a delivery ends, from its pop time and its stored end. */
export type LeaseEnd = (popTime: number, visibleMs: number) => number

export type Lease = Pick<KeyOut, 'popTime' | 'visibleMs' | 'attempt' | 'gateway'>

/**
 * The keys of one group and topic on the leader. It is built from the log's records, and is ahead
 * of them by the changes that `takeChanges` has not returned yet. A key is in one of four states:
 *
 *   due       it is in flight or paused; a held key is never due
 *   ready     its next message is known
 *   starving  its next message must be searched for in the log
 *   idle      it has no message
 *
 * Keys beyond `RegistryLimits.cached` are evicted. They are loaded when a request or a message
 * refers to them, or in the order in which they became due.
 */
export class KeyRegistry {
  readonly ready = new ReadyKeys()
  readonly starving = new Set<Key>()
  cursor: number
  /** Log time, ms. Set by `advance`. */
  nowMs = 0
  /** Keys with a record, as of `takeChanges`. */
  stored = 0
  readonly #limits: RegistryLimits
  readonly #keys = new Map<string, Key>()
  readonly #due = new DueQueue<Key>()
  /** With the log time since which each is idle, oldest first. */
  readonly #idle = new Map<Key, number>()
  readonly #incomplete = new Set<Key>()
  readonly #dirty = new Set<Key>()
  /** Keys by the queue id and offset of their outstanding messages. */
  readonly #byMessage = new Map<number, Map<number, Key>>()
  readonly #byAttempt = new Map<string, Set<Key>>()
  /** Keys that must queue after the evicted ones. The next round evicts them. */
  readonly #overflow = { ready: new Set<Key>(), starving: new Set<Key>() }
  #evicted: EvictedKeys | null = null
  #listed = 0
  #sweepDueMs = 0

  /** Creates a registry, yielding to the event loop. Rejects if the keys change meanwhile. */
  static async open(
    progress: KeyedProgress | undefined,
    limits: RegistryLimits,
    nowMs: number,
    clock: Pick<Clock, 'atTickEnd'>,
    leaseEndMs?: LeaseEnd
  ): Promise<KeyRegistry> {
    const registry = new KeyRegistry(progress, limits, nowMs, STEP_KEYS, leaseEndMs)
    const serial = progress?.serial
    for (let id = STEP_KEYS; progress !== undefined && id < progress.keys.endId; id += STEP_KEYS) {
      await endOfTick(clock)
      if (progress.serial !== serial) throw new Error('the keys have changed: try again')
      registry.#restore(progress, id, id + STEP_KEYS, leaseEndMs)
    }
    return registry
  }

  /** Restores the keys whose records have ids below `endId`. */
  constructor(
    progress: KeyedProgress | undefined,
    limits: RegistryLimits,
    nowMs: number,
    endId = Infinity,
    leaseEndMs?: LeaseEnd
  ) {
    this.#limits = limits
    this.nowMs = nowMs
    this.cursor = progress?.cursor ?? 0
    if (progress === undefined) return
    this.stored = progress.keys.size
    this.#restore(progress, 0, endId, leaseEndMs)
  }

  #restore(progress: KeyedProgress, firstId: number, endId: number, leaseEndMs?: LeaseEnd): void {
    for (const [name, state] of progress.keys.entries(firstId, endId)) {
      const key = Key.of(name, state)
      const { out } = key
      if (leaseEndMs !== undefined && out?.state === 'given' && out.given > 0)
        key.out = { ...out, visibleMs: leaseEndMs(out.popTime, out.visibleMs) }
      if (this.#keys.size < this.#limits.cached) this.#insert(key)
      else this.#evictedOf(progress).add(key, this.nowMs)
    }
  }

  find(name: string): Key | undefined {
    return this.#keys.get(name) ?? this.#load(this.#evicted?.idOf(name))
  }

  /** Returns the keys that have objects, and copies of those others whose record `matches`. */
  *all(matches: (state: KeyState) => boolean = () => true): Iterable<Key> {
    yield* this.#keys.values()
    for (const id of this.#evicted?.ids(matches) ?? []) yield this.#evicted!.peek(id)
  }

  /** Returns up to `max` keys whose outstanding delivery matches. Its texts may be empty. */
  select(matches: (out: KeyOut) => boolean, max: number): Key[] {
    const isMatch = ({ out }: Pick<KeyState, 'out'>): boolean => out !== undefined && matches(out)
    const names: string[] = []
    for (const key of this.all(isMatch)) if (isMatch(key) && names.push(key.name) >= max) break
    return names.map(name => this.find(name)!)
  }

  /** Log time at which a key may become free, ms. */
  get nextDueMs(): number {
    let dueMs = this.#due.nextDueMs
    for (const stage of STAGES) {
      if (this.#isFull(stage)) continue
      if (this.#overflow[stage].size > 0) return this.nowMs
      dueMs = Math.min(dueMs, this.#evicted?.nextDueMs(stage) ?? dueMs)
    }
    return dueMs
  }

  /** Evicts the keys beyond the limits. `progress` must have exactly the changes taken so far. */
  shrink(progress: KeyedProgress): void {
    if (this.#evicted?.size === 0) this.#evicted = null
    this.#evicted?.follow(progress)
    for (const stage of STAGES) for (const key of this.#overflow[stage]) this.#unload(key, progress)
    const { cached } = this.#limits
    const others = this.#idle.size + this.ready.size + this.starving.size
    if (this.#keys.size - others <= cached) return
    for (const key of this.#keys.values()) {
      if (this.#keys.size - others <= cached * 0.75) break
      if (!this.starving.has(key)) this.#unload(key, progress)
    }
  }

  /** Sets the time, and frees the keys that are due. */
  advance(nowMs: number): void {
    this.nowMs = nowMs
    while (this.#due.nextDueMs <= nowMs) {
      const dueMs = this.#due.nextDueMs
      const key = this.#due.take()!
      if (key.dueMs !== dueMs) continue
      key.dueMs = Number.POSITIVE_INFINITY
      this.classify(key)
    }
    for (const stage of STAGES)
      while (!this.#isFull(stage) && this.#load(this.#evicted?.nextDue(stage, nowMs), true));
  }

  /** Adds the messages at the cursor to their keys, and advances the cursor past them. */
  append({ messages, end }: Slice): void {
    for (const { position, key: name } of messages) {
      const key = this.#getOrCreate(name)
      if (key.isComplete && !this.#list(key, position)) key.resume = position
      key.waiting += 1
      this.#changed(key)
    }
    this.cursor = Math.max(this.cursor, end)
  }

  /**
   * Applies a slice before the cursor, which starts at `from`, to all keys that resume within it.
   */
  refill(from: number, { messages, end }: Slice): void {
    const evicted = this.#evicted
    if (evicted !== null) {
      for (const { position, key } of messages) {
        this.find(syntheticKey(position))
        const id = evicted.idOf(key)
        if (id !== undefined && evicted.resumesIn(id, from, end)) this.#load(id)
      }
      evicted.skip(from, end)
    }
    const resuming = new Set<Key>()
    for (const key of this.#incomplete)
      if (key.resume >= from && key.resume <= end) resuming.add(key)
    const full = new Set<Key>()
    for (const { position, key: name } of messages) {
      // Older versions recorded a message under its own key unless it had `__SHARDINGKEY`.
      const key = this.#keys.get(syntheticKey(position)) ?? this.#keys.get(name)
      if (key === undefined || !resuming.has(key) || full.has(key) || position < key.resume)
        continue
      if (this.#list(key, position)) continue
      key.resume = position
      full.add(key)
    }
    for (const key of resuming) {
      if (!full.has(key)) key.resume = end
      // After a trim, more keys may end here than one command can hold.
      const isCounted = key.resume >= this.cursor && this.changes < this.#limits.round
      const waiting = isCounted ? key.list.length : Math.max(key.waiting, key.list.length)
      if (waiting !== key.waiting || (isCounted && key.isRewound)) this.#dirty.add(key)
      key.waiting = waiting
      if (isCounted) key.isRewound = false
      this.classify(key)
    }
  }

  /**
   * Removes and returns a ready key, like `ReadyKeys.take`. The caller must deliver or `classify`
   * it.
   */
  takeReady(...choice: Parameters<ReadyKeys['take']>): Key | null {
    for (;;) {
      const key = this.ready.take(...choice)
      // It may have changed since it became ready.
      if (key === null || (key.unblockAtMs <= this.nowMs && key.out?.isVoid !== true)) return key
      this.classify(key)
    }
  }

  /** Returns the position of a key's open message number `i`, up to its first waiting one. */
  positionOf(key: Key, i: number): number | undefined {
    return key.out?.messages[i]?.position ?? key.list[0]
  }

  /** Makes a key's first waiting message outstanding. */
  checkOut(key: Key, queueId: number, offset: number): void {
    this.#addOutstanding(key, { position: this.#shift(key), queueId, offset, deliveries: 0 })
  }

  /** Makes a message of a retry topic outstanding, ahead of its key's waiting ones. */
  reopen(name: string, message: MessageRef): void {
    const key = this.#getOrCreate(name)
    this.#addOutstanding(key, { ...message, deliveries: 0 })
    this.#changed(key)
  }

  #addOutstanding(key: Key, message: KeyMessage): void {
    if (key.out === undefined) {
      key.out = {
        messages: [message],
        given: 0,
        state: 'given',
        popTime: 0,
        sinceMs: 0,
        visibleMs: 0,
        worker: '',
        attempt: undefined,
        gateway: undefined
      }
    } else key.out.messages.push(message)
    this.#keysOf(message).set(message.offset, key)
  }

  /**
   * Marks open message number `i` as done, counted as in `positionOf`. Call `classify` afterwards.
   */
  finish(key: Key, i: number): void {
    const { out } = key
    this.#dirty.add(key)
    if (out === undefined || i >= out.messages.length) {
      this.#shift(key)
      return
    }
    this.#setAttempt(key, undefined)
    const [done] = out.messages.splice(i, 1)
    this.#keysOf(done!).delete(done!.offset)
    if (i < out.given) out.given -= 1
    if (out.messages.length === 0) key.out = undefined
  }

  /**
   * Delivers the first `count` outstanding messages to a worker. `counts` is whether their delivery
   * count increases.
   */
  deliver(key: Key, count: number, worker: Worker, lease: Lease, counts: boolean): void {
    const out = key.out!
    this.#setLoad(key, false)
    this.#setAttempt(key, lease.attempt)
    out.given = count
    out.state = 'given'
    out.popTime = lease.popTime
    out.sinceMs = this.nowMs
    out.visibleMs = lease.visibleMs
    out.gateway = lease.gateway
    out.worker = worker.id
    for (const message of counts ? out.messages.slice(0, count) : []) {
      message.deliveries += 1
      if (message.failures !== undefined) message.failures = undefined
    }
    key.worker = worker
    key.popTime = lease.popTime
    this.#changed(key)
  }

  /**
   * Takes the last delivery back from the messages behind a key's first one, which is about to be
   * redelivered or dead-lettered. An application begins none of them before the first is done.
   */
  refund(key: Key): void {
    const out = key.out
    if (out === undefined || out.given <= 1) return
    for (const message of out.messages.slice(1, out.given)) {
      message.deliveries = Math.max(0, message.deliveries - (message.failures ?? 1))
      message.failures = 0
    }
    this.#changed(key)
  }

  /** Returns the keys of a pop whose response may have been lost. */
  ofAttempt(attempt: string): Key[] {
    for (const id of this.#evicted?.idsOfAttempt(attempt) ?? []) this.#load(id)
    return [...(this.#byAttempt.get(attempt) ?? [])]
  }

  /** Returns the key for which this message is outstanding. */
  ofMessage(message: Omit<Delivered, 'popTime'>): Key | undefined {
    return (
      this.#byMessage.get(message.queueId)?.get(message.offset) ??
      this.#load(this.#evicted?.idOfMessage(message))
    )
  }

  #keysOf({ queueId }: MessageRef): Map<number, Key> {
    if (!this.#byMessage.has(queueId)) this.#byMessage.set(queueId, new Map())
    return this.#byMessage.get(queueId)!
  }

  /**
   * Returns a message's key and its index there; null unless the handle is from its last delivery.
   */
  delivery(message: Delivered): { key: Key; out: KeyOut; i: number } | null {
    const key = this.ofMessage(message)
    const out = key?.out
    if (key === undefined || out === undefined || out.popTime !== message.popTime) return null
    const i = out.messages.findIndex(
      ({ queueId, offset }) => offset === message.offset && queueId === message.queueId
    )
    return i < out.given ? { key, out, i } : null
  }

  /** Changes the state or the times of a key's outstanding delivery. */
  update(key: Key, change: Partial<Omit<KeyOut, 'messages' | 'attempt'>>): void {
    this.#setAttempt(key, undefined)
    Object.assign(key.out!, change)
    this.#changed(key)
  }

  /** Rewinds a key to a position. Returns false if none of its messages from there on is done. */
  rewind(name: string, position: number): boolean {
    const state = this.find(name)?.state ?? null
    if (position >= (state === null ? this.cursor : firstUnackedPosition(state))) return false
    const key = this.#getOrCreate(name)
    this.#listed -= key.list.length
    key.list = []
    key.resume = position
    key.isRewound = true
    // Only a consumer that is still processing the key delays its restart.
    if (key.out === undefined) this.#changed(key)
    else if (key.out.state === 'given') this.update(key, { isVoid: true })
    else this.update(key, { isVoid: true, state: 'given', given: 0 })
    return true
  }

  /** Moves a key into the collection that matches its state. `isNext`: it has queued already. */
  classify(key: Key, isNext = false): void {
    const { nowMs } = this
    const { unblockAtMs } = key
    if (key.out?.isVoid === true && unblockAtMs <= nowMs) this.#restart(key, key.out)
    const { out } = key
    this.#setLoad(key, out?.state === 'given' && out.given > 0 && out.visibleMs > nowMs)
    if (key.isComplete) this.#incomplete.delete(key)
    else this.#incomplete.add(key)
    const hasNext = out !== undefined || key.list.length > 0
    const isFree = unblockAtMs <= nowMs
    const isRunnable = isFree && (hasNext || !key.isComplete)
    const mustQueue = isRunnable && !isNext && this.#mustQueue(key)
    for (const stage of STAGES)
      if (mustQueue && stage === key.stage) this.#overflow[stage].add(key)
      else this.#overflow[stage].delete(key)
    if (isRunnable && !hasNext && !mustQueue) this.starving.add(key)
    else this.starving.delete(key)
    if (!isFree || hasNext || !key.isComplete) this.#idle.delete(key)
    else if (!this.#idle.has(key)) this.#idle.set(key, nowMs)
    if (isFree && hasNext && key.readyMs < 0 && !mustQueue) this.ready.add(key, nowMs)
    if (isFree || unblockAtMs >= key.dueMs) return
    key.dueMs = unblockAtMs
    this.#due.add(unblockAtMs, key)
  }

  /** Returns a position before which all messages are done. */
  firstOpenPosition(): number {
    let firstOpenPosition = Math.min(this.cursor, this.#evicted?.firstOpenPosition() ?? this.cursor)
    for (const { state } of this.#keys.values())
      if (state !== null)
        firstOpenPosition = Math.min(firstOpenPosition, firstUnackedPosition(state))
    return firstOpenPosition
  }

  /** Returns a position before which no message waits, apart from those of one key. */
  firstWaiting(except: string): number {
    let first = this.cursor
    const waits = (key: Omit<KeyState, 'next'> | Key) => key.waiting > 0 || key.isRewound === true
    for (const key of this.all(waits))
      if (key.name !== except && waits(key)) first = Math.min(first, key.state!.next)
    return first
  }

  /** Number of keys that `takeChanges` would return. */
  get changes(): number {
    return this.#dirty.size
  }

  /** Returns the records that changed since the last call. Encode them before the next change. */
  takeChanges(): KeyedChange['keys'] {
    const changes = [...this.#dirty].map(key => {
      const { name, state } = key
      this.stored += Number(state !== null) - Number(key.isStored)
      key.isStored = state !== null
      return [name, state] as const
    })
    this.#dirty.clear()
    this.#evict()
    return changes
  }

  /** Drops the outstanding messages of a rewound key, except resent ones: the topic lacks them. */
  #restart(key: Key, out: KeyOut): void {
    this.#setAttempt(key, undefined)
    this.#dirty.add(key)
    for (let i = out.messages.length - 1; i >= 0; i--)
      if (out.messages[i]!.queueId !== RETRY_QUEUE_ID) this.finish(key, i)
    // With its retries exhausted, a resent message would hold the key again without a delivery.
    for (const message of out.messages) message.deliveries = 0
    out.isVoid = undefined
    out.state = 'given'
    out.given = 0
  }

  #evict(): void {
    const { idle } = this.#limits
    if (this.#idle.size > idle) this.#evictIdle(idle * 0.9)
    if (this.nowMs >= this.#sweepDueMs) {
      this.#sweepDueMs = this.nowMs + SWEEP_MS
      this.#evictIdle(idle)
      this.ready.evictWorkers(this.nowMs, IDLE_MS)
    }
    if (this.#due.size <= 2 * this.#keys.size + STALE_ENTRIES_MAX) return
    this.#due.clear()
    for (const key of this.#keys.values())
      if (key.dueMs !== Number.POSITIVE_INFINITY) this.#due.add(key.dueMs, key)
  }

  /** Evicts the oldest idle keys, until at most `kept` are left and none of them has expired. */
  #evictIdle(kept: number): void {
    for (const [key, sinceMs] of this.#idle) {
      if (this.#idle.size <= kept && this.nowMs - sinceMs < IDLE_MS) break
      // A ready list still references it.
      if (key.readyMs >= 0) continue
      this.#idle.delete(key)
      this.#keys.delete(key.name)
      key.dueMs = Number.POSITIVE_INFINITY
    }
  }

  #isFull(stage: Stage): boolean {
    return (
      this[stage].size + (stage === 'ready' ? this.ready.reserved.size : 0) >= this.#limits.cached
    )
  }

  #mustQueue(key: Key): boolean {
    const { stage } = key
    if (key.readyMs >= 0 || (stage === 'starving' && this.starving.has(key))) return false
    return this.#isFull(stage) || (this.#evicted?.nextDueMs(stage) ?? Infinity) <= this.nowMs
  }

  #evictedOf(progress: KeyedProgress): EvictedKeys {
    this.#evicted ??= new EvictedKeys(progress)
    return this.#evicted
  }

  #unload(key: Key, progress: KeyedProgress): void {
    if (!key.isStored || key.readyMs >= 0 || this.#dirty.has(key)) return
    this.#evictedOf(progress).add(key, this.nowMs)
    this.#keys.delete(key.name)
    this.#incomplete.delete(key)
    this.#overflow[key.stage].delete(key)
    this.#setLoad(key, false)
    key.dueMs = Number.POSITIVE_INFINITY
    if (key.out === undefined) return
    for (const message of key.out.messages) this.#keysOf(message).delete(message.offset)
    this.#setAttempt(key, undefined)
  }

  #load(id: number | undefined, isNext = false): Key | undefined {
    return id === undefined ? undefined : this.#insert(this.#evicted!.take(id), isNext)
  }

  #insert(key: Key, isNext = false): Key {
    const { out } = key
    this.#keys.set(key.name, key)
    if (out !== undefined) {
      key.worker = this.ready.worker(out.worker)
      for (const message of out.messages) this.#keysOf(message).set(message.offset, key)
      this.#setAttempt(key, out.attempt)
    }
    this.classify(key, isNext)
    return key
  }

  #getOrCreate(name: string): Key {
    let key = this.find(name)
    if (key === undefined) {
      key = new Key(name)
      this.#keys.set(name, key)
    }
    return key
  }

  #changed(key: Key): void {
    this.#dirty.add(key)
    this.classify(key)
  }

  /** Returns false if the key's list is full. */
  #list(key: Key, position: number): boolean {
    const { listMin, listed } = this.#limits
    if (key.list.length >= Math.max(listMin, (listed - this.#listed) / 16)) return false
    // A push would allocate capacity for seventeen elements.
    if (key.list.length === 0) key.list = [position]
    else key.list.push(position)
    this.#listed += 1
    return true
  }

  #shift(key: Key): number {
    key.waiting -= 1
    this.#listed -= 1
    this.#dirty.add(key)
    return key.list.shift()!
  }

  #setLoad(key: Key, isLoad: boolean): void {
    if (key.worker !== null) key.worker.load += Number(isLoad) - Number(key.isLoad)
    key.isLoad = isLoad
  }

  #setAttempt(key: Key, attempt: string | undefined): void {
    const out = key.out!
    if (out.attempt !== undefined) {
      const keys = this.#byAttempt.get(out.attempt)
      if (keys?.delete(key) === true && keys.size === 0) this.#byAttempt.delete(out.attempt)
    }
    out.attempt = attempt
    if (attempt !== undefined)
      this.#byAttempt.set(attempt, (this.#byAttempt.get(attempt) ?? new Set<Key>()).add(key))
  }
}
