// tier: thorough (a cluster for each case); needs: own-process
/** A job that fails, loses its worker or is aborted ends once, on simulated time. */
import { DeadLetter } from '../../../src/client/index.ts'
import { CLUSTER, SEGMENT_BYTES } from './cluster.ts'
import { check } from './command.ts'
import { deadLettersOf, expect, fail, hang, scripted, workerOf } from './scripted.ts'

const HOUR_MS = 3_600_000

scripted(
  'a lease that expires after its group has begun to pull is redelivered',
  async environment => {
    const { mq, cluster } = environment
    await environment.updateTopic('Jobs', 1)
    const [worker, machine] = await workerOf(environment)
    await worker.consume('Jobs', { group: 'jobs' }, hang)
    await mq.send('Jobs', 'job')
    await environment.pause(500)
    machine.powerLoss()
    // The new leader does not know that a worker holds the message.
    await cluster.restartLeader('kill')
    const ran: unknown[] = []
    await mq.consume('Jobs', { group: 'jobs', orderly: true }, (job, { attempt, message }) =>
      ran.push([job, attempt, message.topic])
    )
    await environment.pause(60_000)
    expect(ran, 'job,2,Jobs')
  }
)

scripted(
  'a retry is stored once if it follows a renewal, and the leader dies',
  async environment => {
    const { mq, cluster } = environment
    await environment.updateTopic('Jobs', 1)
    // They share a batch, which the renewal splits.
    for (const job of ['long', 'fails']) await mq.send('Jobs', job)
    const retried: unknown[] = []
    await mq.consume('Jobs', { group: 'jobs', backoff: 100 }, async (job, { attempt }) => {
      if (attempt > 1) return void retried.push(job)
      await environment.pause(job === 'long' ? 20_000 : 10_500)
      if (job === 'fails') fail()
    })
    await environment.pause(4_000)
    cluster.stallDisks(7_000)
    const { store } = await cluster.leader()
    const queue = { group: 'jobs', topic: 'Jobs', queueId: 0 }
    await new Promise<void>(resolve => {
      store.onApplied({}, () => store.tables.pops.returned(queue).size > 0 && resolve())
    })
    await cluster.restartLeader('kill')
    await environment.pause(45_000)
    expect(retried, 'fails')
  }
)

for (const [way, attribute] of [
  ['leased', '+message.type=NORMAL'],
  ['pulled', '+cleanup.policy=COMPACTION']
] as const)
  for (const obstacle of ['its retry topic is read-only', 'its properties are at their limit'])
    scripted(`a ${way} job becomes a dead letter although ${obstacle}`, async environment => {
      const { mq } = environment
      await environment.updateTopic('Jobs', 1, '-a', attribute)
      const startsMs: number[] = []
      await mq.consume('Jobs', { group: 'jobs', retries: 2, backoff: 3_000 }, () => {
        startsMs.push(environment.nowMs)
        fail()
      })
      const isLarge = obstacle.includes('properties')
      if (!isLarge) await environment.updateTopic('%RETRY%jobs', 1, '-p', '4')
      await mq.send('Jobs', 'job', {
        keys: 'k',
        properties: { a: 'x'.repeat(isLarge ? 32_650 : 1) }
      })
      await environment.pause(20_000)
      expect(startsMs.length, '3')
      check(startsMs[1]! - startsMs[0]! >= 3_000, 'the retry did not wait')
      expect(await deadLettersOf(environment, 'jobs'), `job: ${isLarge ? null : 'no bank'}`)
    })

scripted(
  'a job does not run beyond its retries while its dead letter is rejected',
  async environment => {
    const { mq } = environment
    await environment.updateTopic('Jobs', 1)
    const permit = (permission: number) =>
      environment.mqadmin(
        'updateBrokerConfig',
        '-c',
        CLUSTER,
        '-k',
        'brokerPermission',
        '-v',
        permission
      )
    let calls = 0
    await mq.consume('Jobs', { group: 'jobs', retries: 0 }, async () => {
      calls += 1
      await permit(4)
      throw new DeadLetter('no bank')
    })
    await mq.send('Jobs', 'job')
    await environment.pause(15_000)
    await permit(6)
    await environment.pause(10_000)
    expect(calls, '1')
    expect(await deadLettersOf(environment, 'jobs'), 'job: no bank')
  }
)

scripted(
  "a compacted topic's failed value outlives retention while its group is away",
  async environment => {
    const { mq, cluster } = environment
    await environment.updateTopic('Prices', 1, '-a', '+cleanup.policy=COMPACTION')
    await environment.updateTopic('Filler', 1)
    const first = await mq.consume('Prices', { group: 'prices', backoff: 2_000 }, fail)
    await mq.send('Prices', 'tea', { keys: 'tea' })
    await environment.pause(1_000)
    await first.close()
    await environment.pause(2_000)
    const { store } = await cluster.leader()
    const { endPosition } = store.lookups
    for (let n = 0; n < 4; n++) await mq.send('Filler', 'x'.repeat(SEGMENT_BYTES / 3))
    cluster.jump(48 * HOUR_MS)
    await environment.pause(6_000)
    while (store.runtime().logStartPosition < endPosition) {
      await environment.mqadmin('deleteExpiredCommitLog', '-c', CLUSTER)
      await environment.pause(1_000)
    }
    const ran: unknown[] = []
    await mq.consume('Prices', { group: 'prices' }, (value, { attempt }) =>
      ran.push([value, attempt])
    )
    await environment.pause(2_000)
    expect(ran, 'tea,2')
  }
)

for (const [way, attribute, options, runs] of [
  ['leased', '+message.type=NORMAL', {}, 0],
  ['by key', '+order.by=KEY', {}, 1],
  ['by queue', '+message.type=NORMAL', { orderly: true }, 1]
] as const)
  scripted(`an abort outlives its worker and its leader: ${way}`, async environment => {
    const { mq, cluster } = environment
    await environment.updateTopic('Jobs', 1, '-a', attribute)
    const [worker, machine] = await workerOf(environment)
    await worker.consume('Jobs', { group: 'jobs', ...options }, hang)
    const { messageId } = await mq.send('Jobs', 'job', { shardingKey: 'k' })
    await environment.pause(1_000)
    machine.powerLoss()
    const abort = mq.abort('Jobs', 'jobs', messageId, { reason: 'too late' })
    expect(await abort.catch(error => error.code), 'TIMEOUT')
    await environment.pause(3_000)
    await cluster.restartLeader('kill')
    cluster.jump(64_000)
    let calls = 0
    await mq.consume('Jobs', { group: 'jobs', ...options }, () => {
      calls += 1
      return hang()
    })
    await environment.pause(15_000)
    expect(await deadLettersOf(environment, 'jobs'), 'job: aborted: too late')
    expect(calls, String(runs))
    // The record has ended with the job.
    for await (const letter of mq.deadLetters('Jobs', 'jobs')) await letter.resend()
    await environment.pause(3_000)
    expect([calls, (await mq.counts('Jobs', 'jobs')).running], `${runs + 1},1`)
  })

scripted('a job whose worker has just died can be aborted', async environment => {
  const { mq } = environment
  await environment.updateTopic('Jobs', 1)
  const [worker, machine] = await workerOf(environment)
  await worker.consume('Jobs', { group: 'jobs' }, hang)
  const { messageId } = await mq.send('Jobs', 'job')
  await environment.pause(500)
  machine.kill()
  await mq.consume('Jobs', { group: 'jobs' }, () => {})
  expect(await mq.abort('Jobs', 'jobs', messageId).catch(error => error.code), 'TIMEOUT')
  await environment.pause(6_000)
  expect(await deadLettersOf(environment, 'jobs'), 'job: aborted')
})

scripted(
  'no job runs again because the disk has stalled for longer than its lease',
  async environment => {
    const { mq, cluster } = environment
    await environment.updateTopic('Jobs', 1)
    // They share a batch, which the renewal splits.
    for (const ms of [7_000, 20_000, 80_000]) await mq.send('Jobs', ms)
    const ran: unknown[] = []
    await mq.consume('Jobs', { group: 'jobs' }, ms => {
      ran.push(ms)
      return environment.pause(Number(ms))
    })
    await environment.pause(500)
    cluster.stallDisks(65_000)
    await environment.pause(100_000)
    expect(ran, '7000,20000,80000')
  }
)

scripted(
  'a group without retry queues does not drop the failed job of a worker',
  async environment => {
    await environment.updateTopic('Jobs', 1)
    await environment.mqadmin('updateSubGroup', '-c', CLUSTER, '-g', 'jobs', '-q', 0)
    await environment.mq.consume('Jobs', { group: 'jobs', retries: 1, backoff: 100 }, fail)
    await environment.mq.send('Jobs', 'job')
    await environment.pause(2_000)
    expect(await deadLettersOf(environment, 'jobs'), 'job: no bank')
  }
)
