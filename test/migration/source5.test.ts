// tier: thorough (a migration for each case)
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { runMqadmin } from '../../src/admin/index.ts'
import { STORE_COMMANDS } from '../../src/launch/commands/storeCommands.ts'
import { planImport } from '../../src/migration/index.ts'
import { RemoteBroker } from '../../src/migration/live/remoteBroker.ts'
import { CHANGED_SETTINGS } from '../../src/migration/live/state.ts'
import {
  propertiesText,
  RequestCode,
  response,
  TopicConfigSerializeWrapper,
  writePropertiesFile
} from '../../src/protocol/index.ts'
import {
  halt,
  newDirectory,
  platform,
  serving,
  small,
  startBroker,
  TestClient,
  until
} from '../broker/helpers.ts'
import { recordedFiles } from '../store/archive.ts'
import { json } from './controlledGroup.ts'
import { attempt, caughtUp, copyOf } from './copies.ts'
import { imported, recorded, recordedWith } from './imports.ts'
import { RocketMqMaster } from './rocketmqMaster.ts'

const HOUR_MS = 3_600_000
const secured = { authenticationEnabled: 'true', authorizationEnabled: 'true' }
const user = (username: string, userType = 'Normal') => ({
  username,
  password: `secret-of-${username}`,
  userType
})
const aclOf = (name: string, resource: string) => {
  const entries = [{ resource, actions: ['Pub'], sourceIps: [], decision: 'Allow' }]
  return { subject: `User:${name}`, policies: [{ policyType: 'Custom', entries }] }
}

t.test('POP messages in flight are not skipped, also after a restart of the copy', async t => {
  const master = await RocketMqMaster.start(t, 'master-5.3.3.tgz')
  master.settings.set('timerWheelEnable', 'true')
  const popTime = Math.round(platform.clock.wallMs())
  /** Both kinds of records wait in the timer wheel until the invisible time ends. */
  const record = (tags: string, fields: object): void => {
    const body = { c: 'gpop', t: 'Popped', q: 0, so: 0, pt: popTime, ...fields }
    const properties = propertiesText([
      ['TAGS', tags],
      ['REAL_TOPIC', 'rmq_sys_REVIVE_LOG_DefaultCluster'],
      ['TIMER_OUT_MS', String(popTime + HOUR_MS)]
    ])
    master.add('rmq_sys_wheel_timer', 0, Buffer.from(JSON.stringify(body)), properties)
  }
  record('ck', { it: HOUR_MS, n: 4 })
  record('ack', { ao: 0 })
  const settings = { storePathRootDir: newDirectory() }
  const first = await copyOf(t, master.address, settings)
  await caughtUp(first)
  await halt(first)
  const broker = await copyOf(t, master.address, settings)
  await caughtUp(broker)

  t.match(await attempt('migrate', 'cutover', '-b', broker.address), { status: 0 })
  t.equal(broker.store.tables.consumerOffset('gpop', 'Popped', 0), 1)
})

t.test(
  'an import keeps a POP message in flight while its checkpoint is in the timer wheel',
  async t => {
    const master = await RocketMqMaster.start(t, 'master-5.3.3.tgz')
    master.settings.set('timerWheelEnable', 'true')
    const REAL_TOPIC = 'rmq_sys_REVIVE_LOG_DefaultCluster'
    const checkpoint = (topic: string, so: number, more = {}): void => {
      const body = JSON.stringify({ c: 'gpop', t: 'Popped', q: 0, so, pt: 1000, it: 1000, n: 1 })
      const properties = Object.entries({ TAGS: 'ck', REAL_TOPIC, TIMER_OUT_MS: '1000', ...more })
      master.add(topic, 0, Buffer.from(body), propertiesText(properties), { storeTimestamp: 2000 })
    }
    for (const offset of [0, 1]) checkpoint('rmq_sys_wheel_timer', offset)
    const { store } = await imported(t, recordedWith(t, 'master-5.3.3.tgz', master.log))
    t.equal(store.tables.consumerOffset('gpop', 'Popped', 0), 0)

    checkpoint(REAL_TOPIC, 0, { TIMER_DEQUEUE_MS: '2000' })
    await t.test('and until RocketMQ has revived it, however long that takes', async t => {
      const { store } = await imported(t, recordedWith(t, 'master-5.3.3.tgz', master.log))
      t.equal(store.tables.consumerOffset('gpop', 'Popped', 0), 0)
    })
  }
)

t.test('a POP message counts as revived only if the log has its retry', async t => {
  const master = await RocketMqMaster.start(t, 'master-5.3.3.tgz')
  master.settings.set('timerWheelEnable', 'true')
  const offsets = master.keepOffsets()
  const [REAL_TOPIC, RETRIES] = ['rmq_sys_REVIVE_LOG_DefaultCluster', '%RETRY%gpop_Popped']
  const add = (topic: string, body: string, own: Record<string, string>): number =>
    master.add(topic, 0, Buffer.from(body), propertiesText(Object.entries(own)), {
      storeTimestamp: 2000
    })
  /** Adds a checkpoint that was due long ago, and that RocketMQ has processed. */
  const pop = (c: string, topic: string, so: number, n: number): void => {
    const body = JSON.stringify({ c, t: topic, q: 0, so, pt: 1000, it: 1000, n })
    add('rmq_sys_wheel_timer', body, { TAGS: 'ck', REAL_TOPIC, TIMER_OUT_MS: '1000' })
    const last = add(REAL_TOPIC, body, { TAGS: 'ck', TIMER_DEQUEUE_MS: '2000' })
    offsets[`${REAL_TOPIC}@CID_RMQ_SYS_REVIVE_GROUP`] = { 0: last + 1 }
    offsets[`${topic}@${c}`] = { 0: so + n }
  }
  const retry = (topic: string, body: string): number =>
    add(topic, body, { UNIQ_KEY: 'SHARED', '1ST_POP_TIME': '1000' })
  const [first = 0] = ['a', 'b'].map(body => add('Popped', body, { UNIQ_KEY: 'SHARED' }))
  for (const group of ['all', 'some', 'none']) pop(group, 'Popped', first, 2)
  for (const body of ['a', 'b']) retry('%RETRY%all+Popped', body)
  retry('%RETRY%some_Popped', 'a')
  const retried = retry(RETRIES, 'c')
  pop('again', RETRIES, retried, 1)

  const broker = await copyOf(t, master.address)
  t.match(await attempt('migrate', 'cutover', '-b', broker.address), { status: 0 })
  const { tables } = broker.store
  t.strictSame(
    ['all', 'some', 'none'].map(group => tables.consumerOffset(group, 'Popped', 0)),
    [first + 2, first + 1, first]
  )
  t.equal(tables.consumerOffset('again', RETRIES, 0), retried, 'a retry does not end itself')

  const root = recordedWith(t, 'master-5.3.3.tgz', master.log)
  const topicConfigTable = Object.fromEntries(
    ['Popped', '%RETRY%all+Popped', '%RETRY%some_Popped'].map(name => [name, { topicName: name }])
  )
  writeFileSync(join(root, 'config/topics.json'), JSON.stringify({ topicConfigTable }))
  writeFileSync(join(root, 'config/consumerOffset.json'), JSON.stringify({ offsetTable: offsets }))
  const { popped } = (await planImport({ platform, root, progress() {} })).scan
  t.strictSame(
    ['all', 'some', 'none'].map(name => popped.find(({ group }) => group === name)?.offset),
    [undefined, first + 1, first],
    'also in an import'
  )
})

t.test('an aborted cutover has the master retry the POP messages that fell due', async t => {
  const master = await RocketMqMaster.start(t, 'master-5.3.3.tgz')
  master.settings.set('timerWheelEnable', 'true')
  const now = Math.round(platform.clock.wallMs())
  const record = (TAGS: string, fields: object): void => {
    const body = JSON.stringify({ c: 'late', t: 'Popped', q: 0, so: 0, pt: 1000, ...fields })
    const own = { TAGS, REAL_TOPIC: 'rmq_sys_REVIVE_LOG_DefaultCluster', TIMER_OUT_MS: `${now}` }
    master.add('rmq_sys_wheel_timer', 0, Buffer.from(body), propertiesText(Object.entries(own)))
  }
  record('ck', { it: 2000, n: 2 })
  record('ack', { ao: 0 })
  record('ck', { so: 2, pt: now, it: HOUR_MS, n: 1 })
  const handles: unknown[] = []
  master.handle(RequestCode.CHANGE_MESSAGE_INVISIBLETIME, ({ extFields }) => {
    if (extFields?.['consumerGroup'] === 'late') handles.push(extFields['extraInfo'])
    return response(0)
  })
  const broker = await copyOf(t, master.address)
  master.rejects = ({ code }) =>
    code === RequestCode.GET_ALL_DELAY_OFFSET && master.settings.get('brokerRole') === 'SLAVE'
      ? 'it fails'
      : null
  t.match(await attempt('migrate', 'cutover', '-b', broker.address), { status: 1 })
  await until(() => CHANGED_SETTINGS.get(broker.store) === null)
  t.strictSame(handles, ['0 1000 2000 0 0 broker-a 0 1'])
})

t.test('users and policies are copied, and their changes are rolled back', async t => {
  const master = await RocketMqMaster.start(t, 'master-5.3.3.tgz')
  for (const [key, value] of Object.entries(secured)) master.settings.set(key, value)
  const users = [user('root', 'Super'), user('kept'), user('revoked')]
  master.handle(RequestCode.AUTH_LIST_USER, () => json(users))
  master.handle(RequestCode.AUTH_LIST_ACL, () => json([aclOf('kept', 'Topic:Plain')]))
  const changes: string[] = []
  for (const name of [
    'CREATE_USER',
    'UPDATE_USER',
    'DELETE_USER',
    'CREATE_ACL',
    'DELETE_ACL'
  ] as const)
    master.handle(RequestCode[`AUTH_${name}`], ({ extFields }) => {
      changes.push(`${name} ${extFields?.['username'] ?? extFields?.['subject']}`)
      return response(0)
    })
  const root = { accessKey: 'root', secretKey: 'secret-of-root' }
  const broker = await copyOf(t, master.address, {
    ...secured,
    innerClientAuthenticationCredentials: JSON.stringify(root)
  })
  const env = { LEDGERMQ_ACCESS_KEY: root.accessKey, LEDGERMQ_SECRET_KEY: root.secretKey }
  const io = { platform, env, stdout: () => {}, stderr: () => {} }
  const migrate = (step: string) =>
    runMqadmin(['migrate', step, '-b', broker.address], io, STORE_COMMANDS)
  t.equal(await migrate('copy'), 0)
  t.equal(await migrate('cutover'), 0)
  const { auth } = broker
  t.equal(auth.user('kept')?.password, 'secret-of-kept')
  t.equal(auth.acl('User:kept')?.policies[0]?.entries[0]?.resource, 'Topic:Plain')

  await auth.deleteUser('revoked')
  await auth.putUser('added', () => user('added'))
  await auth.putAcl('User:kept', aclOf('kept', 'Topic:Later'))
  master.keepOffsets()
  t.equal(await migrate('rollback'), 0)
  t.strictSame(changes, [
    'CREATE_USER added',
    'DELETE_ACL User:kept',
    'CREATE_ACL User:kept',
    'DELETE_USER revoked'
  ])
})

t.test(
  'an import gets the users that the last check has read, or reports that it lacks them',
  async t => {
    const master = await RocketMqMaster.start(t, 'master-5.3.3.tgz')
    for (const [key, value] of Object.entries(secured)) master.settings.set(key, value)
    const users = [user('root', 'Super'), user('kept'), user('revoked')]
    master.handle(RequestCode.AUTH_LIST_USER, () => json(users))
    master.handle(RequestCode.AUTH_LIST_ACL, () => json([aclOf('kept', 'Topic:Plain')]))
    const [home, source] = [newDirectory(), recorded(t, 'master-5.3.3.tgz')]
    mkdirSync(`${source}/config/users`)
    mkdirSync(home, { recursive: true })
    const importInto = (storePathRootDir: string) => {
      const settings = { ...small, ...secured, storePathRootDir, rocketmqHome: home }
      writeFileSync(`${home}/new.conf`, writePropertiesFile(Object.entries(settings)))
      return attempt('importStore', '-s', source, '-c', `${home}/new.conf`, '-y')
    }
    const text = /DIFFERENCE: account users and policies: are in RocksDB.+migrate check writes it/
    t.match(await importInto(newDirectory()), { status: 1, text })

    const check = () => attempt('migrate', 'check', '-b', master.address, '-m', 'a', '-o', home)
    await check()
    users.pop()
    t.match(await check(), { status: 0 })
    const storePathRootDir = newDirectory()
    t.match(await importInto(storePathRootDir), { status: 0, text: /accounts +2\n/ })
    const broker = await startBroker(t, { ...secured, storePathRootDir })
    await serving(broker)
    const { auth } = broker
    t.strictSame(auth.users(''), [
      { username: 'kept', password: 'secret-of-kept', isSuper: false, enabled: true },
      { username: 'root', password: 'secret-of-root', isSuper: true, enabled: true }
    ])
    t.equal(auth.acl('User:kept')?.policies[0]?.entries[0]?.resource, 'Topic:Plain')

    writeFileSync(`${home}/rocketmq/users.json`, '{"password": secret')
    t.match(await importInto(newDirectory()), {
      status: 1,
      text: /users.json is invalid .it is not JSON/
    })
  }
)

t.test("the check gives a new name server the old one's KV file", async t => {
  const master = await RocketMqMaster.start(t, 'master-5.3.3.tgz')
  master.settings.set('namesrvAddr', `${master.address};127.0.0.1:1`)
  const kept = 'kvConfigPath=/home/mq/namesrv/kvConfig.json\norderMessageEnable=true\n'
  const body = Buffer.from(`${kept}enableControllerInNamesrv=true\n`)
  master.handle(RequestCode.GET_NAMESRV_CONFIG, () => response(0, null, null, body))
  const directory = newDirectory()
  t.match(await attempt('migrate', 'check', '-b', master.address, '-m', 'a', '-o', directory), {
    status: 0,
    text: /No file is written for the name server 127.0.0.1:1/
  })
  const file = readFileSync(`${directory}/namesrv/${master.address.replace(':', '-')}.conf`, 'utf8')
  t.equal(file.replace(/^#.*\n/, ''), kept)
})

t.test('callers share the expensive request for the end of the log', async t => {
  const master = await RocketMqMaster.start(t, 'master-5.3.3.tgz')
  const remote = new RemoteBroker(master.address, new TestClient(t, master.address).remoting, null)
  await Promise.all(Array.from({ length: 32 }, () => remote.log()))
  t.strictSame(master.asked, [RequestCode.GET_BROKER_RUNTIME_INFO])
  master.add('Plain', 0, Buffer.from('later'), '')
  t.equal((await remote.log()).end, master.log.end)
})

t.test('a time to live is announced by the check, and applies from the cutover on', async t => {
  const master = await RocketMqMaster.start(t, 'master-5.3.3.tgz')
  const topics = TopicConfigSerializeWrapper.decode(
    recordedFiles('test/vectors/store/master-5.3.3.tgz').get('store/config/topics.json')!
  )
  const plain = topics.topicConfigTable.get('Plain')!
  const attributes = new Map([['reserve.time', '1']])
  const topicConfigTable = new Map(topics.topicConfigTable).set('Plain', { ...plain, attributes })
  const body = TopicConfigSerializeWrapper.encode({ ...topics, topicConfigTable })
  master.handle(RequestCode.GET_ALL_TOPIC_CONFIG, () => response(0, null, null, body))
  const { text } = await attempt('migrate', 'check', '-b', master.address)
  t.match(text, /WARNING: After the cutover, consumers skip .+ remove the attribute: Plain/)

  const broker = await copyOf(t, master.address)
  const { store } = broker
  await caughtUp(broker)
  await store.cleanExpired()
  t.equal(store.queues.minOffset('Plain', 0), 0)
  t.match(await attempt('migrate', 'cutover', '-b', broker.address), { status: 0 })
  await store.cleanExpired()
  t.equal(store.queues.minOffset('Plain', 0), master.ends.get('Plain/0'))
})

t.test("the offset -1, which Go's client can commit, does not prevent a cutover", async t => {
  const master = await RocketMqMaster.start(t, 'master-5.3.3.tgz')
  master.settings.set('timerWheelEnable', 'true')
  master.keepOffsets()['Popped@go'] = { 0: -1 }
  const broker = await copyOf(t, master.address)
  t.match(await attempt('migrate', 'cutover', '-b', broker.address), { status: 0 })
})
