// tier: thorough (a cluster for each case); needs: own-process
/** Every kind of consumer reads messages that retention has moved, on simulated time. */
import t from 'tap'
import type { Machine } from '../sim/machine.ts'
import { CLUSTER, SEGMENT_BYTES } from './cluster.ts'
import { check } from './command.ts'
import type { Environment } from './environment.ts'
import { deadLettersOf, expect, fail, hang, violationOf, workerOf } from './scripted.ts'

const DAY_MS = 86_400_000
const settings = {
  mappedFileSizeCommitLog: String(SEGMENT_BYTES),
  mappedFileSizeConsumeQueue: '2000',
  enablePropertyFilter: 'true',
  shutdownGraceSeconds: '1'
}

async function until({ cluster }: Environment, what: string, holds: () => unknown): Promise<void> {
  for (const endMs = cluster.nowMs + 200_000; !(await holds()); await cluster.scheduler.delay(200))
    check(cluster.nowMs < endMs, `in vain: ${what}`)
}

/** Resolves when everything that is stored so far has left the logs of all members. */
async function trimAll(environment: Environment): Promise<void> {
  const { cluster, mq } = environment
  const end = (await cluster.leader()).store.lookups.endPosition
  await until(environment, 'the logs are trimmed', async () => {
    await mq.send('Filler', 'f'.repeat(SEGMENT_BYTES / 2))
    await (await cluster.leader()).store.cleanExpired()
    return [...cluster.running().values()].every(({ store }) => store.raft.log.startPosition >= end)
  })
}

/** Wipes leaders until one leads that has built its queues and keys from a snapshot. */
async function rebuildLeader(environment: Environment): Promise<void> {
  const { cluster } = environment
  const wiped = new Set<Machine>()
  for (;;) {
    const leader = await cluster.leader()
    const [machine] = [...cluster.running()].find(([, broker]) => broker === leader)!
    if (wiped.has(machine)) return await environment.pause(5_000)
    wiped.add(machine)
    await cluster.restartLeader('recreate')
    await until(
      environment,
      'it is indexed',
      () => !cluster.running().get(machine)!.store.isIndexing
    )
  }
}

type Script = (environment: Environment, move: () => Promise<void>) => Promise<void>

/** Adds a test whose `move` trims the logs. With three members, it also rebuilds the leader. */
function withMoves(title: string, script: Script, members = 1): void {
  const run = async (environment: Environment): Promise<void> => {
    await environment.updateTopic('Filler', 1)
    await script(environment, async () => {
      await trimAll(environment)
      if (members > 1) await rebuildLeader(environment)
    })
  }
  t.test(title, async t => t.equal(await violationOf(run, { members, settings }), null))
}

function withSnapshots(title: string, script: Script): void {
  withMoves(`${title}, after a snapshot`, script, 3)
}

/** Creates the topic T, and makes its messages owed to a group that is away. */
async function prepare(environment: Environment, attributes: string, options: object) {
  const { mq } = environment
  await environment.updateTopic('T', 2, '-a', attributes)
  const binding = attributes.includes('LITE') ? ['--attributes', '+lite.bind.topic=T'] : []
  await environment.mqadmin('updateSubGroup', '-c', CLUSTER, '-g', 'G', ...binding)
  const all = { group: 'G', consumeFrom: 'first', ...options } as const
  const consumer = await mq.consume('T', all, () => {})
  await environment.pause(6_000)
  await consumer.close()
  return all
}

const KINDS: Record<string, readonly [attributes: string, consume: object, send: object]> = {
  workers: ['+message.type=NORMAL', {}, {}],
  'ordered consumers': ['+message.type=FIFO', { orderly: true }, { shardingKey: 'k' }],
  'consumers by key': ['+order.by=KEY', { orderly: true }, { shardingKey: 'k' }],
  'consumers of lite topics': ['+message.type=LITE', { liteTopics: ['k'] }, { liteTopic: 'k' }],
  'consumers of priorities': ['+message.type=PRIORITY', {}, { priority: 1 }]
}
const NUMBERS = Array.from({ length: 150 }, (_, n) => n)

for (const [kind, [attributes, consume, send]] of Object.entries(KINDS)) {
  withMoves(`${kind} get moved messages, also those in flight`, async (environment, move) => {
    const { mq } = environment
    const options = await prepare(environment, `${attributes},+reserve.time=1000`, consume)
    for (const n of NUMBERS) await mq.send('T', n, send)
    await move()
    const [worker, machine] = await workerOf(environment)
    let running = 0
    await worker.consume('T', options, () => {
      running += 1
      return hang()
    })
    await until(environment, 'a job runs', () => running > 0)
    await trimAll(environment)
    machine.kill()
    await trimAll(environment)
    const got = new Set<unknown>()
    let hasFailed = false
    await mq.consume('T', { ...options, backoff: 500 }, n => {
      if (n === 70 && !hasFailed) {
        hasFailed = true
        fail()
      }
      got.add(n)
    })
    await until(environment, 'all arrive', () => got.size === NUMBERS.length)
    if ('shardingKey' in send || 'liteTopic' in send) expect([...got], NUMBERS.join())
  })
}

withSnapshots('filters select among moved messages', async (environment, move) => {
  const { mq } = environment
  await environment.updateTopic('T', 1, '-a', '+reserve.time=1000')
  for (const n of NUMBERS) await mq.send('T', n, { tag: `t${n % 50}`, properties: { n: `${n}` } })
  await move()
  for (const [group, filter, expected] of [
    ['tags', { tags: 't7' }, '7,57,107'],
    ['sql', { sql: 'n > 146' }, '147,148,149']
  ] as const) {
    const got: number[] = []
    await mq.consume('T', { group, consumeFrom: 'first', ...filter }, n => got.push(Number(n)))
    await until(environment, group, () => got.length === 3)
    expect(
      got.sort((a, b) => a - b),
      expected
    )
  }
})

withMoves('a moved job has a state, and can be cancelled', async (environment, move) => {
  const { mq } = environment
  const options = await prepare(environment, '+message.type=NORMAL', {})
  const { messageId } = await mq.send('T', 'by key', { keys: 'k' })
  await mq.send('T', 'by window', { deduplicationKey: 'd', deduplicationWindowMs: DAY_MS })
  await mq.send('T', 'stays')
  await move()
  const stateOf = async () => (await mq.state('T', messageId))?.state
  expect([await stateOf(), (await mq.counts('T', 'G')).waiting], 'waiting,3')
  expect((await mq.cancel('T', { key: 'k' })).inTime, 'true')
  expect((await mq.cancel('T', { deduplicationKey: 'd' })).inTime, 'true')
  expect(await stateOf(), 'cancelled')
  await trimAll(environment)
  expect([await stateOf(), (await mq.counts('T', 'G')).waiting], 'cancelled,1')
  const ran: unknown[] = []
  await mq.consume('T', options, job => ran.push(job))
  await environment.pause(5_000)
  expect(ran, 'stays')
})

withSnapshots(
  'a deduplication window holds after its marker is moved',
  async (environment, move) => {
    const { mq } = environment
    await environment.updateTopic('T', 1)
    const send = () => mq.send('T', 'job', { deduplicationKey: 'd', deduplicationWindowMs: DAY_MS })
    const { messageId } = await send()
    await move()
    expect((await send()).messageId, messageId)
  }
)

withMoves('a moved dead letter is listed and resent', async (environment, move) => {
  const { mq } = environment
  const options = await prepare(environment, '+message.type=NORMAL', { retries: 0 })
  await mq.send('T', 'job')
  await trimAll(environment)
  const failing = await mq.consume('T', options, fail)
  await until(environment, 'it fails', async () => (await deadLettersOf(environment, 'G')).length)
  await failing.close()
  await move()
  expect((await deadLettersOf(environment, 'G')).length, '1')
  for await (const letter of mq.deadLetters('G')) await letter.resend()
  await trimAll(environment)
  const ran: unknown[] = []
  await mq.consume('T', options, job => ran.push(job))
  await until(environment, 'it runs', () => ran.length)
  expect([ran, await deadLettersOf(environment, 'G')], 'job,')
})

withMoves(
  'a time to live passes moved messages after a step of the clock',
  async (environment, move) => {
    const { mq, cluster } = environment
    const options = await prepare(environment, '+reserve.time=2', {})
    await mq.send('T', 'old')
    await move()
    cluster.jump(3_600_000)
    await environment.pause(5_000)
    await mq.send('T', 'young')
    await move()
    cluster.jump(3_660_000)
    await mq.send('Filler', 'advances the log time')
    await environment.pause(120_000)
    const ran: unknown[] = []
    await mq.consume('T', options, job => ran.push(job))
    await environment.pause(5_000)
    expect(ran, 'young')
  }
)

withSnapshots('a group is reset to a time among moved messages', async (environment, move) => {
  const { mq } = environment
  const options = await prepare(environment, '+message.type=NORMAL', {})
  await mq.send('T', 'before')
  await environment.pause(1_000)
  const timeMs = Math.floor(environment.nowMs)
  await environment.pause(1_000)
  await mq.send('T', 'after')
  await move()
  await environment.mqadmin('resetOffsetByTime', '-g', 'G', '-t', 'T', '-s', timeMs)
  const ran: unknown[] = []
  await mq.consume('T', options, job => ran.push(job))
  await environment.pause(5_000)
  expect(ran, 'after')
})

withMoves('a recreated topic has none of the moved messages before', async (environment, move) => {
  const { mq } = environment
  await prepare(environment, '+message.type=NORMAL', {})
  const { messageId } = await mq.send('T', 'deleted', { keys: 'k' })
  await trimAll(environment)
  await environment.mqadmin('deleteTopic', '-c', CLUSTER, '-t', 'T')
  const options = await prepare(environment, '+message.type=NORMAL', {})
  await mq.send('T', 'new', { keys: 'k' })
  await move()
  const { lookups } = (await environment.cluster.leader()).store
  expect((await lookups.query({ topic: 'T', key: 'k', maxMessages: 9 })).messages.length, '1')
  expect(await mq.state('T', messageId), 'null')
  const ran: unknown[] = []
  await mq.consume('T', options, job => ran.push(job))
  await environment.pause(5_000)
  expect(ran, 'new')
})
