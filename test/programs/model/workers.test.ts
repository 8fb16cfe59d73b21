// tier: thorough (a long run); needs: own-process
/** Workers that die or stall, and brokers that stall, on simulated time. */
import t from 'tap'
import { DeadLetter } from '../../../src/client/index.ts'
import { check } from './command.ts'
import type { Environment } from './environment.ts'
import { run, type Step } from './run.ts'
import { EMPTY, violationOf, workerOf } from './scripted.ts'

t.test('a job that kills its worker is given up, and those beside it end', async t => {
  const steps: Step[] = [
    ['troubledJobs', { topic: 'jobs-ordinary', troubles: ['crashes', 'none', 'none'] }],
    ['troubledJobs', { topic: 'jobs-priority', troubles: ['none', 'crashes'] }]
  ]
  t.equal((await run({ ...EMPTY, steps })).violation, null)
})

t.test('a long job keeps its lease, and one that hangs is retried', async t => {
  const steps: Step[] = [['troubledJobs', { topic: 'jobs-ordinary', troubles: ['long', 'hangs'] }]]
  t.equal((await run({ ...EMPTY, steps })).violation, null)
})

for (const orderly of [false, true])
  t.test(`waiting jobs are cancelled after their worker died, orderly: ${orderly}`, async t => {
    const script = async (environment: Environment): Promise<void> => {
      const { mq } = environment
      await environment.updateTopic('Mails', 1)
      const ids: string[] = []
      for (let n = 0; n < 4; n++) ids.push((await mq.send('Mails', n)).messageId)
      const options = { group: 'mailer', concurrency: 1, orderly }
      const [worker, machine] = await workerOf(environment)
      void worker.consume('Mails', options, () => new Promise(() => {}))
      await environment.pause(500)
      machine.kill()
      await environment.pause(100)
      for (const messageId of ids.slice(1)) {
        const outcome = (await mq.cancel('Mails', { messageId })).messages[0]!.outcome
        check(outcome === (orderly ? 'uncertain' : 'cancelled'), `the cancel is ${outcome}`)
      }
      const ran: unknown[] = []
      environment.cluster.jump(64_000)
      await mq.consume('Mails', options, job => void ran.push(job))
      await environment.pause(6_000)
      check(ran.join() === '0', `${ran} ran`)
    }
    t.equal(await violationOf(script), null)
  })

t.test('no request waits for a worker that does not respond', async t => {
  const script = async (environment: Environment): Promise<void> => {
    const { mq } = environment
    await environment.updateTopic('Jobs', 1)
    const { messageId } = await mq.send('Jobs', 'long')
    const [worker, machine] = await workerOf(environment)
    await worker.consume('Jobs', { group: 'jobs', concurrency: 1 }, () => new Promise(() => {}))
    await environment.pause(500)
    // Its connections stay open.
    machine.powerLoss()
    const startMs = environment.nowMs
    const unique = { deduplicationKey: 'shop', uniqueWhileWaiting: true }
    const sent = await Promise.all([1, 2, 3].map(n => mq.send('Jobs', n, unique)))
    check(sent.filter(each => each.isDuplicate).length === 2, 'one of the sends is stored')
    const { waiting, running } = await mq.counts('Jobs', 'jobs')
    check(waiting === 1 && running === 1, `${waiting} wait, and ${running} run`)
    check((await mq.state('Jobs', messageId))?.state === 'running', 'the job runs')
    check((await mq.cancel('Jobs', { deduplicationKey: 'shop' })).inTime, 'the other is cancelled')
    check(
      environment.nowMs - startMs < 1_000,
      `the requests took ${environment.nowMs - startMs} ms`
    )
  }
  t.equal(await violationOf(script), null)
})

for (const [way, attribute, options] of [
  ['leased', '+message.type=NORMAL', {}],
  ['by key', '+order.by=KEY', {}],
  ['by queue', '+message.type=NORMAL', { orderly: true }]
] as const)
  t.test(`one failure makes one dead letter while the disk stalls: ${way}`, async t => {
    const script = async (environment: Environment): Promise<void> => {
      const { mq, cluster } = environment
      await environment.updateTopic('Orders', 1, '-a', attribute)
      let calls = 0
      await mq.consume('Orders', { group: 'billing', ...options }, () => {
        if (++calls === 2) cluster.stallDisks(8_000)
        throw new DeadLetter('card refused')
      })
      // The first one creates the dead letter queue.
      for (const order of [1, 2]) {
        await mq.send('Orders', order, { shardingKey: 'k', delayMs: 10 })
        await environment.pause(order === 1 ? 1_500 : 15_000)
      }
      const { dead, running, waiting } = await mq.counts('Orders', 'billing')
      check(calls === 2 && dead === 2, `${calls} failures made ${dead} dead letters`)
      check(running + waiting === 0, 'the order is still open')
    }
    t.equal(await violationOf(script), null)
  })
