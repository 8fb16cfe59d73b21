// tier: default
/** A name server with accounts accepts the users of the brokers, within their policies. */
import t, { type Test } from 'tap'
import { runMqadmin } from '../../src/admin/index.ts'
import type { Broker } from '../../src/broker/index.ts'
import { silentLogger } from '../../src/platform/index.ts'
import {
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  request,
  signed
} from '../../src/protocol/index.ts'
import { RemotingClient } from '../../src/remoting/index.ts'
import { secretOf, withUsers } from '../broker/features/access/accounts/teams.ts'
import {
  eventually,
  halt,
  newDirectory,
  platform,
  startBroker,
  TIMEOUT_MS
} from '../broker/helpers.ts'
import { startNameServer } from './helpers.ts'

const INNER = {
  innerClientAuthenticationCredentials: '{"accessKey":"inner","secretKey":"secret of inner"}'
}
const ENTRY = { namespace: 'owners', key: 'Orders', value: 'shop' }

async function secured(t: Test) {
  const { server } = await startNameServer(t, {
    directory: newDirectory(),
    settings: { ...withUsers, ...INNER }
  })
  const namesrvAddr = `127.0.0.1:${server.port}`
  const client = new RemotingClient({ ...platform, logger: silentLogger })
  t.teardown(() => client.close())
  const send = (user: string, command: RemotingCommand, secretKey = secretOf(user)) =>
    client.invoke(namesrvAddr, signed(command, { accessKey: user, secretKey }), TIMEOUT_MS)
  const run = async (user: string, line: string) => {
    let text = ''
    const print = (more: string): void => {
      text += more
    }
    const account = { LEDGERMQ_ACCESS_KEY: user, LEDGERMQ_SECRET_KEY: secretOf(user) }
    const env = { NAMESRV_ADDR: namesrvAddr, ...account }
    const io = { stdout: print, stderr: print, env, platform }
    return { status: await runMqadmin(line.split(' '), io), text }
  }
  const start = async (brokerClusterName: string, access = withUsers): Promise<Broker> => {
    const names = { brokerClusterName, brokerName: `${brokerClusterName}-a` }
    const broker = await startBroker(t, { namesrvAddr, ...names, ...access, ...INNER })
    const topic = brokerClusterName
    await eventually(async () => (await run('operator', `topicRoute -t ${topic}`)).status === 0)
    return broker
  }
  return { send, run, start }
}

function addUser({ auth }: Broker, username: string, userType = 'Super'): Promise<void> {
  return auth.putUser(username, () => ({ username, password: secretOf(username), userType }))
}

t.test('an operator with a personal account deletes a topic and its route', async t => {
  const { run, start, send } = await secured(t)
  const broker = await start('C')
  await addUser(broker, 'anna')
  t.match(await run('anna', 'updateTopic -c C -t Orders -o true'), { status: 0 })
  t.match(await run('anna', 'deleteTopic -c C -t Orders'), { status: 0 })
  t.match(await run('anna', 'topicRoute -t Orders'), { status: 1 })
  t.match(await run('anna', 'updateNamesrvConfig -k orderMessageEnable -v true'), { status: 0 })

  const put = (user: string, secret?: string) =>
    send(user, request(RequestCode.PUT_KV_CONFIG, ENTRY), secret)
  const wrong = { code: ResponseCode.NO_PERMISSION, remark: 'check signature failed.' }
  t.has(await put('anna', 'mistyped'), wrong)
  t.has(await put('nobody'), wrong)
  const digests = request(RequestCode.GET_PASSWORD_DIGESTS, { username: 'inner' })
  t.has(await send('anna', digests), wrong, "the brokers' requests need the file's account")

  await broker.auth.putUser('operator', () => ({
    username: 'operator',
    password: 'new',
    userType: 'Super'
  }))
  const responses = await Promise.all(Array.from({ length: 4 }, () => put('operator', 'new')))
  for (let round = 0; round < 20; round++) responses.push(await put('operator', 'new'))
  t.strictSame(new Set(responses.map(({ code }) => code)), new Set([0]), 'a changed password works')
  await broker.auth.deleteUser('anna')
  t.has(await put('anna'), wrong, 'a deleted user is rejected at once')

  await halt(broker)
  t.match((await put('operator', 'new')).remark, /no leader of a broker group could check/)
  t.equal((await put('inner')).code, 0)
})

t.test('a team changes the routes of its own topics only', async t => {
  const { run, start, send } = await secured(t)
  const broker = await start('C')
  await addUser(broker, 'shop', 'Normal')
  await run('operator', 'createAcl -c C -s User:shop -r Topic:shop-* -a All -d Allow')
  t.match(await run('shop', 'updateTopic -c C -t shop-orders -o true'), { status: 0 })
  t.match(await run('shop', 'deleteTopic -c C -t shop-orders'), { status: 0 })
  t.match(await run('shop', 'topicRoute -t shop-orders'), { status: 1 })
  for (const command of [
    request(RequestCode.DELETE_TOPIC_IN_NAMESRV, { topic: 'Billing' }),
    request(RequestCode.PUT_KV_CONFIG, { ...ENTRY, key: 'shop-orders' }),
    request(RequestCode.PUT_KV_CONFIG, { ...ENTRY, namespace: 'ORDER_TOPIC_CONFIG' }),
    request(RequestCode.WIPE_WRITE_PERM_OF_BROKER, { brokerName: 'C-a' })
  ])
    t.match(await send('shop', command), { code: 16, remark: /User:shop has no permission/ })
})

t.test('the users of one cluster do not change another that shares the name server', async t => {
  const { start, send } = await secured(t)
  const [own] = await Promise.all([start('C'), start('D'), start('Open', {})])
  await addUser(own, 'anna')
  const codeOf = async (code: number, fields: Record<string, string>): Promise<number> =>
    (await send('anna', request(code, fields))).code
  const deletion = RequestCode.DELETE_TOPIC_IN_NAMESRV
  t.equal(await codeOf(deletion, { topic: 'T', clusterName: 'C' }), 0)
  t.equal(await codeOf(deletion, { topic: 'T', clusterName: 'D' }), 16)
  t.equal(await codeOf(deletion, { topic: 'T', clusterName: 'Open' }), 16)
  t.equal(await codeOf(deletion, { topic: 'T', clusterName: 'C', brokerName: 'D-a' }), 16)
  t.equal(await codeOf(deletion, { topic: 'T' }), 16)
  t.equal(await codeOf(RequestCode.PUT_KV_CONFIG, { ...ENTRY, clusterName: 'C' }), 16)
})
