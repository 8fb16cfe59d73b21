// tier: fast
import t from 'tap'
import { PasswordGuesses } from '../../../../../src/access/index.ts'
import { memberKeyOf } from '../../../../../src/broker/index.ts'
import type { Origin } from '../../../../../src/protocol/index.ts'
import {
  AclInfo,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  signed,
  UserInfo
} from '../../../../../src/protocol/index.ts'
import { FakeClock } from '../../../../helpers/fakeClock.ts'
import { halt, newDirectory, serving, startBroker, until } from '../../../helpers.ts'
import { grant, makeTeams, UserClient, withUsers } from './teams.ts'

const { SUCCESS, NO_PERMISSION } = ResponseCode

t.test('Update on the cluster reaches neither dangerous settings nor backups', async t => {
  const broker = await startBroker(t, withUsers)
  await serving(broker)
  await makeTeams(broker)
  await grant(broker, 'tuner', ['Cluster:*'], ['Update'])
  await grant(broker, 'archive', ['Cluster:*'], ['Backup'])
  const [tuner, archive, operator] = ['tuner', 'archive', 'operator'].map(
    user => new UserClient(t, broker.address, user)
  ) as [UserClient, UserClient, UserClient]
  const set = async (by: UserClient, lines: string): Promise<number> =>
    (await by.invoke(RequestCode.UPDATE_BROKER_CONFIG, null, Buffer.from(lines))).code
  const dangerous = `authenticationEnabled=false aclEnable=true authorizationWhitelist=25
    storePathRootDir=/tmp objectStoreEndpoint=http://a namesrvAddr=a:1 leaderAddress=a:1 listenPort=1
    raftSecretRequired=false initAuthenticationUser={} protectUnconsumedMessages=false
    maxAnonymousConnections=1 cleanFileForciblyEnable=true`
  for (const line of dangerous.split(/\s+/))
    t.equal(await set(tuner, `maxTopics=99\n${line}`), NO_PERMISSION, line)
  t.not(broker.config.values.maxTopics, 99)
  t.equal(await set(tuner, 'fileReservedTime=48\ndeleteWhen=05'), SUCCESS)
  t.equal(await set(operator, 'authorizationWhitelist=25'), SUCCESS)
  t.equal(await set(archive, 'fileReservedTime=1'), NO_PERMISSION)
  await grant(broker, 'grouper', ['Group:*'], ['All'])
  const alter = async (by: UserClient, attributes: Record<string, string>): Promise<number> => {
    const body = Buffer.from(JSON.stringify({ groupName: 'G', attributes }))
    return (await by.invoke(RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, null, body)).code
  }
  const grouper = new UserClient(t, broker.address, 'grouper')
  t.equal(await alter(grouper, { '+backlog.protected': 'true' }), NO_PERMISSION)
  t.equal(await alter(operator, { '+backlog.protected': 'true' }), SUCCESS)
  t.equal(await alter(grouper, { '-backlog.protected': 'true' }), NO_PERMISSION)
  t.equal(await alter(grouper, { '+backlog.released.topics': 'T' }), NO_PERMISSION)
  t.equal(await alter(grouper, { '+backlog.protected': 'true', '+priority.factor': '1' }), SUCCESS)
  const { DELETE_SUBSCRIPTIONGROUP: one, DELETE_SUBSCRIPTION_GROUP_LIST: list } = RequestCode
  const names = Buffer.from(JSON.stringify({ groupNameList: ['H', 'G'] }))
  const denied = { code: NO_PERMISSION, remark: /delete the protected group G/ }
  t.match(await grouper.invoke(one, { groupName: 'G' }), denied)
  t.match(await grouper.invoke(list, null, names), denied)
  t.equal((await grouper.invoke(one, { groupName: 'H' })).code, SUCCESS)
  t.equal((await operator.invoke(one, { groupName: 'G' })).code, SUCCESS)
  const member = { op: 'add', id: 'n9', raftAddr: '127.0.0.1:1' }
  t.equal((await tuner.invoke(RequestCode.RAFT_CHANGE_MEMBER, member)).code, NO_PERMISSION)

  for (const code of [RequestCode.RAFT_STATUS, RequestCode.RAFT_MAKE_BACKUP])
    t.equal((await archive.invoke(code)).code, SUCCESS)
  t.equal((await tuner.invoke(RequestCode.RAFT_MAKE_BACKUP)).code, NO_PERMISSION)
  const allow = async (resource: string, action: string): Promise<number> => {
    const entries = [{ resource, actions: [action], sourceIps: [], decision: 'allow' }]
    const body = AclInfo.encode({ policies: [{ entries }] })
    return (await tuner.invoke(RequestCode.AUTH_CREATE_ACL, { subject: 'user:tuner' }, body)).code
  }
  t.equal(await allow('Cluster:C', 'backup'), NO_PERMISSION)
  t.equal(await allow('*', 'All'), NO_PERMISSION)
  t.equal(await allow('Topic:*', 'All'), SUCCESS)
  const stolen = { username: 'archive', password: 'mine' }
  const update = tuner.invoke(
    RequestCode.AUTH_UPDATE_USER,
    { username: 'archive' },
    UserInfo.encode(stolen)
  )
  t.equal((await update).code, NO_PERMISSION)
  t.equal(
    (await tuner.invoke(RequestCode.AUTH_DELETE_USER, { username: 'archive' })).code,
    NO_PERMISSION
  )
  const key = memberKeyOf(broker.secrets)
  await operator.invoke(RequestCode.AUTH_DELETE_ACL, { subject: 'User:archive' })
  t.not(memberKeyOf(broker.secrets), key, "whoever loses Backup loses the members' key")
})

t.test('a deleted initial user stays deleted, and a new name recovers access', async t => {
  const settings = { ...withUsers, storePathRootDir: newDirectory() }
  const first = await startBroker(t, settings)
  await until(() => first.auth.user('operator') !== undefined)
  await first.auth.deleteUser('operator')
  await halt(first)
  const innerClientAuthenticationCredentials = '{"accessKey":"rescue","secretKey":"s"}'
  const second = await startBroker(t, { ...settings, innerClientAuthenticationCredentials })
  await until(() => second.auth.user('rescue') !== undefined)
  t.equal(second.auth.user('operator'), undefined)
})

t.test('wrong passwords reveal no user, and delay only new connections of that one', async t => {
  const broker = await startBroker(t, withUsers)
  await serving(broker)
  await makeTeams(broker)
  const [shop, guesser] = [
    new UserClient(t, broker.address, 'shop'),
    new UserClient(t, broker.address, null)
  ]
  await shop.put('Orders', 'm')
  const guess = (accessKey: string): Promise<RemotingCommand> => {
    const command = guesser.command(
      RequestCode.SEND_MESSAGE_V2,
      guesser.sendFields('Orders'),
      Buffer.from('m')
    )
    return guesser.remoting.invoke(
      broker.address,
      signed(command, { accessKey, secretKey: 'guess' }),
      30_000
    )
  }
  const checked = async (name: string): Promise<number> => {
    const responses = await Promise.all(Array.from({ length: 100 }, () => guess(name)))
    return responses.filter(({ remark }) => remark === 'check signature failed.').length
  }
  for (const name of ['shop', 'unknown']) {
    const count = await checked(name)
    t.ok(count >= 7 && count < 15, `${count} of 100 guesses for ${name} are checked`)
  }
  await shop.put('Orders', 'm')
  await new UserClient(t, broker.address, 'shop').put('Orders', 'after the pause')
})

t.test('the pause grows, and holds a right password as it holds a wrong one', async t => {
  const clock = new FakeClock(0)
  const guesses = new PasswordGuesses(clock)
  const from = (remoteHost: string): Origin => ({
    remoteHost,
    remoteHostBytes: Buffer.alloc(8),
    remoteAddress: ''
  })
  const established = from('10.0.0.1')
  guesses.succeeded('shop', established)
  const pauses: number[] = []
  for (let i = 0; i < 12; i++) {
    guesses.failed('shop', from('10.0.0.1'), true)
    t.ok(guesses.allows('shop', established) && guesses.allows('shop', from('10.0.0.2')))
    t.ok(guesses.allows('bank', from('10.0.0.1')))
    const startMs = clock.monotonicMs()
    while (!guesses.allows('shop', from('10.0.0.1'))) clock.advance(50)
    pauses.push(clock.monotonicMs() - startMs)
  }
  t.strictSame(pauses, [0, 0, 0, 0, 0, 50, 100, 200, 400, 800, 1_000, 1_000])
})
