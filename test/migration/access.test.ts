// tier: thorough (a migration for each case)
import { mkdirSync, writeFileSync } from 'node:fs'
import t, { type Test } from 'tap'
import { runMqadmin } from '../../src/admin/index.ts'
import { STORE_COMMANDS } from '../../src/launch/commands/storeCommands.ts'
import { compareAccess } from '../../src/migration/access/compareAccess.ts'
import { aclFile } from '../../src/migration/check/memberFiles.ts'
import type { PlainAcl } from '../../src/migration/live/accounts.ts'
import { RemoteBroker } from '../../src/migration/live/remoteBroker.ts'
import { Findings } from '../../src/migration/verify/findings.ts'
import {
  createRealPlatform,
  TLS_DEFAULTS,
  type TlsSettings,
  trustLoadBalancers
} from '../../src/platform/index.ts'
import { type CertificateOptions, makeCertificate } from '../../src/platform/tls/certificate.ts'
import {
  type Credentials,
  isSignedWith,
  RequestCode,
  ResponseCode,
  request,
  response,
  signed
} from '../../src/protocol/index.ts'
import { newDirectory, platform, startBroker, TestClient } from '../broker/helpers.ts'
import { TIMEOUT_MS } from '../helpers/platform.ts'
import { useQuickKeys } from '../helpers/quickKeys.ts'
import { json } from './controlledGroup.ts'
import { caughtUp, copyOf, copySettings } from './copies.ts'
import { RocketMqMaster } from './rocketmqMaster.ts'

type Tls = Partial<TlsSettings>

const ADMIN = { accessKey: 'operator', secretKey: 'secret-of-operator' }
const SHOP = { accessKey: 'shop-app', secretKey: 'secret-of-shop' }
const inner = { innerClientAuthenticationCredentials: JSON.stringify(ADMIN) }

useQuickKeys(t)
// Lets the tests choose a client's address, and the master read it as RocketMQ 5 does.
trustLoadBalancers(['127.0.0.1'])
t.teardown(() => trustLoadBalancers([]))

/** Returns the settings of a server with a new certificate, followed by `chain`. */
async function certified(options: CertificateOptions, chain = '') {
  const directory = newDirectory()
  const { key, cert } = await makeCertificate({ days: 30, ...options })
  const [keyPath, certPath] = [`${directory}/key`, `${directory}/pem`]
  mkdirSync(directory, { recursive: true })
  writeFileSync(keyPath, key)
  writeFileSync(certPath, cert + chain)
  const server = { ...TLS_DEFAULTS.server, keyPath, certPath }
  return { testMode: false, server, cert, issuer: { name: options.name ?? '', key } }
}

const platformOf = (tls: Tls) => createRealPlatform({ ...TLS_DEFAULTS, ...tls })
const masterWith = (t: Test, tls: Tls = {}) =>
  RocketMqMaster.start(t, 'master-4.9.7.tgz', platformOf(tls).network)

async function migrate(step: string, { address }: { address: string }, ...more: string[]) {
  let text = ''
  const stdout = (part: string): void => {
    text += part
  }
  const env = { LEDGERMQ_ACCESS_KEY: ADMIN.accessKey, LEDGERMQ_SECRET_KEY: ADMIN.secretKey }
  const io = { platform, env, stdout, stderr: stdout }
  const status = await runMqadmin(['migrate', step, '-b', address, ...more], io, STORE_COMMANDS)
  return { status, text }
}

function sendFrom(t: Test, address: string, host: string, account: Credentials | null) {
  const link = new TestClient(t, address).remoting.open(address, { address: host, port: 7 })
  const send = request(
    RequestCode.SEND_MESSAGE_V2,
    { a: 'P', b: 'Fill1', e: '0' },
    Buffer.from('a')
  )
  return link.invoke(signed(send, account), TIMEOUT_MS)
}

t.test('the check reports the TLS of brokers and name servers', async t => {
  const own = await certified({ name: 'localhost' })
  const strict = await masterWith(t, { ...own, mode: 'enforcing', clientCertificate: 'require' })
  const master = await masterWith(t, own)
  master.settings.set('namesrvAddr', strict.address)
  const { text } = await migrate('check', master)
  t.match(text, `${master.address}: permissive, certificate CN=localhost`)
  t.match(text, /Start the new members with its tls.test.mode.enable=false/)
  t.match(text, /new name server with its tls.server.mode=enforcing.+client.auth=require/)
  t.match(await migrate('check', strict), {
    status: 1,
    text: /requires TLS; next: .*mqadmin context/
  })
  const byDefault = await migrate('check', await masterWith(t))
  t.match(byDefault.text, 'permissive, test mode')
  t.notMatch(byDefault.text, 'Clients rely')
})

t.test('TLS differs if a client would lose or gain access', async t => {
  const root = await certified({ name: 'ca', isAuthority: true })
  const { issuer } = root
  const sameName = await certified({ name: 'ca', isAuthority: true })
  const middle = await certified({ name: 'middle', isAuthority: true, issuer })
  const chained = await certified({ issuer: middle.issuer }, middle.cert)
  const own = await certified({ issuer })
  const client = { ...TLS_DEFAULTS.client, trustCertPath: root.server.certPath }
  const server = { ...own.server, verifiesPeer: true }
  const mutual: Tls = { ...own, server, clientCertificate: 'require' }
  const cases: [source: Tls, member: Tls, expected: RegExp][] = [
    [{}, own, /^$/],
    [{ mode: 'disabled' }, {}, /^$/],
    [mutual, mutual, /^$/],
    [own, await certified({ issuer }), /^$/],
    [chained, await certified({ issuer: middle.issuer }, middle.cert), /^$/],
    [chained, await certified({ issuer: middle.issuer }), /lacks the intermediate/],
    [own, await certified({ issuer: sameName.issuer }), /no authority/],
    [own, await certified({ issuer, days: -0.5 }), /has expired/],
    [own, { ...own, testMode: true }, /give it that certificate/],
    [own, { ...own, server: { ...server, keyPath: root.server.keyPath } }, /does not match/],
    [own, mutual, /only the new group requires client/],
    [mutual, own, /RocketMQ requires client/],
    [{}, { mode: 'enforcing' }, /only the new group rejects/],
    [{ mode: 'enforcing' }, {}, /name server .+ needs another.+only RocketMQ rejects plaintext/]
  ]
  for (const [source, member, expected] of cases) {
    const { address } = await masterWith(t, source)
    const config = { settings: { nameServers: [address] } }
    const broker = { platform: platformOf({ ...member, client }), config, access: null }
    const master = new RemoteBroker(address, new TestClient(t, address).remoting, null)
    const findings = new Findings({ source: '', target: '', timeMs: 0, depth: 'all' })
    await compareAccess(broker as never, master, findings)
    t.match(
      findings
        .report(0)
        .differences.map(({ text }) => text)
        .join(),
      expected
    )
  }
})

t.test('a cutover or rollback to another certificate must be forced', async t => {
  const master = await masterWith(t, await certified({ name: 'old' }))
  const platform = platformOf(await certified({ name: 'new' }))
  const broker = await startBroker(t, copySettings(master.address), { platform })
  t.match(await migrate('cutover', broker), { status: 1, text: /DIFFERENCE: access TLS.+ -f/s })
  t.notOk(master.asked.includes(RequestCode.UPDATE_BROKER_CONFIG))
  t.match(await migrate('cutover', broker, '-f'), { status: 0, text: /NOTE: TLS.+CN=old/ })
  const text = /CN=new.+would reject RocketMQ/
  t.match(await migrate('rollback', broker), { status: 1, text })
  t.match(await migrate('rollback', broker, '-f'), { status: 0, text })
})

t.test('the group signs relayed requests for whitelisted clients only', async t => {
  const master = await masterWith(t)
  const admin = { ...ADMIN, admin: true }
  const shop = { ...SHOP, whiteRemoteAddress: '10.2.0.1', defaultTopicPerm: 'PUB' }
  const acl: PlainAcl = { globalWhiteRemoteAddresses: ['10.1.0.*'], accounts: [admin, shop] }
  let reported = acl
  master.settings.set('aclEnable', 'true')
  master.handle(RequestCode.GET_BROKER_CLUSTER_ACL_CONFIG, () =>
    json({
      globalWhiteAddrs: reported.globalWhiteRemoteAddresses,
      plainAccessConfigs: reported.accounts
    })
  )
  master.handle(RequestCode.SEND_MESSAGE_V2, send =>
    response(ResponseCode.SUCCESS, isSignedWith(ADMIN.secretKey, send) ? 'group' : 'client')
  )
  const rocketmqHome = newDirectory()
  mkdirSync(`${rocketmqHome}/conf`, { recursive: true })
  writeFileSync(`${rocketmqHome}/conf/plain_acl.yml`, aclFile(acl))
  const broker = await copyOf(t, master.address, { ...inner, aclEnable: 'true', rocketmqHome })
  const checkSigners = async (): Promise<void> => {
    t.match(await sendFrom(t, broker.address, '10.1.0.1', null), { remark: /^group$/ })
    t.match(await sendFrom(t, broker.address, '10.2.0.1', SHOP), { remark: /^group$/ })
    t.match(await sendFrom(t, broker.address, '10.3.0.1', SHOP), { remark: /^client$/ })
    t.match(await sendFrom(t, broker.address, '10.2.0.1', null), { remark: /No accessKey/ })
  }
  await caughtUp(broker)
  await checkSigners()
  for (const step of ['cutover', 'rollback']) {
    reported = { globalWhiteRemoteAddresses: [], accounts: [admin, SHOP] }
    const text = /globalWhiteRemoteAddresses is.+whiteRemoteAddress of shop.+defaultTopicPerm of/s
    t.match(await migrate(step, broker), { status: 1, text })
    reported = acl
    t.match(await migrate(step, broker), { status: 0 })
  }
  await checkSigners()
  reported = { ...acl, accounts: [{ ...admin, topicPerms: ['Fill1=SUB'] }] }
  t.match(await migrate('check', master), { status: 1, text: /would restrict whitelisted/ })
})

t.test('a master with policies gets the address of a relayed client', async t => {
  const master = await masterWith(t)
  master.settings.set('authorizationEnabled', 'true')
  master.handle(RequestCode.SEND_MESSAGE_V2, (_, { remoteHost }) => response(0, remoteHost))
  const broker = await copyOf(t, master.address)
  await caughtUp(broker)
  for (const host of ['10.1.0.1', 'fd00::1'])
    t.equal((await sendFrom(t, broker.address, host, null)).remark, host)
})

t.test('the cutover names the clients that have not arrived', async t => {
  const master = await masterWith(t)
  const connectionSet = ['early', 'late'].map(clientId => ({ clientId, clientAddr: '10.1.0.1:7' }))
  master.handle(RequestCode.GET_ALL_PRODUCER_INFO, () =>
    json({ data: { Shop: [{ clientId: 'lost', remoteIP: '/10.2.0.1:7' }] } })
  )
  let group: string | undefined
  master.handle(RequestCode.GET_CONSUMER_CONNECTION_LIST, ({ extFields }) => {
    group ??= extFields!['consumerGroup']
    return json({ connectionSet: group === extFields!['consumerGroup'] ? connectionSet : [] })
  })
  await migrate('check', master)
  const broker = await copyOf(t, master.address)
  const arrive = (id: string) =>
    new TestClient(t, broker.address, id).heartbeat(group!, { Fill1: {} })
  await caughtUp(broker)
  await arrive('early')
  const { text } = await migrate('cutover', broker)
  t.match(text, /1 of 3 have arrived.+ARRIVED: lost at 10.2.0.1:7, group Shop\nNOT ARRIVED: late/s)
  await arrive('late')
  t.same((await migrate('status', broker)).text.match(/NOT ARRIVED: \w+/g), ['NOT ARRIVED: lost'])
})
