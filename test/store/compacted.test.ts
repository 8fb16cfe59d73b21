// tier: fast
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { lastCopies } from '../../src/broker/features/sending/compaction/lastValues.ts'
import { SystemTopic } from '../../src/protocol/index.ts'
import type { MessageInput, TopicSettings, WritableStore } from '../../src/store/index.ts'
import { sized } from '../helpers/needs.ts'
import { SeededRandom } from '../helpers/seededRandom.ts'
import {
  bodies,
  HOST,
  message,
  messagesOf,
  type Opened,
  openFake,
  openLeader,
  pull,
  send
} from './helpers.ts'

/** `COMPACTED_SEEDS=500` runs more. */
const SEEDS = Number(process.env['COMPACTED_SEEDS'] ?? sized(1, 3))
const STEPS = 150
const QUEUES = 2
const OPTIONS = { fileReservedMs: -1, consumeQueueFileBytes: 2_000 }
const T: TopicSettings = {
  topicName: 'T',
  readQueueNums: QUEUES,
  writeQueueNums: QUEUES,
  perm: 6,
  topicFilterType: 'SINGLE_TAG',
  topicSysFlag: 0,
  order: false,
  attributes: { 'cleanup.policy': 'COMPACTION' }
}

function put(store: WritableStore, key: string, value: string, queueId = 0): Promise<unknown> {
  return send(store, message('T', queueId, value, { KEYS: key }))
}

/** Returns the copies that a leader would append to free the whole log. */
async function copiesOf(store: WritableStore): Promise<MessageInput[]> {
  await store.checkpoint()
  const copies: MessageInput[] = []
  const before = store.runtime().logEndPosition
  const broker = { store, storeHost: HOST, quotas: { storage: null } as never }
  const space = { forAny: Infinity, forOwed: Infinity }
  for await (const copy of lastCopies(broker, store, 'T', before, space)) copies.push(copy)
  return copies
}

/** Deletes the segments that the retention lets go. */
async function trim({ store, log }: Opened): Promise<void> {
  while (await store.cleanExpired())
    while (log.startPosition < store.tables.trim.position) await sleep(1)
}

/** Relocates all latest messages into their own segment, and deletes everything before it. */
async function nextTick(
  opened: Opened,
  meanwhile = async (): Promise<unknown> => 0
): Promise<void> {
  const { store, log } = opened
  const copies = await copiesOf(store)
  await meanwhile()
  for (let i = 0; i < log.segmentEntries; i++) await send(store, message('Filler', 0, 'x'))
  for (const copy of copies) await send(store, copy)
  await store.checkpoint()
  await trim(opened)
}

async function opened(t: Test): Promise<Opened> {
  let leader: Opened | null = null
  t.teardown(() => leader?.store.stop())
  leader = await openLeader(t.testdir(), OPTIONS)
  await leader.store.execute({ type: 'putTopic', topic: T })
  return leader
}

function recordsOf({ state }: Opened): [string, string][] {
  return [...state.pairs]
    .filter(([key]) => /^(63|6b)/.test(key))
    .map(([key, value]): [string, string] => [key, value.toString('hex')])
    .sort(([a], [b]) => (a < b ? -1 : 1))
}

/** A consumer that keeps a table of the keys. */
class Cache {
  readonly values = new Map<string, string>()
  readonly offsets = Array.from({ length: QUEUES }, () => 0)

  /** Returns false at the end of the queue. */
  async read(store: WritableStore, queueId: number, maxMessages: number): Promise<boolean> {
    const offset = this.offsets[queueId]!
    const result = await pull(store, { queueId, offset, maxMessages })
    if (/TOO_SMALL|BADLY/.test(result.status)) throw new Error(`${offset} is ${result.status}`)
    let next = offset
    for (const { queueOffset, properties, body } of messagesOf(result)) {
      if (queueOffset < next) throw new Error(`${queueOffset} came again`)
      next = queueOffset + 1
      const name = `${queueId}/${properties.get('KEYS')}`
      if (body.length === 0) this.values.delete(name)
      else this.values.set(name, body.toString())
    }
    if (result.nextBeginOffset < next) throw new Error(`sent back to ${result.nextBeginOffset}`)
    this.offsets[queueId] = result.nextBeginOffset
    return result.nextBeginOffset > offset
  }

  async readAll(store: WritableStore): Promise<Map<string, string>> {
    for (let queueId = 0; queueId < QUEUES; queueId++) while (await this.read(store, queueId, 5));
    return this.values
  }

  commit(store: WritableStore): Promise<unknown> {
    const offsets = this.offsets.map((offset, queueId) => ({
      group: 'G',
      topic: 'T',
      queueId,
      offset
    }))
    return store.execute({ type: 'commitOffsets', offsets })
  }
}

async function run(t: Test, directory: string, seed: number): Promise<void> {
  const random = new SeededRandom(seed)
  let leader = await openLeader(join(directory, 'leader'), OPTIONS)
  const replica = await openFake(join(directory, 'replica'), { ...OPTIONS, log: leader.log.fork() })
  const model = new Map<string, string>()
  let slow = new Cache()
  let sent = 0
  const create = async (): Promise<void> => {
    await leader.store.execute({ type: 'deleteTopic', topic: 'T' })
    await leader.store.execute({ type: 'putTopic', topic: T })
    model.clear()
    slow = new Cache()
    await slow.commit(leader.store)
  }
  const write = async (): Promise<void> => {
    for (let left = random.below(6); left > 0; left--) {
      const queueId = random.below(QUEUES)
      const key = `k${random.below(12)}`.padStart(random.chance(0.2) ? 100 : 0, '-')
      const value = random.chance(0.25) ? '' : `v${sent++}`
      await put(leader.store, key, value, queueId)
      if (value === '') model.delete(`${queueId}/${key}`)
      else model.set(`${queueId}/${key}`, value)
    }
  }
  const follow = (): void => {
    replica.log.learn(leader.log)
    replica.node.apply()
  }
  const mustHold = (what: string, values: Map<string, string>): void => {
    const text = (map: Map<string, string>): string =>
      [...map]
        .map(String)
        .sort((a, b) => (a < b ? -1 : 1))
        .join(' ')
    if (text(values) !== text(model)) t.equal(text(values), text(model), `seed ${seed}: ${what}`)
  }
  /** As a kill: the changes since the last checkpoint are applied again. */
  const restart = async (): Promise<void> => {
    const { store, log, state } = leader
    state.failing = true
    await store.stop()
    state.failing = false
    leader = await openLeader(join(directory, 'leader'), { ...OPTIONS, log, state })
  }
  const steps: readonly (readonly [weight: number, step: () => unknown])[] = [
    [30, write],
    [4, () => leader.store.checkpoint()],
    [4, () => Promise.all([leader.store.checkpoint(), write()])],
    [4, () => trim(leader)],
    [5, () => nextTick(leader, write)],
    [2, () => nextTick(leader, () => nextTick(leader, write))],
    [0.5, () => nextTick(leader, () => create().then(write))],
    [3, restart],
    [8, follow],
    [2, () => replica.store.checkpoint()],
    [8, () => slow.read(leader.store, random.below(QUEUES), 1 + random.below(4))],
    [4, () => slow.commit(leader.store)],
    [2, async () => mustHold('a slow consumer', await slow.readAll(leader.store))],
    [4, async () => mustHold('a new consumer', await new Cache().readAll(leader.store))],
    [
      4,
      async () => {
        follow()
        mustHold('a follower', await new Cache().readAll(replica.store))
      }
    ]
  ]
  try {
    await create()
    for (let i = 0; i < STEPS; i++) {
      leader.log.inMemory = random.chance(0.5)
      let left = random.between(
        0,
        steps.reduce((sum, [weight]) => sum + weight, 0)
      )
      for (const [weight, step] of steps) {
        left -= weight
        if (left >= 0) continue
        await step()
        break
      }
    }
    mustHold('a slow consumer', await slow.readAll(leader.store))
    await slow.commit(leader.store)
    const end = leader.store.runtime().logEndPosition
    // The second one ends the tombstones.
    for (let i = 0; i < 2; i++) await nextTick(leader)
    mustHold('a new consumer', await new Cache().readAll(leader.store))
    follow()
    // Each one clears a deleted topic.
    for (let i = 0; i < 8; i++) for (const { store } of [leader, replica]) await store.checkpoint()
    t.strictSame(
      [leader.log.startPosition >= end, leader.store.tables.compacted.keysOf('T')],
      [true, model.size],
      `seed ${seed}: nothing but values is kept`
    )
    t.equal(recordsOf(leader).length, 1 + 3 * model.size)
    t.strictSame(recordsOf(replica), recordsOf(leader))
  } finally {
    await leader.store.stop()
    await replica.store.stop()
  }
}

t.test('consumers get the latest values, whatever happens between sends', async t => {
  t.setTimeout(300_000 + SEEDS * 10_000)
  const directory = t.testdir()
  for (let seed = 1; seed <= SEEDS; seed++) await run(t, join(directory, String(seed)), seed)
})

t.test('a copy that a newer message has overtaken does not count', async t => {
  const leader = await opened(t)
  const { store } = leader
  for (const key of ['a', 'b', 'c']) await put(store, key, `old ${key}`)
  await nextTick(leader, () => Promise.all([put(store, 'a', 'new a'), put(store, 'b', '')]))
  await nextTick(leader)
  t.strictSame(bodies(await pull(store, {})), ['old c', 'new a', ''])
})

t.test('a consumer that reads a deleted value just before the trim gets the tombstone', async t => {
  const leader = await opened(t)
  const { store } = leader
  await put(store, 'a', '1')
  await put(store, 'a', '')
  const cache = new Cache()
  await nextTick(leader, () => cache.read(store, 0, 1))
  t.equal(cache.values.size, 1)
  t.equal((await cache.readAll(store)).size, 0)
})

t.test('a pending value keeps its quota across a restart', async t => {
  const directory = t.testdir()
  const { store, log, state } = await openLeader(directory, OPTIONS)
  await store.execute({ type: 'putTopic', topic: T })
  await send(store, message(SystemTopic.SCHEDULE, 2, 'v', { KEYS: 'a', REAL_TOPIC: 'T' }))
  const bytes = store.tables.compacted.usage.of('T')
  await store.stop()
  const { store: again } = await openLeader(directory, { ...OPTIONS, log, state })
  const { compacted, waitingValues } = again.tables
  t.ok(bytes > 0)
  t.strictSame([compacted.usage.of('T'), waitingValues.counts.of('T')], [bytes, 1])
  await again.execute({ type: 'delayProgress', level: 2, offset: 2 ** 40 })
  t.equal(waitingValues.counts.total, 1, 'and through a leap of another level')
  await again.execute({ type: 'delayProgress', level: 3, offset: 2 })
  t.strictSame([compacted.usage.total, waitingValues.counts.total], [0, 0])
  await again.stop()
})

t.test('a value that no checkpoint has written keeps its segment', async t => {
  const leader = await opened(t)
  await put(leader.store, 'a', '1')
  for (let i = 0; i < 25; i++) await send(leader.store, message('Filler', 0, 'x'))
  t.equal(await leader.store.cleanExpired(), false)
})

t.test('a pull that a trim overtakes continues with the copies', async t => {
  const leader = await opened(t)
  const { store, log } = leader
  await put(store, 'a', '1')
  log.inMemory = false
  const read = log.read.bind(log)
  log.read = async (position, length) => {
    log.read = read
    await nextTick(leader)
    return await read(position, length)
  }
  t.strictSame(bodies(await pull(store, {})), ['1'])
})

t.test('a checkpoint that fails after its write counts each value once', async t => {
  const { store, state } = await opened(t)
  await put(store, 'a', '1')
  const write = state.write.bind(state)
  state.write = async (changes, options) => {
    state.write = write
    await write(changes, options)
    throw new Error('the sync failed')
  }
  await t.rejects(store.checkpoint())
  await store.checkpoint()
  t.equal(store.tables.compacted.keysOf('T'), 1)
})

t.test('a checkpoint writes the keys that changed, and no others', async t => {
  const { store, state } = await opened(t)
  await Promise.all(Array.from({ length: 1_200 }, (_, i) => put(store, `k${i % 600}`, 'v')))
  await store.checkpoint()
  t.equal(store.tables.compacted.keysOf('T'), 600)
  const write = state.write.bind(state)
  let records = 0
  state.write = (changes, options) => {
    const all = [...changes]
    records += all.length
    return write(all, options)
  }
  await put(store, 'k1', 'w')
  await store.checkpoint()
  t.ok(records < 10, `${records} records`)
})

t.test('new keys cost no reads, and stored ones are still found after a restart', async t => {
  const directory = t.testdir()
  const first = await openLeader(directory, OPTIONS)
  const { log, state } = first
  const getMany = state.getMany.bind(state)
  let reads = 0
  state.getMany = keys => {
    reads += keys.length
    return getMany(keys)
  }
  /** Writes 100 keys. Resolves to the number of records that were read. */
  const write = async (store: WritableStore, prefix: string): Promise<number> => {
    reads = 0
    await Promise.all(Array.from({ length: 100 }, (_, i) => put(store, `${prefix}${i}`, 'v')))
    await store.checkpoint()
    return reads
  }
  await first.store.execute({ type: 'putTopic', topic: T })
  t.strictSame([await write(first.store, 'a'), await write(first.store, 'c')], [0, 0])
  await first.store.stop()
  const { store } = await openLeader(directory, { ...OPTIONS, log, state })
  t.equal(await write(store, 'a'), 100, 'while only a few names are loaded')
  t.equal(await write(store, 'b'), 100)
  t.equal(await write(store, 'd'), 0, 'the misses have loaded the rest')
  t.equal(await write(store, 'c'), 100)
  t.equal(store.tables.compacted.keysOf('T'), 400)
  await store.stop()
})

t.test('no record of a key or a timer is empty: LevelDB’s binding would leak for it', async t => {
  const { store, state } = await opened(t)
  await put(store, 'a', '1')
  await send(store, message(SystemTopic.TIMER, 0, 'v', { TIMER_DELIVER_MS: '1' }))
  await store.checkpoint()
  t.equal(store.tables.timers.count, 1)
  t.strictSame(
    [...state.pairs].filter(([, value]) => value.length === 0),
    []
  )
})

t.test('a pop skips a wide gap before it takes messages', async t => {
  const leader = await opened(t)
  const { store } = leader
  for (const key of 'aaaabccccd') await put(store, key, key)
  await nextTick(leader)
  t.match(await pull(store, { maxSpan: 3 }), { status: 'OFFSET_TOO_SMALL', nextBeginOffset: 3 })
  const near = await pull(store, { offset: 3, maxSpan: 3 })
  t.strictSame([bodies(near), near.nextBeginOffset], [['a', 'b'], 8])
})

t.test('the replaced values that a reader passes are counted', async t => {
  const leader = await opened(t)
  const { store } = leader
  for (const key of ['a', 'b', 'a', 'a']) await put(store, key, 'value')
  await nextTick(leader)
  await new Cache().readAll(store)
  t.has(store.counters.withheld, { compacted: 2, filter: 0 })
})
