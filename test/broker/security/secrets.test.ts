// tier: thorough (starts many brokers)
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import t, { type Test } from 'tap'
import { renewKeys } from '../../../src/broker/core/members/keys.ts'
import { type Broker, memberKeyOf, relayKeysOf } from '../../../src/broker/index.ts'
import { Admin, Producer } from '../../../src/client/index.ts'
import { GatewayNotices } from '../../../src/gateway/notices.ts'
import {
  createRealPlatform,
  pause,
  TLS_DEFAULTS,
  writeMemberCertificates
} from '../../../src/platform/index.ts'
import {
  challengeOf,
  introductionRequest,
  membershipProof,
  type RelayedClient,
  RequestCode,
  ResponseCode,
  request
} from '../../../src/protocol/index.ts'
import { freePorts } from '../../helpers/freePorts.ts'
import { thorough } from '../../helpers/needs.ts'
import { useQuickKeys } from '../../helpers/quickKeys.ts'
import { startNameServer } from '../../namesrv/helpers.ts'
import {
  eventually,
  halt,
  leaderOf,
  memberSettings,
  newDirectory,
  platform,
  type Settings,
  serving,
  startBroker,
  TestClient,
  until
} from '../helpers.ts'
import { makeTeams, secretOf, UserClient, withUsers } from './teams.ts'

const [FIRST_KEY, SECOND_KEY] = ['1'.repeat(32), '2'.repeat(32)]

function keyFile(...lines: string[]): string {
  const directory = newDirectory()
  mkdirSync(directory)
  writeFileSync(`${directory}/keys`, lines.join('\n'))
  return `${directory}/keys`
}

function contains(directory: string, text: string): boolean {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .map(name => `${directory}/${name}`)
    .some(path => statSync(path).isFile() && readFileSync(path).includes(text))
}

function adminOf(t: Test, accessKey: string, secretKey = secretOf(accessKey), tls = false): Admin {
  const admin = new Admin({
    nameServers: '127.0.0.1:1',
    accessKey,
    secretKey,
    tls,
    callTimeoutMs: 30_000
  })
  t.teardown(() => admin.close())
  return admin
}

/** Returns whether the broker accepts a proof of membership with this key. */
async function admitsMember(t: Test, { address }: Broker, key: string): Promise<boolean> {
  const link = new TestClient(t, address).remoting.open(address)
  const number = challengeOf(await link.invoke(request(RequestCode.CHALLENGE), 30_000))
  const proof = introductionRequest(membershipProof(key, address, number, null), null)
  return (await link.invoke(proof, 30_000)).code === ResponseCode.SUCCESS
}

t.test(
  'an old password is valid as long as it is kept, and then loses its connections',
  async t => {
    const broker = await startBroker(t, withUsers)
    await serving(broker)
    await makeTeams(broker)
    const { auth } = adminOf(t, 'operator')
    const old = new UserClient(t, broker.address, 'shop')
    await old.heartbeat('shop', { Orders: {} })
    const key = memberKeyOf(broker.secrets)
    await auth.updateUser(
      broker.address,
      { username: 'shop', password: 'new' },
      { keepOldSeconds: 3_600 }
    )
    await old.put('Orders', 'both are valid')
    const renewed = adminOf(t, 'shop', 'new')
    await renewed.invoke(broker.address, RequestCode.GET_MAX_OFFSET, {
      topic: 'Orders',
      queueId: 0
    })
    t.match(await auth.secretsStatus(broker.address), { usersWithOldPassword: ['shop'] })
    t.ok(broker.consumers.find('shop')?.members.size)
    await auth.updateUser(broker.address, { username: 'shop' }, { keepOldSeconds: 1 })
    await until(() => !broker.consumers.find('shop')?.members.size)
    t.match(await old.send('Orders', 'm'), { remark: 'check signature failed.' })
    await renewed.invoke(broker.address, RequestCode.GET_MAX_OFFSET, {
      topic: 'Orders',
      queueId: 0
    })

    t.ok(await admitsMember(t, broker, key))
    await auth.updateUser(broker.address, { username: 'operator', password: 'new' })
    t.notOk(
      await admitsMember(t, broker, key),
      "a super user's new password renews the members' key"
    )
  }
)

t.test('with a key file, no secret is in the store, which is useless without it', async t => {
  const storePathRootDir = newDirectory()
  const settings = { ...withUsers, storePathRootDir }
  const broker = await startBroker(t, { ...settings, secretsKeyPath: keyFile(FIRST_KEY) })
  await serving(broker)
  await makeTeams(broker)
  await new UserClient(t, broker.address, 'shop').put('Orders', 'a message in clear')
  const [key, keyId] = [memberKeyOf(broker.secrets), broker.secrets.activeKeyId]
  await halt(broker)
  t.ok(contains(storePathRootDir, 'a message in clear'))
  t.notOk(contains(storePathRootDir, 'secret of') || contains(storePathRootDir, key))

  let reason = ''
  const thief = await startBroker(t, settings, {
    onFatal: text => {
      reason = text
    }
  })
  await until(() => reason !== '')
  t.match(reason, keyId)
  t.strictSame(thief.auth.users(''), [])
  await halt(thief)

  const initAuthenticationUser = '{"username":"rescue","password":"new"}'
  const secretsKeyPath = keyFile(SECOND_KEY, `lost ${keyId}`)
  const rescued = await startBroker(t, { ...settings, initAuthenticationUser, secretsKeyPath })
  await until(
    () => rescued.auth.user('rescue') !== undefined && rescued.secrets.outdated().length === 0
  )
  t.match(rescued.auth.users(''), { length: 1 }, 'a lost key costs the users')
  t.ok(rescued.auth.acl('User:shop') && memberKeyOf(rescued.secrets), 'but not their policies')
  await t.rejects(startBroker(t, { secretsKeyPath: keyFile('short') }), /line 1 has fewer than 32/)
})

t.test('gateways read each other while their password changes', async t => {
  const gateway = (id: string, secret: string, previousSecret?: string): GatewayNotices<object> =>
    new GatewayNotices({
      id,
      topic: 'T',
      secret,
      previousSecret,
      clock: platform.clock,
      store() {}
    })
  const [old, both, renewed] = [
    gateway('a', 'old'),
    gateway('b', 'new', 'old'),
    gateway('c', 'new')
  ]
  for (const other of [old, renewed]) t.ok(other.read(both.sign({})) && both.read(other.sign({})))
  t.throws(() => renewed.read(old.sign({})), /not from a gateway/)
})

t.test(
  'every secret changes under load on three members with TLS, and no send fails',
  thorough(),
  async t => {
    useQuickKeys(t)
    const directory = newDirectory()
    await writeMemberCertificates(platform.disk, directory, ['n0', 'n1', 'n2'], false)
    const encrypted = createRealPlatform({ ...TLS_DEFAULTS, mode: 'enforcing', connects: true })
    const inner = (secretKey: string, previous?: string): Settings => ({
      innerClientAuthenticationCredentials: JSON.stringify({
        accessKey: 'inner',
        secretKey,
        previous
      })
    })
    const nameServers = await Promise.all(
      [0, 1].map(() =>
        startNameServer(t, { directory, settings: inner('old') as Record<string, string> })
      )
    )
    const ports = nameServers.map(({ server }) => server.port)
    const namesrvAddr = ports.map(port => `127.0.0.1:${port}`).join(';')
    const listenPorts = await freePorts(3)
    const base = await memberSettings(3, { ...withUsers, namesrvAddr, shutdownGraceSeconds: '1' })
    const start = (at: number, more: Settings): Promise<Broker> => {
      const tls = {
        raftTlsKeyPath: `${directory}/n${at}.key`,
        raftTlsCertPath: `${directory}/n${at}.pem`,
        raftTlsCaPath: `${directory}/ca.pem`
      }
      return startBroker(
        t,
        { ...base[at], ...tls, listenPort: String(listenPorts[at]), ...more },
        { platform: encrypted }
      )
    }
    const brokers = await Promise.all(
      base.map((_, at) => start(at, { raftSecret: 'old', ...inner('old') }))
    )
    const rollingRestart = async (more: Settings): Promise<void> => {
      for (const at of brokers.keys()) {
        await brokers[at]!.stop()
        brokers[at] = await start(at, more)
        const { commitIndex } = (await leaderOf(brokers)).store.raft.status()
        await until(() =>
          brokers.every(({ store }) => store.raft.status().appliedIndex >= commitIndex)
        )
      }
    }
    const restartNameServers = async (more: Settings): Promise<void> => {
      for (const [at, port] of ports.entries()) {
        await nameServers[at]!.stop()
        const settings = { ...(more as Record<string, string>), listenPort: String(port) }
        nameServers[at] = await startNameServer(t, { directory, settings })
        for (const { registration } of brokers) registration.registerNow()
        const client = new TestClient(t, `127.0.0.1:${port}`)
        await eventually(
          async () =>
            (await client.invoke(RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic: 'Orders' })).code ===
            0
        )
      }
    }
    await makeTeams(await leaderOf(brokers))
    await (await leaderOf(brokers)).registration.topicsChanged(['Orders'])

    const failures: string[] = []
    let sent = 0
    /** Sends until the returned function is called. */
    const load = async (secretKey: string): Promise<() => Promise<void>> => {
      const producer = new Producer({
        group: 'PG',
        nameServers: namesrvAddr,
        accessKey: 'shop',
        secretKey,
        tls: true,
        sendTimeoutMs: 30_000
      })
      await producer.start()
      let isRunning = true
      const senders = Array.from({ length: 4 }, async () => {
        while (isRunning) {
          await producer.send({ topic: 'Orders', body: 'm' }).then(
            () => sent++,
            error => failures.push(String(error))
          )
          await pause(platform.clock, 10)
        }
      })
      return async () => {
        isRunning = false
        await Promise.all(senders)
        await producer.close()
      }
    }
    const underLoad = async (change: () => Promise<unknown>): Promise<void> => {
      await change()
      const before = sent
      await until(() => sent > before + 20 || failures.length > 0)
    }
    let admin = adminOf(t, 'operator', secretOf('operator'), true)
    const update = (username: string, keepOldSeconds: number, password?: string): Promise<void> =>
      underLoad(() =>
        admin.auth.updateUser(brokers[0]!.address, { username, password }, { keepOldSeconds })
      )

    const stopOld = await load(secretOf('shop'))
    const key = memberKeyOf(brokers[0]!.secrets)
    await restartNameServers(inner('new', 'old'))
    await update('inner', 3_600, 'new')
    const secretsKeyPath = keyFile(FIRST_KEY)
    const renewed = { raftSecret: 'new', secretsKeyPath, ...inner('new') }
    await rollingRestart({ ...renewed, raftPreviousSecret: 'old' })
    await rollingRestart(renewed)
    await update('inner', 0)
    await restartNameServers(inner('new'))

    const isEncrypted = (): boolean =>
      brokers.every(
        ({ secrets }) =>
          secrets.activeKeyId === secrets.keyIds[0] && secrets.outdated().length === 0
      )
    await underLoad(() => until(isEncrypted))
    writeFileSync(secretsKeyPath, `${SECOND_KEY}\n${FIRST_KEY}`)
    await underLoad(() =>
      until(() => brokers.every(({ secrets }) => secrets.keyIds.length === 2) && isEncrypted())
    )
    writeFileSync(secretsKeyPath, SECOND_KEY)

    await update('operator', 0, 'a password that no store has')
    admin = adminOf(t, 'operator', 'a password that no store has', true)
    await update('shop', 3_600, 'new')
    const stopNew = await load('new')
    await stopOld()
    await update('shop', 0)
    await underLoad(() =>
      writeMemberCertificates(platform.disk, directory, ['n0', 'n1', 'n2'], true)
    )

    // A follower's link to the leader outlasts a renewal, without a retry by the client.
    const follower = brokers.find(broker => !broker.term.isActive)!
    const direct = adminOf(t, 'shop', 'new', true)
    const fields = new TestClient(t, '').sendFields('Orders')
    const forwarded = (): Promise<unknown> =>
      direct.invoke(follower.address, RequestCode.SEND_MESSAGE_V2, fields, Buffer.from('m'))
    await forwarded()
    await Promise.all([admin.auth.renewMemberKey(follower.address), forwarded()])
    await underLoad(forwarded)
    await stopNew()

    t.strictSame(failures, [], `none of ${sent} sends failed`)
    const leader = await leaderOf(brokers)
    t.ok(leader.store.queues.maxOffset('Orders', 0) >= sent)
    t.not(memberKeyOf(leader.secrets), key)
    await t.rejects(adminOf(t, 'inner', 'old', true).brokers.config(leader.address), /signature/)
    await t.rejects(
      adminOf(t, 'shop', secretOf('shop'), true).invoke(
        leader.address,
        RequestCode.GET_MAX_OFFSET,
        {
          topic: 'Orders',
          queueId: 0
        }
      ),
      /signature/
    )
    await Promise.all(brokers.map(halt))
    t.notOk(contains(base[0]!['storePathRootDir']!, 'a password that no store has'))
  }
)

t.test(
  "a supervisor relays with a retired key only if it has a secret of the members' files",
  async t => {
    for (const files of [
      { secretsKeyPath: keyFile(FIRST_KEY) },
      { raftSecret: 'a secret of the members' },
      {}
    ] as Settings[]) {
      const broker = await startBroker(t, { ...withUsers, ...files })
      const { address, secrets } = broker
      await serving(broker)
      await until(() => memberKeyOf(secrets) !== '')
      const [key, [relayKey]] = [memberKeyOf(secrets), relayKeysOf(broker)]
      // The retired key stays, as it does while a member is away.
      const put = secrets.put.bind(secrets)
      secrets.put = async (...args) => (args[3] === null ? undefined : put(...args))
      await renewKeys(broker.term, secrets, platform.random)
      const isAdmitted = async (second: string, client: RelayedClient | null): Promise<boolean> => {
        const link = new TestClient(t, address).remoting.open(address)
        const number = challengeOf(await link.invoke(request(RequestCode.CHALLENGE), 30_000))
        const [proof, relayProof] = [key, second].map(each =>
          membershipProof(each, address, number, client)
        )
        return (
          (await link.invoke(introductionRequest(proof!, client, relayProof), 30_000)).code ===
          ResponseCode.SUCCESS
        )
      }
      const client = { host: '203.0.113.7', port: 4000 }
      t.equal(await isAdmitted(relayKey ?? '', client), Object.keys(files).length > 0)
      t.notOk(await isAdmitted(relayKey ?? '', null), 'it is no member')
      t.notOk(
        await isAdmitted(membershipProof('', 'relay', key, null), client),
        'from the log alone'
      )
    }
  }
)
