// tier: thorough (waits for elections in real time)
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import t from 'tap'
import { createRealPlatform } from '../../src/platform/index.ts'
import { SystemTopic } from '../../src/protocol/index.ts'
import { dumpState, loadState } from '../../src/store/checkpoint/stateDump.ts'
import type { GroupSettings, TopicSettings } from '../../src/store/index.ts'
import { type Command, relocatedCopy, type WritableStore } from '../../src/store/index.ts'
import { thorough } from '../helpers/needs.ts'
import { Group, QUEUES, until } from './group.ts'
import {
  fingerprint,
  HOST,
  MemoryState,
  message,
  messagesOf,
  openFake,
  openLeader,
  send
} from './helpers.ts'

/** Returns the state that replicas must agree on, including the keys of every message. */
async function everything(store: WritableStore, sent: number): Promise<unknown> {
  const found: unknown[] = []
  for (let i = 0; i < sent; i++) {
    const { messages } = await store.lookups.query({
      topic: 'T',
      key: `k-m${i}`,
      maxMessages: 4,
      beginTimestamp: 0,
      endTimestamp: 1e15
    })
    found.push(messages.map(bytes => bytes.toString('latin1')))
  }
  const { logStartPosition, logEndPosition } = store.runtime()
  return { state: await fingerprint(store), found, logStartPosition, logEndPosition }
}

async function bodiesOf(store: WritableStore, queueId: number): Promise<string[]> {
  const all: string[] = []
  let offset = store.queues.minOffset('T', queueId)
  while (offset < store.queues.maxOffset('T', queueId)) {
    const result = await store.reader.pull({
      topic: 'T',
      queueId,
      offset,
      maxMessages: 32,
      tagHashes: null
    })
    const messages = messagesOf(result)
    for (const { body } of messages) all.push(body.toString().replaceAll('.', ''))
    offset += messages.length
    if (messages.length === 0) throw new Error(`nothing at ${offset} of ${queueId}`)
  }
  return all
}

const T = {
  topicName: 'T',
  readQueueNums: QUEUES,
  writeQueueNums: QUEUES,
  perm: 6,
  topicFilterType: 'SINGLE_TAG',
  topicSysFlag: 0,
  order: false,
  attributes: {}
} satisfies TopicSettings

/** Returns the change that opens key number `i`, and ends the one before. */
function replaceKey(i: number): Command {
  const keys = [
    [`k@${i - 1}`, null],
    [`k@${i}`, { next: i, waiting: 1 }]
  ] as const
  const names = { topic: 'keys', group: 'K', serial: i + 1 }
  return { type: 'keyedChange', change: { ...names, expected: [], cursor: 9, offsets: [], keys } }
}

t.test(
  'a member that was down over several trims catches up automatically, matches the others, and leads',
  async t => {
    const group = await Group.of(t)
    await group.leader()
    await group.execute(
      { type: 'putTopic', topic: T },
      { type: 'putValue', room: 'r', key: 'before', value: 'it left' },
      { type: 'putTopic', topic: { ...T, topicName: 'keys', attributes: { 'order.by': 'KEY' } } },
      { type: 'putGroup', group: { groupName: 'K' } as GroupSettings },
      replaceKey(0)
    )
    await group.send(60)
    for (const text of ['a', 'b', 'c'])
      await send((await group.leader()).store, message('old', 0, text))
    await group.level()
    const leader = await group.leader()
    const away = group.members.find(m => m !== leader)!
    await away.stop()
    for (let round = 0; round < 3; round++) {
      await group.send(200)
      const { store } = await group.leader()
      await send(store, message('gone', 0, `g${round}`))
      await group.execute(
        {
          type: 'commitOffsets',
          offsets: [{ group: 'G', topic: 'T', queueId: 0, offset: 40 * round }]
        },
        { type: 'putValue', room: 'r', key: `round ${round}`, value: 'x' },
        { type: 'delayProgress', level: 3, offset: round },
        replaceKey(round + 1)
      )
      await group.trim()
      await send(store, message('gone', 0, `after the trim of round ${round}`))
      await group.execute({ type: 'deleteTopic', topic: 'gone' })
      await group.execute({ type: 'putTopic', topic: { ...T, topicName: 'gone' } })
      await send(store, message('gone', 1, `the topic came back in round ${round}`))
    }
    await group.send(50)
    t.ok(leader.store.runtime().logStartPosition > 0, 'the beginning of the log is gone')
    await away.start()
    await group.level()
    t.ok(away.said('is installed'), 'a snapshot came')
    const { keyed } = away.store.tables
    t.strictSame(keyed.find('keys', 'K'), leader.store.tables.keyed.find('keys', 'K'))
    t.strictSame(
      [...keyed.find('keys', 'K')!.keys],
      [...leader.store.tables.keyed.find('keys', 'K')!.keys]
    )
    t.strictSame([...new Map(keyed.find('keys', 'K')!.keys).keys(), keyed.usage.total], ['k@3', 1])
    const expected = await everything(leader.store, group.sent)
    for (const member of group.members)
      t.strictSame(await everything(member.store, group.sent), expected, `${member.id} is equal`)

    await group.send(30)
    await group.level()
    t.ok(await leader.store.raft.transferLeadership(away.id), 'it takes over')
    await until('it takes writes', () => away.store.ready)
    await group.send(30)
    await group.level()
    for (let queueId = 0; queueId < QUEUES; queueId++) {
      const bodies = await bodiesOf(away.store, queueId)
      t.strictSame(bodies, await bodiesOf(leader.store, queueId), `queue ${queueId} is served`)
    }
    t.equal(away.store.tables.consumerOffset('G', 'T', 0), 80)
    const next = await send(away.store, message('old', 0, 'd'))
    t.equal(next.queueOffset, 3, 'a queue whose messages are all trimmed goes on')
    await group.level()
    await away.stop()
    await away.start()
    // It was the leader, and the first entry of the next term changes the state's time.
    await group.leader()
    await group.level()
    t.strictSame(
      await everything(away.store, group.sent),
      await everything(leader.store, group.sent),
      'a restart changes nothing'
    )
  }
)

t.test(
  'a member whose disk was wiped catches up automatically, matches the others, and leads',
  thorough(),
  async t => {
    const group = await Group.of(t)
    await group.leader()
    await group.execute({ type: 'putTopic', topic: T })
    for (let round = 0; round < 2; round++) {
      await group.send(150)
      await group.trim()
    }
    await group.level()
    const leader = await group.leader()
    const wiped = group.members.find(m => m !== leader)!
    await wiped.stop()
    await rm(wiped.directory, { recursive: true })
    await group.send(50)
    await group.trim()
    await wiped.start()
    await until('it votes again', () => wiped.store.raft.status().membership === 'voter')
    await group.level()
    t.ok(wiped.said('is installed'), 'a snapshot came')
    const expected = await everything(leader.store, group.sent)
    t.strictSame(await everything(wiped.store, group.sent), expected, 'it is equal')
    t.ok(await leader.store.raft.transferLeadership(wiped.id), 'it takes over')
    await until('it takes writes', () => wiped.store.ready)
    await group.send(30)
    await group.level()
    for (let queueId = 0; queueId < QUEUES; queueId++) {
      const bodies = await bodiesOf(wiped.store, queueId)
      t.strictSame(bodies, await bodiesOf(leader.store, queueId), `queue ${queueId} is served`)
    }
  }
)

t.test('queues and keys that are built again go on where a stop left them', async t => {
  const directory = t.testdir()
  const { disk, host } = createRealPlatform()
  const sizes = { consumeQueueFileBytes: 2000 }
  const whole = await openLeader(join(directory, 'whole'), sizes)
  for (let i = 0; i < 120; i++) {
    await send(whole.store, message('T', i % QUEUES, `m${i}`, { KEYS: `k${i}` }))
    if (i === 70) {
      await whole.store.execute({ type: 'deleteTopic', topic: 'T' })
      await whole.store.execute({ type: 'putTopic', topic: T })
    }
  }
  await send(whole.store, message('once', 0, 'x'))
  // A message and the deletion of its topic share an entry.
  await Promise.all([
    send(whole.store, message('gone', 0, 'x')),
    whole.store.execute({ type: 'deleteTopic', topic: 'gone' })
  ])
  await whole.store.stop()
  const statePath = join(directory, 'dump')
  const { index } = await dumpState(disk, whole.state, statePath)
  t.equal(index, whole.log.entries.length)

  const log = whole.log.fork()
  const first = log.entries[30]!
  log.startPosition = first.position
  const state = new MemoryState()
  const install = {
    snapshotId: 's',
    index,
    firstIndex: 31,
    firstPosition: 0,
    statePath
  }
  await loadState(disk, state, install, await host.bootId())
  let appliedEntries = 0
  for (const until of [31, 60, 61, 80, index]) {
    log.commitIndex = until
    const { store } = await openFake(join(directory, 'built'), { ...sizes, log, state })
    appliedEntries += store.counters.appliedEntries
    if (until === 31) {
      const early = await store.reader.pull({
        topic: 'T',
        queueId: 1,
        offset: 5,
        maxMessages: 1,
        tagHashes: null
      })
      t.equal(early.status, 'NO_MESSAGE_IN_QUEUE', 'not "gone": it is only not built yet')
    }
    await store.stop()
  }
  t.equal(appliedEntries, index - 30, 'no entry twice')

  const built = await openFake(join(directory, 'built'), { ...sizes, log, state })
  const again = await openFake(join(directory, 'whole'), {
    ...sizes,
    log: whole.log,
    state: whole.state
  })
  for (const topic of ['T', 'once', 'gone']) {
    t.strictSame(built.store.queues.queueIds(topic), again.store.queues.queueIds(topic))
    for (const queueId of again.store.queues.queueIds(topic)) {
      const max = again.store.queues.maxOffset(topic, queueId)
      t.equal(built.store.queues.maxOffset(topic, queueId), max)
      const min = built.store.queues.minOffset(topic, queueId)
      t.equal(min, again.store.queues.minOffset(topic, queueId))
      const units = await built.store.lookups.units(topic, queueId, min, 1000)
      t.equal(units.length, max - min)
      t.strictSame(units, await again.store.lookups.units(topic, queueId, min, 1000))
    }
  }
  for (let i = 71; i < 120; i++) {
    const query = {
      topic: 'T',
      key: `k${i}`,
      maxMessages: 2,
      beginTimestamp: 0,
      endTimestamp: 1e15
    }
    t.equal((await built.store.lookups.query(query)).messages.length, 1)
  }
  await built.store.stop()
  await again.store.stop()
})

t.test("a snapshot keeps the position of a message's copy", async t => {
  const directory = t.testdir()
  const { disk, host } = createRealPlatform()
  const statePath = join(directory, 'dump')
  const first = await openLeader(join(directory, 'leader'))
  const { log, state } = first
  const half = message('RMQ_SYS_TRANS_HALF_TOPIC', 0, 'half', { REAL_TOPIC: 'T', PGROUP: 'P' })
  const { physicalOffset } = await send(first.store, half)
  await first.store.stop()

  const { store } = await openLeader(join(directory, 'leader'), { log, state })
  const original = await store.lookups.messageAt(physicalOffset)
  await send(store, relocatedCopy(original!, null, HOST))
  await store.stop()
  const { index } = await dumpState(disk, state, statePath)
  const dump = await readFile(statePath)
  const install = { snapshotId: 's', index, firstIndex: 1, firstPosition: 0, statePath }
  const loaded = new MemoryState()
  await loadState(disk, loaded, install, await host.bootId())
  const halves = ({ pairs }: MemoryState): unknown[] =>
    [...pairs].filter(([key]) => key.startsWith(Buffer.from('H').toString('hex')))
  t.equal(halves(loaded).length, 1)
  t.strictSame(halves(loaded), halves(state))

  dump.writeUInt32BE(1_000, 4)
  await writeFile(statePath, dump)
  await t.rejects(loadState(disk, new MemoryState(), install, 'boot'), /written by a newer version/)
})

t.test('a dump has the CRC of its file, also with a record without a value', async t => {
  const directory = t.testdir()
  const { store, state } = await openLeader(join(directory, 'leader'))
  await send(store, message(SystemTopic.TIMER, 0, 'later', { TIMER_DELIVER_MS: '9000000000000' }))
  t.equal(store.tables.timers.count, 1)
  await store.stop()
  const statePath = join(directory, 'dump')
  const { crc } = await dumpState(createRealPlatform().disk, state, statePath)
  t.equal(crc, crc32(await readFile(statePath)))
})
