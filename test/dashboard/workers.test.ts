// tier: thorough (a cluster with workers)
import t from 'tap'
import type { Group } from '../../src/dashboard/groups/groups.ts'
import { modeOf } from '../../src/dashboard/groups/modes.ts'
import { LanguageCode } from '../../src/protocol/index.ts'
import { eventually } from '../broker/helpers.ts'
import { PopClient } from '../broker/popClient.ts'
import { HOUR_MS, newGate, startFixture } from '../client/mq/fixture.ts'
import { mqadmin } from '../launch/programs.ts'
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

  await t.test('the list of jobs sorts by its titles', async t => {
    const groupsBy = async (sort: string) => {
      const { rows } = await console.json<{ rows: { group: string }[] }>(`/job-queues?sort=${sort}`)
      return rows.map(({ group }) => group)
    }
    t.strictSame(await groupsBy(''), ['billing', 'G'], 'workers come first by default')
    t.strictSame(await groupsBy('-topic'), ['G', 'billing'])
    t.match(await console.text('/job-queues'), 'sort=-members')
  })

  await t.test('each unfinished message counts once in the lag', async t => {
    for (const [name, topic, lag, running] of [
      ['billing', 'Orders', 8, 3],
      ['G', 'Popped', 1, 1]
    ] as const) {
      for (const path of ['/groups', `/groups/${name}`])
        t.match(await console.text(path), `>${lag} <small>including ${running} in flight<`, path)
      t.match(await console.json(`/topics/${topic}`), { groups: [{ name, lag }] })
    }
    const { queues } = await console.json<Group>('/groups/billing')
    t.match(queues.at(-1), { topic: 'Orders', lag: 8, inFlight: 3 })
    const progress = await mqadmin('consumerProgress', '-n', cluster.address, '-g', 'billing')
    t.match(progress.text, / 10 +0 +8 .*Diff Total: 8\n/s)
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

  await t.test('a pause lets running jobs finish, starts none, and keeps the settings', async t => {
    const listed = () => console.json('/job-queues?q=orders')
    const counts = { waiting: 5, running: 3, delayed: 0, retrying: 0, dead: 0 }
    t.match(await listed(), { total: 1, rows: [{ group: 'billing', counts, isPartial: false }] })
    t.match(await console.text('/job-queues'), '/actions/pauseGroup?group=billing')
    // The console has cached the settings by now.
    await admin.topics.putGroup(broker!, { groupName: 'billing', retryMaxTimes: 7 })
    const settings = async () => (await admin.topics.groups(broker!)).get('billing')
    const before = await settings()
    t.equal((await console.post('pauseGroup', { group: 'billing' })).status, 200)
    gate.open()
    await reach(5, 0)
    t.match(await listed(), { rows: [{ pause: 'paused', counts: { waiting: 5, running: 0 } }] })
    t.match(await console.text('/groups/billing?lang=zh'), /resumeGroup.*消费组已暂停/s)
    await eventually(async () => (await console.text('/')).includes('billing is paused'))
    t.equal(started, 5)
    t.equal((await console.post('resumeGroup', { group: 'billing' })).status, 200)
    await reach(0, 0)
    t.equal(started, 10)
    t.strictSame(await settings(), before)
    t.match(await console.text('/api/audit'), /resumeGroup.*pauseGroup/)
    t.equal((await console.post('pauseGroup', { group: 'nobody' })).status, 404)
  })

  await t.test('a group is protected in its settings, and stays so through a pause', async t => {
    const attribute = async () =>
      (await admin.topics.groups(broker!)).get('billing')?.attributes.get('backlog.protected')
    await console.post('changeGroup', { group: 'billing', place: 'TestCluster', isProtected: true })
    t.equal(await attribute(), 'true')
    await console.post('pauseGroup', { group: 'billing' })
    t.equal(await attribute(), 'true')
    await console.post('changeGroup', { group: 'billing', place: 'TestCluster', retries: 3 })
    t.equal(await attribute(), 'true', 'also through a request that omits it')
    t.match(await console.json('/groups/billing'), { places: [{ isProtected: true }] })
    await console.post('changeGroup', {
      group: 'billing',
      place: 'TestCluster',
      isProtected: false
    })
    t.equal(await attribute(), 'false')
  })
  gate.open()
})
