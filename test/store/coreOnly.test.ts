// tier: fast
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { createRealPlatform } from '../../src/platform/index.ts'
import { SystemTopic } from '../../src/protocol/index.ts'
import { dumpState, loadState } from '../../src/store/checkpoint/stateDump.ts'
import {
  type Command,
  type MessageInput,
  MissingFeatureError,
  type TopicSettings,
  type WritableStore
} from '../../src/store/index.ts'
import type { Tables } from '../../src/store/tables/tables.ts'
import {
  bodies,
  MemoryState,
  message,
  openFake,
  openLeader,
  openReal,
  pull,
  raftOptions,
  send,
  Waiter
} from './helpers.ts'

const coreOnly = true
const offset = { group: 'G', topic: 'T', queueId: 0, offset: 2 }

function putTopic(attributes: Record<string, string> = {}): Command {
  const topic = { topicName: 'T', readQueueNums: 1, writeQueueNums: 1, perm: 6, attributes }
  return { type: 'putTopic', topic: topic as TopicSettings }
}

function dispatched(): MessageInput {
  const input = message('T', 0, 'm', { INNER_MULTI_DISPATCH: '%LMQ%a' })
  return { ...input, lmqNamesAt: Buffer.from(input.properties).indexOf('%LMQ%a') }
}

async function usePlainly(store: WritableStore): Promise<void> {
  await store.execute({ type: 'beginLight' })
  await store.execute(putTopic())
  for (const body of ['a', 'b', 'c']) await send(store, message('T', 0, body, { KEYS: body }))
  await store.execute({ type: 'commitOffsets', offsets: [offset] })
}

function filesOf(directory: string): string[] {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter(entry => entry.isFile())
    .map(({ parentPath, name }) => `${name} ${readFileSync(join(parentPath, name), 'base64')}`)
}

/** Returns a state database with a snapshot of another. */
async function snapshotOf(from: MemoryState, statePath: string): Promise<MemoryState> {
  const { disk, host } = createRealPlatform()
  const state = new MemoryState()
  const { index } = await dumpState(disk, from, statePath)
  const install = { snapshotId: 's', index, firstIndex: 1, firstPosition: 0, statePath }
  await loadState(disk, state, install, await host.bootId())
  return state
}

t.test('a store without features appends, trims, recovers and serves', async t => {
  const directory = t.testdir()
  const raft = { ...raftOptions(0), segmentBytes: 64 * 1024 }
  const options = { coreOnly, raft, fileReservedMs: -3_600_000, cleanFileForcibly: true }
  let store = await openReal(directory, options)
  await usePlainly(store)
  t.strictSame(bodies(await pull(store, {})), ['a', 'b', 'c'])
  const query = { topic: 'T', key: 'b', maxMessages: 2, beginTimestamp: 0, endTimestamp: 1e15 }
  t.equal((await store.lookups.query({ ...query, includeTiered: true })).messages.length, 1)
  t.equal(await store.lookups.offsetByTime('T', 0, 1e15), 3)
  t.match(store.lossesOfTopic('T'), [{ messages: 1 }])
  t.equal(store.append(dispatched(), new Waiter()), 'illegal')
  for (let i = 0; i < 20; i++) await send(store, message('T', 0, 'x'.repeat(10_000)))
  t.equal(await store.cleanExpired(), true)
  while (store.queues.minOffset('T', 0) === 0) await new Promise(resolve => setTimeout(resolve, 5))
  await store.stop()
  for (const isCoreOnly of [true, false, true]) {
    store = await openReal(directory, { raft, coreOnly: isCoreOnly })
    t.equal(store.tables.consumerOffset('G', 'T', 0), 2)
    t.equal(bodies(await pull(store, { offset: 22 })).length, 1)
    await store.stop()
  }
})

t.test('it derives the same records as a full store, and starts from its snapshot', async t => {
  const directory = t.testdir()
  const leader = await openLeader(join(directory, 'leader'))
  await usePlainly(leader.store)
  t.equal((leader.store.tables as Tables).used.size, 0, 'plain messages use no feature')
  await leader.store.stop()
  const core = await openFake(join(directory, 'core'), { coreOnly, log: leader.log })
  core.node.apply()
  await core.store.stop()
  t.strictSame(core.state.pairs, leader.state.pairs)

  const state = await snapshotOf(leader.state, join(directory, 'snapshot'))
  const copy = await openFake(join(directory, 'copy'), { coreOnly, state, log: core.log })
  copy.node.apply()
  t.strictSame(bodies(await pull(copy.store, {})), ['a', 'b', 'c'])
  t.equal(copy.store.tables.consumerOffset('G', 'T', 0), 2)
  await copy.store.stop()
})

const begin = { kind: 'begin', folder: 'f', after: null, logId: 'l', segmentBytes: 1 } as const
const take = { ...offset, expectedOffset: 2, startOffset: 2, offsets: [2], popTime: 1 }
const USES: [feature: string, use: (store: WritableStore) => Promise<unknown>][] = [
  ['timer messages', s => send(s, message(SystemTopic.TIMER, 0, '', { TIMER_DELIVER_MS: '9' }))],
  ['transactions', s => send(s, message(SystemTopic.TRANS_HALF, 0, '', { PGROUP: 'P' }))],
  ['delay levels', s => send(s, message(SystemTopic.SCHEDULE, 0, ''))],
  ['light message queues', s => send(s, dispatched())],
  ['compacted topics', s => s.execute(putTopic({ 'cleanup.policy': 'COMPACTION' }))],
  ['a time to live', s => s.execute(putTopic({ 'reserve.time': '1' }))],
  ['tiered storage', s => s.execute({ type: 'tiered', change: begin })],
  [
    'POP',
    async store => {
      await store.execute({ type: 'putGroup', group: { groupName: 'G' } } as Command)
      const batch = { ...take, invisibleMs: 1, attemptId: '' }
      await store.execute({ type: 'popOrderTake', take: batch })
    }
  ]
]

for (const [feature, use] of USES)
  t.test(`it refuses a checkpoint, a snapshot and a log that use ${feature}`, async t => {
    const root = t.testdir()
    const directory = join(root, 'leader')
    const { store, log, state } = await openLeader(directory)
    await usePlainly(store)
    await use(store)
    await store.stop()
    const error = new MissingFeatureError(feature)

    const before = [filesOf(directory), state.writes]
    await t.rejects(openFake(directory, { coreOnly, log, state }), error)
    t.strictSame([filesOf(directory), state.writes], before)

    const copied = await snapshotOf(state, join(root, 'snapshot'))
    await t.rejects(openFake(join(root, 'copy'), { coreOnly, log, state: copied }), error)

    const replica = log.fork()
    replica.commitIndex = 0
    const follower = await openFake(join(root, 'follower'), { coreOnly, log: replica })
    replica.learn(log)
    t.throws(() => follower.node.apply(), error)
    await follower.store.stop()
    const full = await openFake(join(root, 'follower'), { log, state: follower.state })
    full.node.apply()
    t.equal(full.store.queues.maxOffset('T', 0), store.queues.maxOffset('T', 0), 'none is lost')
    await full.store.stop()
  })
