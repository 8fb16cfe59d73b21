// tier: thorough (a cluster for each case); needs: own-process
/** How leases end, and what that does to a group's offset, on simulated time. */
import { Inspection } from '../../../src/broker/admin/lag/index.ts'
import { Yielder } from '../../../src/broker/core/largeResponses.ts'
import { DeadLetter, RetryLater } from '../../../src/client/index.ts'
import { compareText } from '../../store/helpers.ts'
import { CLUSTER } from './cluster.ts'
import { check } from './command.ts'
import type { Environment } from './environment.ts'
import { trim } from './operating.ts'
import { deadLettersOf, expect, fail, hang, scripted, workerOf } from './scripted.ts'

const GROUP = ['-g', 'jobs', '-t', 'Jobs']

/** Sends jobs 0 to 4. A worker finishes job 0 and job 2, and hangs in job 1 and job 3. */
async function interrupted(environment: Environment) {
  await environment.updateTopic('Jobs', 1)
  const ids: string[] = []
  for (let job = 0; job < 5; job++) ids.push((await environment.mq.send('Jobs', job)).messageId)
  const [worker, machine] = await workerOf(environment)
  const options = { group: 'jobs', concurrency: 2, closeTimeoutMs: 0 }
  await worker.consume('Jobs', options, job => (Number(job) % 2 === 1 ? hang() : null))
  await environment.pause(500)
  return { worker, machine, ids }
}

/** Resolves to the `job#attempt` that a new worker of the group runs. */
async function ranBy(environment: Environment, group: string): Promise<string[]> {
  const ran: string[] = []
  const consumer = await environment.mq.consume('Jobs', { group }, (job, { attempt }) =>
    ran.push(`${job}#${attempt}`)
  )
  await environment.pause(3_000)
  await consumer.close()
  return ran
}

async function lagOf(environment: Environment): Promise<string | undefined> {
  return /Diff Total: (\d+)/.exec(await environment.mqadmin('consumerProgress', '-g', 'jobs'))?.[1]
}

async function copiesOf({ cluster }: Environment): Promise<number> {
  const { queues, tables } = (await cluster.leader()).store
  return queues.maxOffset('%RETRY%jobs', 0) + tables.timers.count
}

scripted('the lag of a group has its running and waiting jobs', async environment => {
  await interrupted(environment)
  expect(await lagOf(environment), '3')
})

scripted('the jobs that a closed worker has released are not in flight', async environment => {
  const { worker } = await interrupted(environment)
  const broker = await environment.cluster.leader()
  const measured = async (): Promise<number[]> => {
    const inspection = new Inspection(broker, new Yielder(broker.platform.clock))
    const { messages, inFlight } = await broker.lags.measure('Jobs', 'jobs', inspection)
    return [messages, inFlight]
  }
  expect(await measured(), '3,2')
  await worker.close()
  expect(await measured(), '3,0')
})

for (const [how, attempt] of [
  ['closes', 1],
  ['dies', 2]
] as const)
  scripted(`a cloned group gets the jobs of a worker that ${how}`, async environment => {
    const { worker, machine } = await interrupted(environment)
    if (how === 'closes') await worker.close()
    else machine.kill()
    await environment.pause(10_000)
    await environment.cluster.restartLeader('stop')
    await environment.mqadmin('cloneGroupOffset', '-s', 'jobs', '-d', 'new', '-t', 'Jobs')
    expect(await ranBy(environment, 'new'), '1#1,2#1,3#1,4#1')
    expect(await ranBy(environment, 'jobs'), `1#${attempt},3#${attempt},4#1`)
    expect([await lagOf(environment), await copiesOf(environment)], '0,0')
  })

scripted('a skip also skips the jobs that wait in their queue', async environment => {
  const { worker, ids } = await interrupted(environment)
  await worker.close()
  await environment.mqadmin('skipAccumulatedMessage', ...GROUP)
  expect(await lagOf(environment), '0')
  expect(await ranBy(environment, 'jobs'), '')
  const state = await environment.mq.state('Jobs', ids[1]!, { group: 'jobs' })
  check(state?.state !== 'completed', 'a skipped job counts as completed')
})

scripted('a rewind repeats a waiting job once', async environment => {
  await (await interrupted(environment)).worker.close()
  await environment.mqadmin('resetOffsetByTime', ...GROUP, '-s', 1)
  expect(await ranBy(environment, 'jobs'), '0#1,1#1,2#1,3#1,4#1')
})

scripted('a reset that may not move forwards changes nothing', async environment => {
  await (await interrupted(environment)).worker.close()
  await environment.mqadmin('resetOffsetByTime', ...GROUP, '-s', 'now', '-f', 'false')
  expect(await ranBy(environment, 'jobs'), '1#1,3#1,4#1')
})

scripted('a group that begins to pull gets its waiting jobs, each once', async environment => {
  await (await interrupted(environment)).worker.close()
  const ran: unknown[] = []
  await environment.mq.consume('Jobs', { group: 'jobs', orderly: true }, job => ran.push(job))
  await environment.pause(10_000)
  expect(ran.map(String).sort(compareText), '1,3,4')
})

for (const [backoff, copies] of [
  [3_000, 0],
  [8_000, 1]
] as const)
  scripted(`a backoff of ${backoff} ms takes ${copies} copies`, async environment => {
    const { mq, cluster } = environment
    await environment.updateTopic('Jobs', 1)
    const runs: [number, string | undefined][] = []
    await mq.consume('Jobs', { group: 'jobs', backoff }, (_, { attempt, message }) => {
      runs.push([environment.nowMs, message.properties.get('RETRY_REASON')])
      if (attempt === 1) fail()
    })
    const { messageId } = await mq.send('Jobs', 'job')
    await environment.pause(200)
    const stateOf = async () => {
      const found = await mq.state('Jobs', messageId, { group: 'jobs' })
      return [found?.state, found?.failures, found?.reason]
    }
    expect(await stateOf(), 'retrying,1,no bank')
    const { waiting, running, retrying } = await mq.counts('Jobs', 'jobs')
    expect([waiting, running, retrying], '0,0,1')
    const listed = await mq.retrying('Jobs', 'jobs')
    expect(
      listed.map(({ failures, reason }) => [failures, reason]),
      '1,no bank'
    )
    await cluster.restartLeader('stop')
    await environment.pause(20_000)
    expect([runs.length, runs[1]![1], await copiesOf(environment)], `2,no bank,${copies}`)
    check(runs[1]![0] - runs[0]![0] >= backoff, 'the retry did not wait')
    expect(await stateOf(), 'completed,1,')
  })

scripted('a job in a short backoff can be retried now, or cancelled', async environment => {
  const { mq } = environment
  await environment.updateTopic('Jobs', 1)
  const ran: string[] = []
  await mq.consume('Jobs', { group: 'jobs', backoff: 4_000 }, (job, { attempt }) => {
    ran.push(`${job}#${attempt}`)
    if (attempt === 1) fail()
  })
  const [now, never] = [await mq.send('Jobs', 'now'), await mq.send('Jobs', 'never')]
  await environment.pause(200)
  expect(await mq.deliverNow('Jobs', { messageId: now.messageId }), 'true')
  expect((await mq.cancel('Jobs', { messageId: never.messageId })).inTime, 'true')
  await environment.pause(500)
  expect(ran, 'now#1,never#1,now#2')
  await environment.pause(10_000)
  expect([ran.length, await lagOf(environment)], '3,0')
})

scripted('attempts count on across short and long backoffs', async environment => {
  const { mq } = environment
  await environment.updateTopic('Jobs', 1)
  const attempts: number[] = []
  await mq.consume('Jobs', { group: 'jobs', retries: 4 }, async (_, { attempt }) => {
    attempts.push(attempt)
    // The lease is renewed meanwhile.
    await environment.pause(11_000)
    throw new RetryLater({ afterMs: attempt === 3 ? 6_000 : 10, cause: `attempt ${attempt}` })
  })
  await mq.send('Jobs', 'job')
  await environment.pause(80_000)
  expect(attempts, '1,2,3,4,5')
  expect(await deadLettersOf(environment, 'jobs'), 'job: attempt 5')
})

for (const attribute of ['+message.type=NORMAL', '+order.by=KEY'])
  scripted(`a read-only broker is drained of failed jobs: ${attribute}`, async environment => {
    const { mq } = environment
    await environment.updateTopic('Jobs', 1, '-a', attribute)
    for (const job of ['dead', 'retried']) await mq.send('Jobs', job, { shardingKey: job })
    await environment.mqadmin(
      'updateBrokerConfig',
      '-c',
      CLUSTER,
      '-k',
      'brokerPermission',
      '-v',
      4
    )
    const ran: unknown[] = []
    await mq.consume('Jobs', { group: 'jobs', backoff: 8_000 }, (job, { attempt }) => {
      ran.push(job)
      if (job === 'dead') throw new DeadLetter('no retry can help')
      if (attempt === 1) fail()
    })
    await environment.pause(2_000)
    expect(await lagOf(environment), '1')
    await environment.pause(20_000)
    expect(
      [ran.map(String).sort(compareText), await copiesOf(environment)],
      'dead,retried,retried,0'
    )
    expect((await mq.counts('Jobs', 'jobs')).dead, '1')
  })

scripted('a job without space for its reason does not kill workers for ever', async environment => {
  await environment.updateTopic('Jobs', 1)
  await environment.mq.send('Jobs', 'job', { properties: { a: 'x'.repeat(32_000) } })
  const attempts: number[] = []
  for (let host = 33; host < 37; host++) {
    const [worker, machine] = await workerOf(environment, host)
    await worker.consume('Jobs', { group: 'jobs', retries: 1 }, (_, { attempt }) => {
      attempts.push(attempt)
      return hang()
    })
    await environment.pause(1_000)
    machine.kill()
    await environment.pause(6_000)
  }
  expect([attempts, (await deadLettersOf(environment, 'jobs')).length], '1,2,1')
})

// Found by seed 83067.
scripted('a job that a reset has repeated keeps its step through retention', async environment => {
  for (const topic of ['Jobs', 'Next']) await environment.updateTopic(topic, 1)
  const [worker] = await workerOf(environment)
  const duplicates: boolean[] = []
  let isHeld = false
  await worker.consume('Jobs', { group: 'jobs' }, async (_, { complete }) => {
    while (isHeld) await environment.pause(100)
    duplicates.push((await complete({ send: [{ topic: 'Next', value: 1 }] })).isDuplicate)
  })
  await environment.mq.send('Jobs', 1)
  await environment.pause(500)
  isHeld = true
  await environment.mqadmin('resetOffsetByTime', ...GROUP, '-s', 1)
  await environment.pause(1_500)
  await trim.run(environment, {})
  isHeld = false
  await environment.pause(500)
  expect(duplicates, 'false,true')
})
