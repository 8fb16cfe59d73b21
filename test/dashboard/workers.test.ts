// tier: thorough (a cluster with workers)
import t from 'tap'
import { modeOf } from '../../src/dashboard/groups/modes.ts'
import { LanguageCode } from '../../src/protocol/index.ts'
import { eventually } from '../broker/helpers.ts'
import { PopClient } from '../broker/popClient.ts'
import { HOUR_MS, newGate, startFixture } from '../client/mq/fixture.ts'
import { openConsole } from './console.ts'

t.test('a worker with 5 waiting and 3 running jobs, and finished ones between them', async t => {
  const { cluster, admin, mq } = await startFixture(t)
  const gate = newGate()
  t.teardown(gate.open)
  const reach = (waiting: number, running: number) =>
    eventually(async () => {
      const counts = await mq.counts('Orders', 'billing')
      return counts.waiting === waiting && counts.running === running
    })
  await admin.createTopic('TestCluster', 'Orders', { queues: 1 })
  let started = 0
  await mq.consume('Orders', { group: 'billing', globalConcurrency: 3 }, async isSlow => {
    started += 1
    if (isSlow) await gate.opened
  })
  for (let n = 0; n < 10; n++) await mq.send('Orders', n !== 1 && n !== 2)
  await reach(5, 3)
  await eventually(async () => started === 5)
  await mq.send('Popped', 1)
  const [broker] = await admin.leaders('TestCluster')
  await new PopClient(t, broker!).popped('Popped', { group: 'G', invisibleMs: HOUR_MS })
  const console = await openConsole(t, cluster.address)

  await t.test('each unfinished message counts once in the lag', async t => {
    for (const [name, topic, lag, running] of [
      ['billing', 'Orders', 8, 3],
      ['G', 'Popped', 1, 1]
    ] as const) {
      for (const path of ['/groups', `/groups/${name}`])
        t.match(await console.text(path), `>${lag} <small>including ${running} in flight<`, path)
      t.match(await console.json(`/topics/${topic}`), { groups: [{ name, lag }] })
    }
  })

  await t.test('it is shown as a worker that shares the queues', async t => {
    t.match(await console.json('/groups?q=billing'), { rows: [{ mode: 'worker', isLeased: true }] })
    t.match(await console.text('/groups/billing'), /<dd>worker<.*"Queues"><div>shared</s)
    t.match(await console.json('/groups/G'), { mode: 'pop' })
    const worker = await admin.topics.consumerConnection(broker!, 'billing')
    const modeWith = (member: object, isPopping: boolean) =>
      modeOf(
        { ...worker, connectionSet: [{ ...worker.connectionSet[0]!, ...member }] },
        { isPopping, isLeased: false }
      )
    t.equal(modeWith({ userAgent: 'ledgermq-proxy/1' }, true), 'gRPC push')
    t.equal(modeWith({ language: LanguageCode.JAVA }, true), 'pop')
    t.equal(modeWith({}, false), 'push')
  })
  gate.open()
})
