// tier: default
import t, { type Test } from 'tap'
import type { Completion } from '../../../src/client/index.ts'
import { RequestCode, ResponseCode } from '../../../src/protocol/index.ts'
import { RemotingClient } from '../../../src/remoting/index.ts'
import { eventually, TestClient } from '../../broker/helpers.ts'
import { Collector } from '../cluster.ts'
import { newGate, startFixture } from './fixture.ts'

const JOBS = 20
const { mq, admin } = await startFixture(t)
const waitingIn = async (name: string): Promise<number> => (await mq.counts(name, 'nobody')).waiting

/** Records the requests for steps. With `losesBatches`, the response to a batch is lost. */
function watchRequests(t: Test, losesBatches = false): string[] {
  const names: string[] = []
  const { call } = RemotingClient.prototype
  t.teardown(() => Object.assign(RemotingClient.prototype, { call }))
  RemotingClient.prototype.call = function (address, command, timeout, receiver): void {
    const isBatch = command.code === RequestCode.COMPLETE_MESSAGES
    if (isBatch || command.code === RequestCode.COMPLETE_MESSAGE)
      names.push(isBatch ? 'batch' : 'single')
    const fail = (): void => receiver.failed(new Error('lost') as never)
    const losing = { responded: fail, failed: fail }
    call.call(this, address, command, timeout, isBatch && losesBatches ? losing : receiver)
  }
  return names
}

/**
 * Runs jobs 0 to 19, which all complete in one tick. Job `n` sends `n % 3` messages, to the topic
 * that `topicOf` returns. Resolves to their results, in the order of the jobs.
 */
async function completeTogether(
  name: string,
  topicOf = (_job: number): string => `${name}-next`
): Promise<(Completion | Error)[]> {
  for (const each of [name, `${name}-next`])
    await admin.createTopic('TestCluster', each, { queues: 2 })
  await mq.send(`${name}-next`, 'makes its route known')
  for (let job = 0; job < JOBS; job++) await mq.send(name, job)
  const [started, ended, gate] = [new Collector<number>(), new Collector<number>(), newGate()]
  const results: (Completion | Error)[] = []
  const options = { group: name, concurrency: JOBS, consumeFrom: 'first' } as const
  const worker = await mq.consume(name, options, async (value, { complete }) => {
    const job = value as number
    const send = Array.from({ length: job % 3 }, () => ({ topic: topicOf(job), value }))
    started.add(job)
    await gate.opened
    results[job] = await complete({ send }).catch((error: Error) => error)
    ended.add(job)
  })
  await started.reach(JOBS)
  gate.open()
  await ended.reach(JOBS)
  await worker.close()
  return results
}

const expected = Array.from({ length: JOBS }, (_, job) => ({ count: job % 3, isDuplicate: false }))
const SENT = expected.reduce((sum, { count }) => sum + count, 1)
const summaryOf = (result: Completion | Error) =>
  result instanceof Error
    ? 'rejected'
    : { count: result.messageIds.length, isDuplicate: result.isDuplicate }

t.test('steps of one tick share a request, and each stores its own messages', async t => {
  const requests = watchRequests(t)
  const results = await completeTogether('shared')
  t.strictSame(requests, ['batch'])
  t.strictSame(results.map(summaryOf), expected)
  const values = new Map<string, unknown>()
  await mq.consume(
    'shared-next',
    { group: 'reader', consumeFrom: 'first' },
    (value, { message }) => {
      values.set(message.messageId, value)
    }
  )
  await eventually(async () => values.size === SENT)
  t.strictSame(
    results.map(result => (result as Completion).messageIds.map(id => values.get(id))),
    expected.map(({ count }, job) => Array(count).fill(job))
  )
  t.match(await mq.counts('shared', 'shared'), { waiting: 0, running: 0 })
})

t.test('a batch whose response is lost stores nothing twice', async t => {
  const requests = watchRequests(t, true)
  t.strictSame((await completeTogether('lost')).map(summaryOf), expected)
  t.strictSame(requests, ['batch', ...Array(JOBS).fill('single')])
  t.equal(await waitingIn('lost-next'), SENT)
})

t.test('two sends of a message object in one batch have a step each', async t => {
  for (const each of ['copies', 'copies-next'])
    await admin.createTopic('TestCluster', each, { queues: 1 })
  await mq.send('copies-next', 'makes its route known')
  const [broker] = (await admin.route('copies')).brokers
  const producer = new TestClient(t, broker!.addresses.get(0)!)
  for (const id of ['SAME', 'SAME', 'OTHER'])
    await producer.send('copies', '1', { properties: `UNIQ_KEY\u0001${id}\u0002` })
  const [started, ended, gate] = [new Collector<0>(), new Collector<boolean>(), newGate()]
  const requests = watchRequests(t)
  await mq.consume('copies', { group: 'copies', consumeFrom: 'first' }, async (_, { complete }) => {
    started.add(0)
    await gate.opened
    ended.add((await complete({ send: [{ topic: 'copies-next', value: 1 }] })).isDuplicate)
  })
  await started.reach(3)
  gate.open()
  t.strictSame(await ended.reach(3), [false, false, false])
  t.strictSame(requests, ['batch', 'single'])
  t.equal(await waitingIn('copies-next'), 4)
})

t.test('a step that the broker rejects fails alone', async t => {
  await admin.createTopic('TestCluster', 'closed', { queues: 1 })
  await mq.send('closed', 'makes its route known')
  await admin.createTopic('TestCluster', 'closed', { queues: 1, perm: 4 })
  const results = await completeTogether('some', job => (job === 4 ? 'closed' : 'some-next'))
  t.strictSame(results.map(summaryOf), (expected as unknown[]).with(4, 'rejected'))
  t.equal(await waitingIn('some-next'), SENT - 1)
})

t.test('malformed steps are rejected', async t => {
  const [broker] = (await admin.route('shared')).brokers
  const client = new TestClient(t, broker!.addresses.get(0)!)
  const step = '0,id,attempt1,,0 0 0 0 0 b 0,'
  for (const steps of ['x', `${step}-1`, `${step}1`, Array(257).fill(`${step}0`).join(';')]) {
    const fields = { consumerGroup: 'shared', topic: 'shared', steps }
    const { code } = await client.invoke(RequestCode.COMPLETE_MESSAGES, fields)
    t.equal(code, ResponseCode.MESSAGE_ILLEGAL, steps.slice(0, 40))
  }
})
