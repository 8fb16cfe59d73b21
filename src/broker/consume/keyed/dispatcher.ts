/**
 * Dispatches the keys of one topic to the consumers of one group, on the leader. It runs one round
 * at a time, so nothing else changes a key while it waits for the disk:
 *
 *   acknowledgements and other operations → read the topic → serve pops → one command → responses
 *
 * Requests that arrive meanwhile are batched into the next round. If a command fails, or the log
 * has changed in another way, the in-memory state is rebuilt from the log's records.
 */

import { endOfTick } from '../../../platform/index.ts'
import { DueAlarm } from '../../core/due/index.ts'
import { CHANGEOVER_POLL_MS } from './changeover.ts'
import { type KeyedHost, policyOf } from './host.ts'
import type { Worker } from './key.ts'
import type { Operation } from './operations.ts'
import { Reading } from './reading.ts'
import { GRACE_MS } from './readyKeys.ts'
import { type KeyedDelivery, Serving, type Want } from './serving.ts'

/** Maximum number of read rounds after which a pop that cannot wait gets an empty response. */
const ROUNDS_MAX = 8
const SLEEP_MS_MAX = 1_000

interface Pending {
  readonly operation: Operation
  resolve(changed: boolean): void
  reject(error: unknown): void
}

/** Responses that a round sends once its command is applied. */
interface Owed {
  readonly operations: (Pending & { changed: boolean })[]
  readonly pops: (readonly [Want, KeyedDelivery])[]
}

export class Dispatcher {
  readonly #host: KeyedHost
  readonly #alarm: DueAlarm
  #reading: Reading | null = null
  #operations: Pending[] = []
  /** Waiting pops by worker, oldest first. */
  readonly #wants = new Map<string, { wants: Set<Want>; worker: Worker | null }>()
  /** Pops that are not held yet, with their rounds so far. */
  readonly #fresh = new Map<Want, number>()
  /** The pop that is being filled, and whether it was cancelled meanwhile. */
  #filling: { want: Want; isCancelled: boolean } | null = null
  #isRunning: boolean = false
  #isAsked: boolean = false
  /** The reason why it stopped. */
  #stopped: { error: unknown } | null = null

  constructor(host: KeyedHost) {
    this.#host = host
    this.#alarm = new DueAlarm(host.clock, host.timeMs, SLEEP_MS_MAX, () => this.wake())
  }

  get isIdle(): boolean {
    return !this.#isRunning && this.#wants.size === 0
  }

  get hasPops(): boolean {
    return this.#wants.size > 0
  }

  /** Returns the log time from which a pop may find something; infinite if none would. */
  get readyMs(): number {
    const reading = this.#reading
    if (reading === null || this.#isStale(reading) || reading.registry.ready.size > 0) return 0
    return Math.min(reading.readMs, reading.registry.nextDueMs)
  }

  pop(want: Want): void {
    const waiting = this.#wants.get(want.worker) ?? { wants: new Set(), worker: null }
    this.#wants.set(want.worker, waiting)
    waiting.wants.add(want)
    if (waiting.worker !== null) waiting.worker.pops = waiting.wants.size
    this.#fresh.set(want, 0)
    this.wake()
  }

  /** Sends an empty response to a waiting pop, unless it is already receiving messages. */
  cancel(want: Want): void {
    if (this.#filling?.want === want) this.#filling.isCancelled = true
    else if (this.#remove(want)) want.respond(null)
  }

  /**
   * Resolves when the operation's change is committed. Rejects if the operation or the commit
   * fails.
   */
  run(operation: Operation): Promise<boolean> {
    return new Promise((resolve, reject) => {
      this.#operations.push({ operation, resolve, reject })
      this.wake()
    })
  }

  /** Starts a round soon. */
  wake(): void {
    this.#isAsked = true
    if (this.#isRunning) return
    this.#isRunning = true
    void this.#work()
  }

  /** Sends empty responses to the waiting pops, and rejects operations with `error`. */
  stop(error: unknown): void {
    this.#stopped = { error }
    this.#alarm.cancel()
    for (const want of this.#allWants()) this.cancel(want)
    for (const { reject } of this.#operations.splice(0)) reject(error)
  }

  async #work(): Promise<void> {
    while (this.#isAsked && this.#stopped === null) {
      await endOfTick(this.#host.clock)
      if (this.#stopped !== null) break
      this.#isAsked = false
      const owed: Owed = { operations: [], pops: [] }
      try {
        await this.#round(owed)
      } catch (error) {
        this.#reading = null
        for (const { reject } of [...owed.operations, ...this.#operations.splice(0)]) reject(error)
        for (const [want] of owed.pops) want.fail(error)
        for (const want of this.#allWants()) if (this.#remove(want)) want.fail(error)
      }
    }
    if (this.#stopped !== null) this.stop(this.#stopped.error)
    this.#isRunning = false
  }

  async #round(owed: Owed): Promise<void> {
    const host = this.#host
    host.log.beginRound?.()
    const reading = await this.#open()
    if (reading === null) {
      for (const { resolve } of this.#operations.splice(0)) resolve(false)
      this.#holdFresh(false)
      if (this.hasPops) this.#alarm.set(host.timeMs() + CHANGEOVER_POLL_MS)
      return
    }
    reading.registry.advance(host.timeMs())
    await this.#operate(reading, owed)
    const isWanted = this.hasPops
    const fresh = [...this.#fresh.keys()]
    const isFull = isWanted && (await this.#serve(reading, fresh, owed))
    const change = await reading.takeChange(isWanted)
    if (change !== null && this.#stopped !== null) throw this.#stopped.error
    if (change !== null && !(await host.commit(change))) {
      this.#reading = null
      this.#operations = [...owed.operations, ...this.#operations]
      for (const [want] of owed.pops) want.respond(null)
      this.#isAsked = true
      return
    }
    for (const { resolve, changed } of owed.operations) resolve(changed)
    for (const [want, delivery] of owed.pops.splice(0)) want.respond(delivery)
    if (reading.serial === 0) this.#reading = null
    const { registry } = reading
    const hasMore = isFull || reading.readMs <= registry.nowMs
    this.#holdFresh(hasMore, fresh)
    if (this.#operations.length > 0 || (this.hasPops && hasMore)) this.#isAsked = true
    const graceMs = registry.ready.size > 0 ? registry.nowMs + GRACE_MS : Number.POSITIVE_INFINITY
    const popsMs = Math.min(graceMs, registry.nextDueMs, reading.readMs)
    this.#alarm.set(Math.min(reading.offsetsDueMs, this.hasPops ? popsMs : Infinity))
    if (change !== null) host.changed()
  }

  async #open(): Promise<Reading | null> {
    if (this.#reading !== null && !this.#isStale(this.#reading)) return this.#reading
    this.#reading = null
    for (const waiting of this.#wants.values()) waiting.worker = null
    this.#reading = await Reading.open(this.#host, this.#allWants()[0]?.fromMax ?? false)
    return this.#reading
  }

  #isStale({ serial }: Reading): boolean {
    const { topic, group } = this.#host
    return (this.#host.tables().keyed.find(topic, group)?.serial ?? 0) !== serial
  }

  async #operate(reading: Reading, owed: Owed): Promise<void> {
    const { round } = this.#host.limits
    const pending = this.#operations.splice(0, round)
    for (const [i, each] of pending.entries()) {
      if (reading.registry.changes >= round) {
        this.#operations = [...pending.slice(i), ...this.#operations]
        return
      }
      try {
        owed.operations.push({ ...each, changed: await each.operation(reading, this.#host) })
      } catch (error) {
        each.reject(error)
      }
    }
  }

  /** Serves the waiting pops. Resolves to whether the round ended before all were served. */
  async #serve(reading: Reading, fresh: readonly Want[], owed: Owed): Promise<boolean> {
    const host = this.#host
    const { registry } = reading
    const group = host.tables().groups.get(host.group)
    if (group === undefined) return false
    const serving = new Serving(host, registry, policyOf(group))
    for (const want of fresh)
      if (this.#fresh.get(want) === 0)
        await this.#fill(want, owed, () => serving.repeat(want, registry.ready.worker(want.worker)))
    await reading.read()
    const beforeMs = registry.nowMs - (fresh.every(({ mayWait }) => mayWait) ? GRACE_MS : 0)
    while (registry.ready.size > 0 && !serving.isFull) {
      const next = this.#neediest(reading)
      if (next === null) break
      const { want, worker } = next
      const share = Math.min(want.maxKeys, Math.ceil(registry.ready.size / this.#wants.size))
      if (want.isGone()) this.cancel(want)
      else if (!(await this.#fill(want, owed, () => serving.fill(want, worker, share, beforeMs))))
        break
    }
    await serving.end()
    return serving.isFull || serving.hasFreed
  }

  /** Returns the oldest pop of the worker with the lowest rank. Ties are served round robin. */
  #neediest({ registry }: Reading): { want: Want; worker: Worker } | null {
    let best: { want: Want; worker: Worker } | null = null
    for (const [id, waiting] of this.#wants) {
      if (waiting.worker === null) {
        waiting.worker = registry.ready.worker(id)
        waiting.worker.pops = waiting.wants.size
      }
      const { worker, wants } = waiting
      if (best !== null && worker.rank >= best.worker.rank) continue
      // A retried pop must first receive the messages of its earlier attempt.
      for (const want of wants)
        if (this.#fresh.get(want) !== 0) {
          best = { want, worker }
          break
        }
    }
    return best
  }

  /** Resolves to false if the pop received nothing and still waits. */
  async #fill(
    want: Want,
    owed: Owed,
    choose: () => Promise<KeyedDelivery | null>
  ): Promise<boolean> {
    if (this.#fresh.get(want) === 0) this.#fresh.set(want, 1)
    const filling = { want, isCancelled: false }
    this.#filling = filling
    const delivery = await choose().finally(() => {
      this.#filling = null
    })
    if (delivery === null && !filling.isCancelled) return false
    this.#remove(want)
    if (delivery === null) want.respond(null)
    else owed.pops.push([want, delivery])
    return true
  }

  /**
   * Holds or completes pops that received nothing. `hasMore` is whether the next round may find
   * messages.
   */
  #holdFresh(hasMore: boolean, wants: readonly Want[] = [...this.#fresh.keys()]): void {
    for (const want of wants) {
      const rounds = this.#fresh.get(want)
      if (rounds === undefined) continue
      if (!want.mayWait && hasMore && rounds < ROUNDS_MAX) this.#fresh.set(want, rounds + 1)
      else if (want.mayWait && want.hold()) this.#fresh.delete(want)
      else this.cancel(want)
    }
  }

  #allWants(): Want[] {
    return [...this.#wants.values()].flatMap(({ wants }) => [...wants])
  }

  #remove(want: Want): boolean {
    const waiting = this.#wants.get(want.worker)
    if (waiting?.wants.delete(want) !== true) return false
    this.#fresh.delete(want)
    if (waiting.worker !== null) waiting.worker.pops = waiting.wants.size
    this.#wants.delete(want.worker)
    if (waiting.wants.size > 0) this.#wants.set(want.worker, waiting)
    return true
  }
}
