// tier: thorough (simulates a cluster for each test)
import t from 'tap'
import { type Broker, memberKeyOf, relayKeysOf } from '../../../../../src/broker/index.ts'
import { Admin } from '../../../../../src/client/index.ts'
import { Engine, GrantedPermissions } from '../../../../../src/gateway/index.ts'
import { silentLogger } from '../../../../../src/platform/index.ts'
import {
  challengeOf,
  introductionRequest,
  LanguageCode,
  membershipProof,
  OWN_LANGUAGE,
  RequestCode,
  ResponseCode,
  request,
  signed
} from '../../../../../src/protocol/index.ts'
import {
  ADMIN,
  type SimulatedGroups,
  withGroups
} from '../../scaling/metadataExchange/simulatedGroups.ts'
import { grant, secretOf, withUsers } from './teams.ts'

const SECURED = {
  ...withUsers,
  initAuthenticationUser: JSON.stringify({ username: ADMIN, password: ADMIN }),
  innerClientAuthenticationCredentials: JSON.stringify({ accessKey: 'inner', secretKey: 'inner' })
}
const SLAVE = { brokerName: 'a', brokerId: '1', brokerRole: 'SLAVE' }
const EXPIRED_MS = 20_000
const { SUCCESS, SERVICE_NOT_AVAILABLE, NO_PERMISSION, PULL_RETRY_IMMEDIATELY } = ResponseCode

/** Gives the user `shop` a message. Returns a function that sends its requests, pulls by default. */
async function withShop(c: SimulatedGroups, leader: Broker) {
  await grant(leader, 'shop', ['Topic:T', 'Group:G'])
  for (const line of ['updateTopic -c C -t T -r 1 -w 1', 'updateSubGroup -c C -g G'])
    await c.run(line)
  await c.run('sendMessage -t T -p m')
  await c.pause(1_000)
  const { platform } = c.client
  const { remoting } = new Admin({ nameServers: c.cluster.nameServerAddresses, platform }).caller
  const queue = { consumerGroup: 'G', topic: 'T', queueId: '0', queueOffset: '0' }
  const pull = { ...queue, maxMsgNums: '1', sysFlag: '4', subscription: '*' }
  return (
    { address }: Broker,
    fields: Record<string, string> = {},
    language: number = OWN_LANGUAGE,
    code: number = RequestCode.PULL_MESSAGE
  ) => {
    const command = { ...request(code, { ...pull, ...fields }), language }
    const account = { accessKey: 'shop', secretKey: secretOf('shop') }
    return remoting.invoke(address, signed(command, account), 90_000)
  }
}

const HELD = { sysFlag: '6', suspendTimeoutMillis: '60000', queueOffset: '1' }

function link(c: SimulatedGroups, how: 'block' | 'unblock', name: string, others: string): void {
  for (const other of others) {
    c.cluster.network[how](c.machine(name).ip, c.machine(other).ip)
    c.cluster.network[how](c.machine(other).ip, c.machine(name).ip)
  }
  c.cluster.network.retransmit()
}

t.test(
  'a follower that is cut off confirms no deletion, and stops serving until it is back',
  withGroups(SECURED, async (t, c) => {
    const names = [...'abc']
    const start = (name: string) =>
      c.start(name, {
        brokerName: 'g',
        enableDLegerCommitLog: 'true',
        dLegerGroup: 'g',
        dLegerSelfId: `n${names.indexOf(name)}`,
        dLegerPeers: names.map((each, at) => `n${at}-${c.machine(each).ip}:40911`).join(';')
      })
    const brokers = await Promise.all(names.map(start))
    await c.pause(5_000)
    const leader = brokers.find(({ term }) => term.isActive)!
    const follower = brokers.find(each => each !== leader)!
    const name = names[brokers.indexOf(follower)]!
    const ask = await withShop(c, leader)
    t.match(await ask(follower), { code: SUCCESS })

    link(c, 'block', name, 'abc')
    const text = await c.run('deleteUser -c C -u shop', 1)
    t.equal(text.match(/success/g)?.length, 2)
    t.match(text, `not confirmed by ${follower.address} (it knows no leader)`)
    await c.pause(EXPIRED_MS)
    t.match(await ask(follower), { code: SERVICE_NOT_AVAILABLE })
    const again = { code: PULL_RETRY_IMMEDIATELY, extFields: { nextBeginOffset: /^1$/ } }
    t.match(await ask(follower, { queueOffset: '1' }, LanguageCode.JAVA), again)
    t.match(await ask(follower, HELD), { extFields: { suggestWhichBrokerId: /[1-3]/ } })
    const view = await ask(follower, { offset: '0' }, OWN_LANGUAGE, RequestCode.VIEW_MESSAGE_BY_ID)
    t.equal(view.code, SERVICE_NOT_AVAILABLE)
    t.match(await c.run(`getUser -b ${follower.address} -u shop`, 1), /may be outdated/)
    for (const line of ['raftStatus', 'brokerStatus', 'listAcl'])
      await c.run(`${line} -b ${follower.address}`)

    await c.kill(name)
    const restarted = start(name)
    await c.pause(2_000)
    t.match(await ask(follower), { code: SERVICE_NOT_AVAILABLE }, 'a restart gives no lease')
    link(c, 'unblock', name, 'abc')
    await restarted
    await c.pause(5_000)
    t.match(await c.run('confirmRevocations -c C'), `${follower.address} success`)
    t.match(await ask(follower), { code: NO_PERMISSION })
  })
)

t.test(
  'a slave without its master serves only if the operator allows it, and other groups continue',
  withGroups(SECURED, async (t, c) => {
    const master = await c.start('a')
    const slave = await c.start('b', SLAVE)
    await c.until(() => slave.member.hasState())
    const ask = await withShop(c, master)
    const other = await c.start('c')
    await c.run(`updateTopic -b ${other.address} -t T`)
    await c.pause(EXPIRED_MS)
    t.match(await ask(slave), { code: SUCCESS }, 'an idle master renews the lease')
    link(c, 'block', 'a', 'b')
    const policy = `-b ${other.address} -s User:shop -r Topic:U -d Allow -a`
    await c.run(`createAcl ${policy} Pub,Sub`)
    t.match(await c.run(`createAcl ${policy} Pub`, 1), `not confirmed by ${slave.address}`)
    await c.pause(EXPIRED_MS)
    t.match(await ask(slave), { code: SERVICE_NOT_AVAILABLE })
    await c.kill('a')
    t.match(await c.run(`updateAcl ${policy} Sub`, 1), 'not confirmed by the broker group a')
    await c.run(`updateBrokerConfig -b ${slave.address} -k accountsLeaseMillis -v 0`)
    await c.pause(EXPIRED_MS)
    t.match(await ask(slave), { code: SERVICE_NOT_AVAILABLE }, 'the operator may be revoked too')
    await c.kill('b')
    // Not awaited, because `start` waits for a leader.
    void c.start('b', { ...SLAVE, accountsLeaseMillis: '0' })
    await c.pause(2_000)
    t.match(await ask(slave), { code: SUCCESS })
    t.match(await ask(other), { code: ResponseCode.PULL_NOT_FOUND })
  })
)

t.test(
  'a revocation is confirmed when long polls have ended, and gateways have applied it',
  withGroups(SECURED, async (t, c) => {
    const broker = await c.start('a')
    const ask = await withShop(c, broker)
    const { platform } = c.machine('b').spawn(owner => c.cluster.network.of(owner))
    const settings = { accessKey: 'inner', secretKey: 'inner' } as never
    const nameServers = c.cluster.nameServerAddresses
    const engine = new Engine({ nameServers, settings, platform, logger: silentLogger }, 'T', 1)
    const claimant = {
      accessKey: 'shop',
      address: '10.0.0.1',
      signature: '',
      signedText: '',
      isProven: true
    }
    const ended: string[] = []
    const client = new GrantedPermissions(engine.check!, claimant, () => ended.push('client'))
    t.equal(await client.rejection({ kind: 'send', topic: 'T' }), null)
    ask(broker, HELD).catch(() => ended.push('poll'))
    await c.pause(1_000)
    await c.run('deleteAcl -c C -s User:shop -r Group:G')
    t.strictSame(ended, ['poll'])

    link(c, 'block', 'a', 'b')
    t.match(await c.run('updateUser -c C -u shop -s disable', 1), 'by the proxy or gateway')
    const lastPoll = (): number => broker.accountChanges.pollers().at(-1)?.sequence ?? 0
    const beforeReturn = lastPoll()
    link(c, 'unblock', 'a', 'b')
    // The gateway may have given up its connection, and is not asked until it has a new one.
    while (lastPoll() <= beforeReturn) await c.pause(10)
    await c.run('confirmRevocations -c C')
    t.strictSame(ended, ['poll', 'client'])
  })
)

t.test(
  'an account that may only read the cluster cannot pose as a gateway',
  withGroups(SECURED, async (t, c) => {
    const broker = await c.start('a')
    const ask = await withShop(c, broker)
    await grant(broker, 'shop', ['Cluster:C'], ['Get'])
    const poll = await ask(broker, { poller: 'forged' }, OWN_LANGUAGE, RequestCode.CHECK_ACCESS)
    t.equal(poll.code, SUCCESS)
    t.match(await c.run('confirmRevocations -c C'), `${broker.address} success`)
  })
)

t.test(
  "a new members' key closes the relays that have proven only the old one",
  withGroups({ ...SECURED, raftSecret: 'a secret of the members' }, async (t, c) => {
    const broker = await c.start('a')
    const { platform } = c.client
    const { remoting } = new Admin({ nameServers: c.cluster.nameServerAddresses, platform }).caller
    const client = { host: '203.0.113.7', port: 4000 }
    const relay = async (relayKey: string) => {
      const connection = remoting.open(broker.address)
      const nonce = challengeOf(await connection.invoke(request(RequestCode.CHALLENGE), 1_000))
      const proof = (key: string) => membershipProof(key, broker.address, nonce, client)
      const proofs = introductionRequest(
        proof(memberKeyOf(broker.secrets)),
        client,
        proof(relayKey)
      )
      const account = { accessKey: ADMIN, secretKey: ADMIN }
      for (const each of [proofs, signed(request(RequestCode.GET_ALL_TOPIC_CONFIG), account)])
        t.match(await connection.invoke(each, 1_000), { code: SUCCESS })
      return connection
    }
    const [leaked, supervisor] = [await relay('guessed'), await relay(relayKeysOf(broker)[0]!)]
    await c.pause(2_000)
    t.equal(leaked.closed, false)
    await c.run('renewMemberKey -c C')
    await c.pause(EXPIRED_MS)
    t.strictSame([leaked.closed, supervisor.closed], [true, false])
  })
)

t.test(
  'a new permission for two groups succeeds while a slave is down',
  withGroups(SECURED, async (t, c) => {
    await grant(await c.start('a'), 'shop')
    const slave = await c.start('b', SLAVE)
    await c.until(() => slave.member.hasState())
    const other = await c.start('c')
    await c.kill('b')
    const policy = 'createAcl -c C -s User:shop -r Topic:T -d Allow -a Pub,Sub'
    t.match(await c.run(policy), `${other.address} success`)
    t.match(await c.run(policy, 1), 'not confirmed', 'a repeated change may have revoked')
  })
)
