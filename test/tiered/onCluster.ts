/** Runs a test against the stores of a simulated group with a bucket. */
import type { Test } from 'tap'
import { findings } from '../../src/broker/admin/conditions/index.ts'
import type { Broker } from '../../src/broker/index.ts'
import { newTopic } from '../../src/broker/metadata/topics/index.ts'
import type { WritableStore } from '../../src/store/index.ts'
import { QueueDamagedError } from '../../src/store/queues/queueFiles.ts'
import { Uploader } from '../../src/tiered/uploader.ts'
import type { SimBucket } from '../programs/sim/bucket.ts'
import type { SimGroup } from '../programs/sim/group.ts'
import type { Machine } from '../programs/sim/machine.ts'
import type { Plan, TieredPlan } from '../programs/sim/plan.ts'
import { runScript } from '../programs/sim/scripted.ts'
import { message, messagesOf, pull, send } from '../store/helpers.ts'

export const SEGMENT_BYTES = 65_536
const BODY_BYTES = 4_000
/** Messages that fill a segment. */
export const A_SEGMENT = 16
const TIMEOUT_MS = 120_000

export class Fixture {
  readonly cluster: SimGroup
  readonly bucket: SimBucket
  readonly #sent = new Map<string, number>()

  constructor(cluster: SimGroup) {
    this.cluster = cluster
    this.bucket = cluster.bucket!
  }

  get leader(): Broker {
    return this.cluster.running.get(this.cluster.leader()!)!
  }

  get store(): WritableStore {
    return this.leader.store
  }

  get follower(): Machine {
    return this.cluster.brokers.find(machine => machine !== this.cluster.leader())!
  }

  storeOf(machine: Machine): WritableStore {
    return this.cluster.running.get(machine)!.store
  }

  async until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
    const { scheduler } = this.cluster
    const endMs = scheduler.nowMs + TIMEOUT_MS
    while (!(await holds())) {
      if (scheduler.nowMs > endMs) throw new Error(`in vain: ${what}`)
      await scheduler.delay(100)
    }
  }

  /** Sends to queue 0. Bodies and keys are `<name><number>`, counted for each name. */
  async send(topic: string, count: number, name = topic): Promise<void> {
    for (let left = count; left > 0; left -= 4) {
      const sends = Array.from({ length: Math.min(4, left) }, () => {
        const number = this.#sent.get(name) ?? 0
        this.#sent.set(name, number + 1)
        const body = `${name}${number}`
        return send(this.store, message(topic, 0, body.padEnd(BODY_BYTES), { KEYS: `${body} all` }))
      })
      await Promise.all(sends)
    }
  }

  async recreate(topic: string): Promise<void> {
    await this.store.execute({ type: 'deleteTopic', topic })
    await this.leader.topics.ensure(newTopic(topic, 1))
  }

  /** Resolves when all sealed segments have left the disks of all running members. */
  async offload(): Promise<void> {
    await this.until('sealed segments leave the disks', async () => {
      await this.store.cleanExpired()
      const { logEndPosition } = this.store.runtime()
      const start = logEndPosition - (logEndPosition % SEGMENT_BYTES)
      const stores = [...this.cluster.running.values()].map(({ store }) => store)
      return stores.every(store => store.runtime().logStartPosition >= start)
    })
  }

  /** Stops a follower while the log advances, so that it catches up from a snapshot. */
  async replace(meanwhile: () => Promise<void>): Promise<Machine> {
    const machine = this.follower
    this.cluster.kill(machine)
    await meanwhile()
    this.cluster.start(machine)
    const { logStartPosition, appliedIndex } = this.store.runtime()
    await this.until('the snapshot is installed', () => {
      const now = this.cluster.running.get(machine)?.store.runtime()
      return (
        now !== undefined &&
        now.logStartPosition >= logStartPosition &&
        now.appliedIndex >= appliedIndex
      )
    })
    return machine
  }

  async indexed(machine: Machine): Promise<WritableStore> {
    await this.until(
      'the history is indexed',
      () => this.cluster.running.get(machine)?.store.tiered.unindexedBytes === 0
    )
    return this.storeOf(machine)
  }

  async conditions(broker = this.leader): Promise<Record<string, string>> {
    const found = await findings(broker)
    return Object.fromEntries(found.map(({ condition, details }) => [condition.name, details]))
  }
}

/** Reads queue 0 from its start, as a client would. */
export async function readAll(store: WritableStore, topic: string): Promise<string[]> {
  const bodies: string[] = []
  let failures = 0
  for (let offset = store.queues.minOffset(topic, 0); offset < store.queues.maxOffset(topic, 0); ) {
    const result = await pull(store, { topic, offset, repairTimeoutMs: 60_000 }).catch(error => {
      // A pull waits for the repair of one block.
      if (error instanceof QueueDamagedError && ++failures < 100) return null
      throw error
    })
    if (result === null) continue
    bodies.push(...messagesOf(result).map(({ body }) => String(body).trim()))
    offset = result.nextBeginOffset
  }
  return bodies
}

export function byKey(
  store: WritableStore,
  topic: string,
  key: string
): ReturnType<WritableStore['lookups']['query']> {
  const range = { beginTimestamp: 0, endTimestamp: Number.MAX_SAFE_INTEGER }
  return store.lookups.query({ topic, key, maxMessages: 1000, includeTiered: true, ...range })
}

export function names(name: string, from: number, to: number): string[] {
  return Array.from({ length: to - from }, (_, i) => `${name}${from + i}`)
}

/**
 * Lets the test's groups upload in log order, as versions before 0.5.0 did. Returns a function that
 * ends this.
 */
export function uploadInLogOrder(t: Test): () => void {
  return t.capture(Uploader.prototype, 'isSorted', () => false).restore
}

/** The simulation's checks run too. */
export async function onCluster(
  t: Test,
  history: Partial<TieredPlan>,
  play: (fixture: Fixture) => Promise<void>,
  raftTimings: Plan['raftTimings'] = null
): Promise<void> {
  const plan = {
    segmentBytes: SEGMENT_BYTES,
    raftTimings,
    history: { reservedMs: null, pointMs: 3_600_000, ...history }
  }
  await runScript(t, plan, async group => {
    const fixture = new Fixture(group)
    await fixture.until(
      'the history begins',
      () => group.running.size === 3 && group.leader() !== null && fixture.store.tables.tiered.isOn
    )
    await play(fixture)
  })
}
