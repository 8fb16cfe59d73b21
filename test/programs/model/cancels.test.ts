// tier: thorough (a cluster for each case); needs: own-process
/** Jobs that are cancelled or replaced after they have moved, on simulated time. */
import t from 'tap'
import { check } from './command.ts'
import type { Environment } from './environment.ts'
import { expect, fail, hang, scripted, violationOf, workerOf } from './scripted.ts'

const HOUR_MS = 3_600_000

for (const way of ['has lost its worker', 'has a due retry', 'was resent'] as const)
  scripted(`a waiting job that ${way} can be cancelled`, async environment => {
    const { mq } = environment
    await environment.updateTopic('Jobs', 1)
    const [worker, machine] = await workerOf(environment)
    const options = { group: 'jobs', retries: way === 'was resent' ? 0 : 3, backoff: 2_000 }
    await worker.consume('Jobs', options, way === 'has lost its worker' ? hang : fail)
    const { messageId } = await mq.send('Jobs', 'job', { keys: 'k' })
    await environment.pause(500)
    machine.kill()
    for await (const letter of mq.deadLetters('Jobs', 'jobs')) await letter.resend()
    await environment.pause(6_000)
    const stateOf = async () => (await mq.state('Jobs', messageId))?.state
    const cancel = async () => (await mq.cancel('Jobs', { key: 'k' })).inTime
    expect([await stateOf(), await cancel(), await stateOf()], 'waiting,true,cancelled')
    expect((await mq.counts('Jobs', 'jobs')).waiting, '0')
    const ran: unknown[] = []
    await mq.consume('Jobs', options, job => ran.push(job))
    await environment.pause(2_000)
    expect([ran.length, await cancel()], '0,true')
  })

scripted('a retry that runs cannot be cancelled', async environment => {
  const { mq } = environment
  await environment.updateTopic('Jobs', 1)
  await mq.consume('Jobs', { group: 'jobs', backoff: 100 }, (_, { attempt }) =>
    attempt === 1 ? fail() : hang()
  )
  const { messageId } = await mq.send('Jobs', 'job')
  await environment.pause(1_000)
  expect(
    (await mq.cancel('Jobs', { messageId })).messages.map(each => each.outcome),
    'tooLate'
  )
})

scripted('a replaced value whose worker dies is cancelled, not completed', async environment => {
  const { mq } = environment
  await environment.updateTopic('Drafts', 1)
  const [worker, machine] = await workerOf(environment)
  await worker.consume('Drafts', { group: 'drafts', concurrency: 1 }, hang)
  const options = { deduplicationKey: 'k', debounceMs: 0 }
  const { messageId } = await mq.send('Drafts', 1, options)
  await environment.pause(500)
  await mq.send('Drafts', 2, options)
  machine.kill()
  await environment.pause(6_000)
  expect((await mq.state('Drafts', messageId))?.state, 'cancelled')
  expect((await mq.counts('Drafts', 'drafts')).waiting, '1')
})

for (const hasTwoGroups of [false, true])
  t.test(`no value before a cancelled one runs last, two groups: ${hasTwoGroups}`, async t => {
    const script = async (environment: Environment): Promise<void> => {
      const { mq } = environment
      await environment.updateTopic('Drafts', 2)
      const ran: unknown[] = []
      await mq.consume('Drafts', { group: 'drafts', orderly: true }, value =>
        value === 'backlog' ? environment.pause(5_000) : ran.push(value)
      )
      const options = { shardingKey: 'k2', deduplicationKey: 'k2' }
      await mq.send('Drafts', 'backlog', { shardingKey: 'k2' })
      const first = await mq.send('Drafts', 1, { ...options, debounceMs: 0 })
      const { messageId } = await mq.send('Drafts', 2, { ...options, debounceMs: 60_000 })
      await mq.cancel('Drafts', { messageId })
      await environment.updateTopic('Drafts', hasTwoGroups ? 3 : 4)
      // It refreshes the route.
      await mq.cancel('Drafts', { key: 'none' })
      const { queue } = await mq.send('Drafts', 'probe', { shardingKey: 'k2', delayMs: HOUR_MS })
      check(JSON.stringify(queue) !== JSON.stringify(first.queue), 'the key has not moved')
      await mq.consume('Drafts', { group: 'drafts', orderly: true }, value => ran.push(value))
      await mq.send('Drafts', 3, { ...options, debounceMs: 0 })
      await environment.pause(12_000)
      expect(ran, hasTwoGroups ? '3' : '1,3')
    }
    t.equal(await violationOf(script, { hasTwoGroups }), null)
  })
