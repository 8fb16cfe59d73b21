// tier: thorough (a long series of cases)
import t, { type Test } from 'tap'
import { runMqadmin } from '../../src/admin/index.ts'
import { recordedGroups } from '../../src/broker/cluster/registration/storedGroups.ts'
import type { Broker } from '../../src/broker/index.ts'
import { Admin, connect, DeadLetter } from '../../src/client/index.ts'
import { publishGroups } from '../../src/client/parts.ts'
import {
  MessageSysFlag,
  parseOffsetMessageId,
  propertiesText,
  RequestCode,
  ResponseCode,
  SystemTopic
} from '../../src/protocol/index.ts'
import { ADMIN, withGroups } from '../broker/features/scaling/metadataExchange/simulatedGroups.ts'
import {
  eventually,
  halt,
  newDirectory,
  platform,
  type Settings,
  serving,
  startBroker,
  until
} from '../broker/helpers.ts'
import { openConsole } from '../dashboard/console.ts'
import { startNameServer } from '../namesrv/helpers.ts'
import { moveAll } from '../store/moved/helpers.ts'

const DRAIN = 'drainBrokerGroup -b b --routeWait 0'
const DAY_MS = 86_400_000
const AT_B = { queue: { topic: 'T', brokerName: 'b', queueId: 0 } }

const stateAt = (broker: Broker, name = 'b') => recordedGroups(broker).get(name)?.state

/** Starts the groups `a` and `b` with the topics `T` and `Next`. */
async function twoGroups(t: Test, more: Settings = {}) {
  const nameServer = await startNameServer(t, { directory: newDirectory() })
  const namesrvAddr = `127.0.0.1:${nameServer.server.port}`
  const admin = new Admin({ nameServers: namesrvAddr })
  t.teardown(() => admin.close())
  const stores = { a: newDirectory(), b: newDirectory() }
  const listed = async (name: string) => (await admin.nameServers.clusters()).brokers.get(name)
  const start = async (brokerName: 'a' | 'b') => {
    const settings = { brokerName, namesrvAddr, storePathRootDir: stores[brokerName] }
    const broker = await startBroker(t, { ...settings, recallMessageEnable: 'true', ...more })
    await serving(broker)
    await eventually(async () => (await listed(brokerName))?.addresses.has(0))
    return broker
  }
  const stop = async (broker: Broker) => {
    await halt(broker)
    await eventually(async () => !(await listed(broker.config.settings.brokerName)))
  }
  const run = async (line: string) => {
    let text = ''
    const print = (more: string) => {
      text += more
    }
    const io = { stdout: print, stderr: print, env: { NAMESRV_ADDR: namesrvAddr }, platform }
    return { status: await runMqadmin(line.split(' '), io), text }
  }
  const client = async () => {
    const mq = await connect(namesrvAddr, { onError() {} })
    t.teardown(() => mq.close())
    return mq
  }
  const [a, b] = await Promise.all([start('a'), start('b')])
  await until(() => stateAt(a) === 'active' && stateAt(b, 'a') === 'active')
  for (const topic of ['T', 'Next']) {
    await admin.createTopic('C', topic, { queues: 1 })
    await eventually(async () => publishGroups(await admin.route(topic)).length === 2)
  }
  /** Runs one round of the drain. */
  const round = () => run(`${DRAIN} --timeout 0`)
  const fence = () => eventually(() => round().then(() => stateAt(b) === 'draining'))
  /** Sends as a producer with an old route does. */
  const send = ({ address }: Broker, properties: Record<string, string> = {}) => {
    const head = { a: 'P', b: 'T', c: '', d: 1, e: 0, f: 0, g: 1, h: 0 }
    const fields = { ...head, i: propertiesText(Object.entries(properties)) }
    return admin.invoke(address, RequestCode.SEND_MESSAGE_V2, fields, Buffer.from('1'))
  }
  return {
    a,
    b,
    namesrvAddr,
    admin,
    start,
    stop,
    run,
    round,
    fence,
    send,
    client,
    mq: await client()
  }
}

t.test('pending messages outlive their group, once, although responses are lost', async t => {
  const { a, b, mq, client, run, stop } = await twoGroups(t)
  const worker = await mq.consume('T', { group: 'G', backoff: DAY_MS }, value => {
    throw value === 'dead' ? new DeadLetter('never') : new Error('later')
  })
  await mq.send('T', 'timer', { ...AT_B, delayMs: 2 * DAY_MS })
  await mq.send('T', 'level', { ...AT_B, delayLevel: 18 })
  await mq.send('T', 'old', { ...AT_B, debounceMs: DAY_MS, deduplicationKey: 'k' })
  for (const value of ['fails', 'dead']) await mq.send('T', value, AT_B)
  const large = platform.random.bytes(2_900_000).toString('base64')
  for (const value of [large, large])
    await mq.send('Next', value, { queue: { ...AT_B.queue, topic: 'Next' } })
  const job = await mq.every({ everyMs: DAY_MS }, 'T', 1, {
    name: 'job',
    shardingKey: 'a',
    startDate: Date.now() + DAY_MS
  })
  t.equal(job.brokerName, 'b')
  const { tables, queues } = b.store
  await until(() => tables.timers.count === 3 && queues.maxOffset('%DLQ%G', 0) === 1)
  await worker.close()
  const delayed = await mq.delayed('T')
  t.match(await run(`${DRAIN} --dryRun`), { status: 0, text: /retries +4 +move.*%DLQ%G +1 +move/s })
  t.equal(stateAt(b), 'active')

  const invoke = b.otherGroups.invoke.bind(b.otherGroups)
  const lost = new Set<string>()
  b.otherGroups.invoke = async (name, command, options) => {
    const reply = await invoke(name, command, options)
    const kind = command.code === RequestCode.STORE_MOVED_JOB ? 'job' : command.extFields?.['kind']
    if (kind === undefined || lost.has(kind)) return reply
    lost.add(kind)
    throw new Error('the response is lost')
  }
  t.match(await run(DRAIN), { status: 0, text: /retries +4 +4 +0\n.*History.*: T \(2\)\n/s })
  t.equal(lost.size, 4)
  await stop(b)
  t.match(await run('removeBrokerGroup -b b'), { status: 0 })

  const after = await client()
  const moved = await after.delayed('T')
  t.strictSame(
    moved.map(each => each.messageId),
    delayed.map(each => each.messageId)
  )
  t.equal(moved.at(-1)!.dueAtMs, delayed.at(-1)!.dueAtMs)
  await after.send('T', 'new', { debounceMs: DAY_MS, deduplicationKey: 'k' })
  t.equal(a.store.tables.timers.count, 4, 'a debounced value replaces the moved one')
  t.equal(a.store.queues.maxOffset('Next', 0), 2)
  t.match((await run('listRepeatingJobs --format json')).text, String(job.nextAtMs))
  const received: string[] = []
  await after.consume('T', { group: 'G' }, value => void received.push(String(value)))
  for await (const letter of after.deadLetters('G')) await letter.resend()
  for (const { messageId } of await after.retrying('T', 'G'))
    await after.deliverNow('T', { messageId })
  await until(() => received.length >= 2)
  t.strictSame(
    received.sort((a, b) => a.localeCompare(b)),
    ['dead', 'fails']
  )
  t.equal(a.store.queues.maxOffset('%DLQ%G', 0), 1)
})

t.test('a moved timer can be cancelled and recalled', async t => {
  const { a, b, admin, mq, run } = await twoGroups(t)
  const send = () => mq.send('T', 1, { ...AT_B, delayMs: DAY_MS })
  const [{ messageId }, ...recalled] = await Promise.all([send(), send(), send()])
  t.match(await run(DRAIN), { status: 0 })
  t.match(await admin.jobs.cancel('T', { messageId }), { inTime: true })
  for (const [at, { address }] of [a, b].entries()) {
    const fields = { topic: 'T', recallHandle: recalled[at]!.recallHandle! }
    await admin.invoke(address, RequestCode.RECALL_MESSAGE, fields)
  }
  t.equal(a.store.tables.timers.count, 0)
})

t.test("a drain awaits a commit that follows a check's rollback, and moves it", async t => {
  const { a, b, admin, run, round, fence, send } = await twoGroups(t)
  const half = await send(b, { TRAN_MSG: 'true', PGROUP: 'P', UNIQ_KEY: 'B' })
  const end = (commitOrRollback: number, fromTransactionCheck: boolean) =>
    admin.caller.request(b.address, RequestCode.END_TRANSACTION, {
      producerGroup: 'P',
      msgId: 'B',
      tranStateTableOffset: Number(half.fields['queueOffset']),
      commitLogOffset: parseOffsetMessageId(half.fields['msgId']!)!.physicalOffset,
      commitOrRollback,
      fromTransactionCheck
    })
  await end(MessageSysFlag.transactionRollback, true)
  await fence()
  t.match(await round(), { status: 2, text: /grace period +1 +wait/ })
  await end(MessageSysFlag.transactionCommit, false)
  await t.rejects(end(MessageSysFlag.transactionCommit, false), 'a repetition stores nothing')
  t.match(await run(DRAIN), { status: 0 })
  t.equal(stateAt(a), 'drained')
  t.equal(a.store.queues.maxOffset('T', 0), 1, 'the remaining group has the message once')
  t.equal(b.store.losses.of('lateCommit')?.total ?? 0, 0)
})

t.test('a drain awaits consumers and transactions, and a reset revokes it', async t => {
  const { a, b, admin, client, run, round, fence, send, stop } = await twoGroups(t)
  await admin.topics.putGroup(a.address, { groupName: 'G' })
  await admin.offsets.set(a.address, 'G', { ...AT_B.queue, brokerName: 'a' }, 0)
  await send(b, { UNIQ_KEY: 'A' })
  const half = await send(b, { TRAN_MSG: 'true', PGROUP: 'P', UNIQ_KEY: 'B' })
  t.match(await run('wipeWritePerm -b b'), { status: 0, text: /transactions \(1\), lag \(1\)/ })
  t.match((await run('check')).text, 'b still has open transactions')
  await fence()
  t.match(await round(), { status: 2, text: /transactions +1 +wait.*T@G +1 +wait/s })
  await admin.caller.request(b.address, RequestCode.END_TRANSACTION, {
    producerGroup: 'P',
    msgId: 'B',
    tranStateTableOffset: Number(half.fields['queueOffset']),
    commitLogOffset: parseOffsetMessageId(half.fields['msgId']!)!.physicalOffset,
    commitOrRollback: MessageSysFlag.transactionCommit
  })
  const mq = await client()
  const worker = await mq.consume('T', { group: 'G' }, async (value, { complete }) => {
    await complete({ send: [{ topic: 'Next', value }] })
  })
  t.match(await run(DRAIN), { status: 0 })
  t.equal(a.store.queues.maxOffset('Next', 0), 2, 'steps complete behind the fence')
  t.equal(stateAt(a), 'drained')
  await worker.close()
  t.match(await run('resetOffsetByTime -g G -t T -s 0'), { status: 0 })
  t.equal(stateAt(a), 'draining')
  await eventually(
    async () => (await admin.nameServers.membership()).records.get('b')?.state === 'draining'
  )
  await stop(b)
  t.match(await run('removeBrokerGroup -b b'), { status: 1, text: 'no finished drain' })
})

t.test('the fence outlasts a restart, until addWritePerm', async t => {
  const { a, b, mq, run, fence, send, start, stop } = await twoGroups(t)
  await mq.send('T', 1)
  await fence()
  for (const value of [2, 3]) t.equal((await mq.send('T', value)).queue.brokerName, 'a')
  await until(() => stateAt(a) === 'draining')
  t.match(await run('drainBrokerGroup -b a'), { status: 1, text: 'last writable group' })
  await stop(b)
  const back = await start('b')
  t.match(await send(back).catch(error => error), {
    responseCode: ResponseCode.SERVICE_NOT_AVAILABLE
  })
  await run('addWritePerm -b b')
  await t.resolves(send(back))
  const draining = run('drainBrokerGroup -b b --routeWait 3600')
  await until(() => stateAt(back) === 'read-only')
  await run('addWritePerm -b b')
  t.match(await draining, { status: 1, text: 'cancelled the drain' })
})

t.test("the progress of the wait for producers' routes is that of its time", async t => {
  const { run } = await twoGroups(t)
  const { text } = await run('drainBrokerGroup -b b --routeWait 36000 --timeout 2')
  t.notMatch(text, /routes: [1-9]/)
})

t.test('messages that broadcasting consumers have fetched are not copied', async t => {
  const { a, b, mq, run } = await twoGroups(t)
  const consumer = await mq.consume(
    'T',
    { group: 'All', messageModel: 'broadcasting', offsetDirectory: newDirectory() },
    () => {}
  )
  await until(() => b.consumers.find('All') !== undefined)
  await mq.send('T', 1, AT_B)
  t.match(await run(DRAIN), { status: 0 })
  await consumer.close()
  t.match(await run(DRAIN), { status: 0 })
  t.equal(a.store.queues.maxOffset('T', 0), 0)
})

const SECURED = {
  authenticationEnabled: 'true',
  authorizationEnabled: 'true',
  initAuthenticationUser: JSON.stringify({ username: ADMIN, password: ADMIN }),
  innerClientAuthenticationCredentials: JSON.stringify({ accessKey: 'inner', secretKey: 'secret' }),
  timerMaxDelaySec: '40000000'
}

t.test(
  'a drain with accounts continues after both sides crash between copy and removal',
  withGroups(SECURED, async (t, c) => {
    await c.start('a')
    const b = await c.start('b', { traceTopicEnable: 'true' })
    await c.run('updateTopic -c C -t T')
    const account = { accessKey: ADMIN, secretKey: ADMIN, platform: c.client.platform }
    const mq = await connect(c.cluster.nameServerAddresses, account)
    const send = () => mq.send('T', 1, { ...AT_B, delayMs: 400 * DAY_MS })
    await Promise.all(Array.from({ length: 300 }, send))
    await mq.send(SystemTopic.TRACE, 1)
    const invoke = b.otherGroups.invoke.bind(b.otherGroups)
    const copied = new Promise<void>(resolve => {
      b.otherGroups.invoke = async (name, command, options) => {
        const reply = await invoke(name, command, options)
        if (command.code !== RequestCode.STORE_MOVED_MESSAGES) return reply
        return await new Promise<never>(() => resolve())
      }
    })
    const draining = c.run(DRAIN)
    await copied
    await Promise.all([c.kill('a'), c.kill('b')])
    await c.start('b')
    const a = await c.start('a')
    t.match(await draining, /retries +300 +300 +0\ntraces +1 +1 +0/)
    t.equal(a.store.tables.timers.count, 300)
    await c.kill('b')
    await t.resolves(c.run('removeBrokerGroup -b b'))
  })
)

t.test(
  'owners move with their topics and groups, and the audit trail is named',
  withGroups(SECURED, async (t, c) => {
    const b = await c.start('b')
    for (const line of ['updateTopic -t T', 'updateSubGroup -g G', 'createUser -u shop -p secret'])
      await c.run(`${line} -c C`)
    b.quotas.storage!.topics.claim('T', 'shop')
    b.quotas.storage!.groups.claim('G', 'shop')
    const { topics, groups } = (await c.start('a')).quotas.storage!
    t.match(await c.run(DRAIN), 'Its audit trail ends too')
    t.strictSame([topics.of('T'), groups.of('G')], ['shop', 'shop'])
  })
)

t.test('the console counts jobs and pauses them while a group is down', async t => {
  const { a, b, namesrvAddr, admin, send, start, stop } = await twoGroups(t)
  await admin.topics.putGroup(a.address, { groupName: 'G' })
  await admin.offsets.set(a.address, 'G', { ...AT_B.queue, brokerName: 'a' }, 0)
  await send(a)
  await stop(b)
  const console = await openConsole(t, namesrvAddr)
  await eventually(async () => (await console.json<{ total: number }>('/job-queues')).total === 1)
  const response = await console.post('pauseGroup', { group: 'G' })
  t.match(await response.json(), { error: /\bb\b.*the other broker groups were reached/ })
  const row = { pause: 'paused', counts: { waiting: 1 }, isPartial: true }
  t.match(await console.json('/job-queues'), { rows: [row] })
  const back = await start('b')
  await until(() => back.groups.find('G')?.consumeEnable === false)
})

t.test('the console shows the progress of a drain', async t => {
  const { namesrvAddr, mq, run } = await twoGroups(t)
  await mq.send('T', 1, { ...AT_B, delayMs: DAY_MS })
  await run('wipeWritePerm -b b')
  const shows = async (pattern: RegExp) => {
    // A new console has nothing cached.
    const console = await openConsole(t, namesrvAddr)
    await eventually(async () => pattern.test(await console.text('/')))
  }
  await shows(/The drain of b is not finished.*step 1 of 3.* 0 moved, 1 left.*To be moved/s)
  t.match(await run(DRAIN), { status: 0 })
  await shows(/^(?!.*is not finished).*removeBrokerGroup -b b.* 1 moved, 0 left/s)
})

t.test('unconsumed messages that were moved out of the log reach the other group', async t => {
  const { a, b, mq, run } = await twoGroups(t, { mappedFileSizeCommitLog: '65536' })
  for (let n = 0; n < 12; n++)
    await mq.send('T', platform.random.bytes(9_000).toString('hex'), AT_B)
  const { physicalOffset } = (await b.store.lookups.unit('T', 0, 0))!
  t.ok((await moveAll(b.store, { T: { '*': 0 } })) > physicalOffset)
  const { status, text } = await run(DRAIN)
  t.equal(status, 0, text)
  t.equal(a.store.queues.maxOffset('T', 0), 12)
})
