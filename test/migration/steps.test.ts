// tier: thorough (takes seconds)
import { readdirSync, readFileSync } from 'node:fs'
import { isDeepStrictEqual } from 'node:util'
import t, { type Test } from 'tap'
import { CHANGED_SETTINGS } from '../../src/migration/live/state.ts'
import { pause } from '../../src/platform/index.ts'
import {
  type AuditEvent,
  propertiesText,
  RequestCode,
  ResponseCode,
  response,
  SystemTopic
} from '../../src/protocol/index.ts'
import {
  movedPlatform,
  newDirectory,
  platform,
  type Settings,
  startBroker,
  TestClient,
  until
} from '../broker/helpers.ts'
import { thorough } from '../helpers/needs.ts'
import { attempt, attemptOn, caughtUp, copyOf, copySettings, mqadmin } from './copies.ts'
import { DLedgerGroup } from './dledgerGroup.ts'
import { RocketMqMaster } from './rocketmqMaster.ts'

const NO_ACCOUNT = 'AclException: No accessKey is configured'

/** Starts a master, and a group that has caught up with it. */
async function copied(t: Test, more: Settings = {}) {
  const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
  const events: AuditEvent[] = []
  const auditFiles = (_: string, line: string): void => void events.push(JSON.parse(line))
  const broker = await startBroker(t, { ...copySettings(master.address), ...more }, { auditFiles })
  await caughtUp(broker)
  const migrate = (step: string, ...more: string[]) =>
    attempt('migrate', step, '-b', broker.address, ...more)
  return { master, broker, events, migrate }
}

t.test('the check writes the files of a group, and changes nothing', async t => {
  const group = await DLedgerGroup.start(t)
  const directory = newDirectory()
  const line = ['migrate', 'check', '-b', group.addresses, '-o', directory, '-m']
  t.match(await attempt(...line, '10.0.0.1,10.0.0.1'), { status: 1, text: /n1 needs 10.0.0.1:/ })
  t.match(await attempt(...line, '10.0.0.1,10.0.0.2'), { status: 0, text: /Nothing prevents/ })
  t.strictSame(readdirSync(directory).sort(), ['broker-n0.conf', 'broker-n1.conf', 'rocketmq'])
  t.equal(readdirSync(`${directory}/rocketmq`).length, 3)
  t.match(await attempt(...line, '10.0.0.1,10.0.0.2'), { status: 0, text: /keeps its broker-n0/ })
  for (const others of ['10.0.0.1,10.0.0.3', '10.0.0.1,10.0.0.2,10.0.0.3'])
    t.match(await attempt(...line, others), { status: 1, text: /is for other members/ })
  for (const { broker } of group.members) broker.settings.set('brokerName', 'second')
  const text = /PROBLEM: .+ belongs to RaftNode00.+ its own -o/
  t.match(await attempt(...line, '10.0.0.1,10.0.0.2'), { status: 1, text })
  t.equal(readdirSync(directory).length, 3)
  t.notOk(group.leader.asked.includes(RequestCode.UPDATE_BROKER_CONFIG))
})

t.test("the new group does not inherit RocketMQ's expiry of backlogs and dead letters", async t => {
  const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
  const check = async (isForcible: boolean, count: number) => {
    master.settings.set('cleanFileForciblyEnable', String(isForcible))
    master.settings.set('maxTransferCountOnMessageInDisk', String(count))
    const directory = newDirectory()
    const line = ['-b', master.address, '-o', directory, '-m', '10.0.0.1,10.0.0.2']
    const { text } = await attempt('migrate', 'check', ...line)
    return { text, file: readFileSync(`${directory}/broker-n0.conf`, 'utf8') }
  }
  const stock = await check(true, 8)
  t.notMatch(stock.file, /cleanFileForciblyEnable|maxTransferCountOnMessageInDisk/)
  const chosen = await check(false, 16)
  t.match(chosen.file, 'cleanFileForciblyEnable=false')
  t.match(chosen.file, 'maxTransferCountOnMessageInDisk=16')
})

t.test('a DLedger group that rejects the account is reported as such', async t => {
  const group = await DLedgerGroup.start(t)
  for (const { broker } of group.members) broker.rejects = () => NO_ACCOUNT
  const broker = await copyOf(t, group.addresses)
  await until(() => broker.migration?.problem?.includes(NO_ACCOUNT) === true)
  t.match(broker.migration?.problem, /innerClientAuthenticationCredentials/)
  t.notMatch(broker.migration?.problem, /not respond/)
  const check = await attempt('migrate', 'check', '-b', group.addresses)
  t.match(check, { status: 1, text: /No accessKey.+LEDGERMQ_ACCESS_KEY/ })
})

t.test('the check waits for a slow broker, and says so', async t => {
  const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
  const moved = movedPlatform()
  master.handle(RequestCode.GET_ALL_PRODUCER_INFO, async () => {
    for (let ms = 0; ms < 12_000; ms += 100) {
      moved.advance(100)
      await pause(platform.clock, 1)
    }
    return response(ResponseCode.SUCCESS)
  })
  t.match(await attemptOn(moved, 'migrate', 'check', '-b', master.address), {
    status: 0,
    text: /still waiting for 127.0.0.1.+Nothing prevents/s
  })
})

t.test('a change at a new member does not reach RocketMQ before the cutover', async t => {
  const { master, broker } = await copied(t)
  // As in RocketMQ 4.9, whose store this master has.
  for (const code of [RequestCode.GET_TOPIC_CONFIG, RequestCode.GET_SUBSCRIPTIONGROUP_CONFIG])
    master.handle(code, () => response(ResponseCode.REQUEST_CODE_NOT_SUPPORTED))
  for (const line of ['updateTopic -t Fill1 -w 1', 'updateSubGroup -g CG'])
    t.match(await attempt(...line.split(' '), '-b', broker.address), {
      status: 1,
      text: /only copies .+ make the change there/
    })
  t.notOk(master.asked.includes(RequestCode.UPDATE_AND_CREATE_TOPIC))
})

t.test('a step that is sent to RocketMQ says where it belongs', async t => {
  const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
  master.handle(RequestCode.RAFT_STATUS, () => response(ResponseCode.REQUEST_CODE_NOT_SUPPORTED))
  const copy = await attempt('migrate', 'copy', '-b', master.address)
  t.match(copy, { status: 1, text: /pass a member of the new group/ })
})

t.test(
  'open transactions of any size are moved once, also after a failed cutover',
  thorough(),
  async t => {
    const { master, broker, migrate } = await copied(t, { mappedFileSizeCommitLog: '1048576' })
    const { store } = broker
    const [recorded, added] = [1, 40]
    for (let n = 0; n < added; n++) {
      const own = { UNIQ_KEY: `HALF${n}`, REAL_TOPIC: 'Fill1', REAL_QID: '0', PGROUP: 'PG' }
      master.add(
        SystemTopic.TRANS_HALF,
        0,
        Buffer.alloc(60_000),
        propertiesText(Object.entries(own))
      )
    }
    const append = store.appendCopies.bind(store)
    let entries = 0
    store.appendCopies = (copies, ...rest) =>
      Buffer.from(copies.bytes).includes('HALF') && ++entries === 2
        ? 'diskFull'
        : append(copies, ...rest)
    t.match(await migrate('cutover'), { status: 1, text: /the disk is full/ })
    t.match(await migrate('cutover'), { status: 0, text: /open transactions +41/ })
    t.equal(store.tables.transactions.size, recorded + added)
  }
)

t.test(
  'a message that differs fails the verification, and prevents the cutover',
  thorough(),
  async t => {
    const { master, broker, events, migrate } = await copied(t)
    t.match(await migrate('verify', '-a'), { status: 0, text: /No differences/ })
    const { at } = master.log.records.findLast(({ topic }) => topic === 'Fill1')!
    master.log.bytes[at + 90]! ^= 1
    const text = /DIFFERENCE: message Fill1\/\d: offset \d+ has another message/
    t.match(await migrate('verify'), { status: 1, text })
    t.match(await migrate('cutover'), { status: 1, text })
    t.match(await attempt('raftPromote', '-b', broker.address), { status: 1, text: /copy differs/ })
    t.notOk(master.asked.includes(RequestCode.UPDATE_BROKER_CONFIG), 'the master is unchanged')
    t.equal(broker.migration?.isCopying, true)
    t.match(
      events.find(({ action }) => action === 'MIGRATION_CUTOVER'),
      { outcome: 'failed' }
    )
  }
)

t.test('messages that the master withholds do not count as expired', thorough(), async t => {
  const { master, migrate } = await copied(t)
  // As a slave does without slaveReadEnable.
  master.handle(RequestCode.PULL_MESSAGE, () => response(ResponseCode.PULL_RETRY_IMMEDIATELY))
  t.match(await migrate('verify'), { status: 1, text: /but does not return it/ })
})

t.test('the recovery from an earlier cutover does not undo the next one', thorough(), async t => {
  const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
  const broker = await copyOf(t, master.address, { shutdownGraceSeconds: '1' })
  await caughtUp(broker)
  const { store } = broker
  const port = master.settings.get('listenPort')
  const settings = { brokerPermission: '6' }
  await store.execute(CHANGED_SETTINGS.put({ master: master.address, settings, names: {} }))
  // The first recovery stalls before its last write, until the cutover has announced itself.
  const announced = new Promise<void>(resolve => {
    master.configured = () => master.settings.get('listenPort') !== port && resolve()
  })
  let isStalled = false
  const execute = store.execute.bind(store)
  store.execute = async command => {
    if (!isStalled && isDeepStrictEqual(command, CHANGED_SETTINGS.put(null))) {
      isStalled = true
      await Promise.race([announced, pause(platform.clock, 4_000)])
    }
    return execute(command)
  }
  broker.migration!.lead()
  await until(() => isStalled)
  broker.migration!.lead()
  t.match(await attempt('migrate', 'cutover', '-b', broker.address), { status: 0 })
  await until(() => CHANGED_SETTINGS.get(store) === null)
  t.equal(master.settings.get('brokerName'), 'broker-a-replaced')
})

t.test(
  'a queue that the master has and its log does not show prevents the cutover',
  thorough(),
  async t => {
    const { master, migrate } = await copied(t)
    const last = master.log.records.findLast(({ topic }) => topic === 'Fill1')!
    master.log.records.push({ ...last, queueOffset: last.queueOffset + 1 })
    t.match(await migrate('cutover'), { status: 1, text: /DIFFERENCE: queue Fill1\/\d: ends at/ })
  }
)

t.test(
  'a cutover that succeeds has no failure in the audit trail, and can be repeated',
  async t => {
    const { broker, events, migrate } = await copied(t)
    t.match(await attempt('raftPromote', '-b', broker.address), { status: 0 })
    await until(() => events.some(({ action }) => action === 'MIGRATION_CUTOVER'))
    t.strictSame(
      events.map(({ action, outcome }) => `${action} ${outcome}`),
      ['RAFT_TAKE_OVER done', 'MIGRATION_CUTOVER done']
    )
    t.match(await attempt('raftPromote', '-b', broker.address), { status: 0 })
    const { text } = await migrate('cutover', '--format', 'json')
    t.match(JSON.parse(text)[0], { succeeded: true, verification: { differenceCount: 0 } })
  }
)

t.test('a rollback returns each new message once, also after a failed attempt', async t => {
  const { master, broker, migrate } = await copied(t)
  const original = new Map(master.settings)
  t.match(await migrate('rollback'), { status: 1, text: /has not replaced/ })
  await migrate('cutover')
  t.ok(Number(master.settings.get('transactionTimeOut')) > 1e11, 'it checks no transaction')
  const client = new TestClient(t, broker.address)
  const send = async (body: string) => (await client.send('Fill1', body)).code
  for (const body of ['a', 'b', 'c']) await send(body)

  master.rejects = ({ body }) => (String(body) === 'c' ? 'the disk is full' : null)
  t.match(await migrate('rollback'), {
    status: 1,
    text: /still serves the clients.+the disk is full/
  })
  await until(() => master.settings.get('brokerRole') === 'SLAVE')
  while (!/has replaced/.test(await mqadmin('migrate', 'status', '-b', broker.address)));
  t.equal(await send('d'), ResponseCode.SUCCESS, 'the group serves again')

  // RocketMQ is busy once for each message, and stores the last one nevertheless.
  const tried = new Set<string>()
  master.rejects = ({ code, body, extFields }) => {
    if (code !== RequestCode.SEND_MESSAGE || tried.has(String(body))) return null
    tried.add(String(body))
    if (String(body) === 'd') master.add('Fill1', 0, body!, extFields!['properties']!)
    return '[PC_SYNCHRONIZED]broker busy, start flow control for a while'
  }
  t.match(await migrate('rollback'), { status: 0, text: /all read back/ })
  const returned = await new TestClient(t, master.address).read('Fill1', 0, 50)
  t.strictSame(
    returned.map(({ body }) => String(body)),
    ['a', 'b', 'c', 'd']
  )
  t.strictSame(master.settings, original)
  t.equal(await send('e'), ResponseCode.SUCCESS)
  const ends = [broker.store.queues.maxOffset('Fill1', 0), master.ends.get('Fill1/0')]
  t.strictSame(ends, [54, 55], 'only RocketMQ stores further messages')
  t.match(await migrate('rollback'), { status: 0 }, 'it can be repeated')
  t.match(await migrate('cutover'), { status: 1, text: /is rolled back/ })
  t.match(await migrate('copy'), { status: 1, text: /copies nothing/ })
})

t.test('the command ends if the copy keeps failing at the same message', thorough(), async t => {
  const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
  master.log.bytes[master.lastPosition + 4]! ^= 0xff
  const broker = await copyOf(t, master.address)
  const copy = await attempt('migrate', 'copy', '-b', broker.address)
  t.match(copy, { status: 1, text: /is not copied: .*message/ })
})
