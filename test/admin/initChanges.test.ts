// tier: thorough (makes many certificates)
/** `mqadmin init` for shared machines, a recovery, a migration and a rotation. */
import { existsSync, mkdirSync } from 'node:fs'
import t from 'tap'
import { initCluster } from '../../src/admin/index.ts'
import { createRealPlatform } from '../../src/platform/index.ts'
import { useQuickKeys } from '../helpers/quickKeys.ts'
import { workstation } from './workstation.ts'

useQuickKeys(t)
const HOSTS = ['10.0.0.11', '10.0.0.12', '10.0.0.13']
const THREE = `-m ${HOSTS}`
const NEW = '-m 10.0.0.21,10.0.0.22,10.0.0.23'
const ADOPT = '--adopt ~/n0.conf,~/n1.conf,~/n2.conf'

t.test('each printed endpoint is one address, which all clients can verify', async t => {
  const { text } = await workstation(t).init(`${THREE} --with proxy`)
  t.match(text, /proxy \(gRPC\) +10.0.0.11:8081 or 10.0.0.12:8081\n/)
})

t.test(
  'groups share the folders of their machines, and have their leaders on different ones',
  async t => {
    const { init, read, home, files } = workstation(t)
    await init(THREE)
    const { status, text } = await init('--groups 3')
    t.equal(status, 0, text)
    t.match(
      text,
      /one at a time.*10.0.0.13 +broker-a n2: broker; broker-b n2.*spreadTopics -b broker-c/s
    )
    const conf = 'prod/10.0.0.12/conf'
    t.match(read(`${conf}/broker.conf`), /^preferredLeaderId=n0$/m)
    t.match(read(`${conf}/broker-b.broker.conf`), /^preferredLeaderId=n1$/m)
    t.match(
      read(`${conf}/broker-c.broker.conf`),
      /listenPort=10951.*ledgermq\/broker-c.store.*n1-10.0.0.12:40951.*broker-c.member.key.*Id=n2/s
    )
    t.not(read(`${conf}/broker-b.ca.pem`), read(`${conf}/ca.pem`))
    t.equal(read('prod/prometheus.yml').match(/:55\d7/g)?.length, 9)
    const before = files()
    t.match(await init('--groups 3'), { status: 0, text: /up to date/ })
    t.match(await init('--groups 2'), { status: 1, text: /run 3 groups/ })
    t.match(await init('--groups 0'), { status: 1, text: /from 1 to 26/ })
    t.match(await init('-g broker-d -m a:10911,a:10931'), { status: 1, text: /two members on a/ })
    t.strictSame(files(), before)

    const replaced = await init('-m 10.0.0.11,10.0.0.14,10.0.0.13')
    for (const port of [40_911, 40_931, 40_951])
      t.match(replaced.text, `-i n1 -a 10.0.0.14:${port}`)
    t.strictSame(
      Object.entries(files()).filter(entry => entry.join().includes('10.0.0.12')),
      []
    )
    const grown = await init('-m 10.0.0.11,10.0.0.14,10.0.0.13,10.0.0.15')
    t.equal(grown.text.match(/raftAddMember .* -i n3/g)?.length, 3)

    await init('-g broker-b --remove')
    t.notOk(existsSync(`${home}/prod/10.0.0.11/conf/broker-b.broker.conf`))
    t.match(read('prod/10.0.0.11/conf/broker-c.broker.conf'), /broker-c.store.*LeaderId=n1/s)
  }
)

t.test('a group that owns the folders of another one cannot leave', async t => {
  const { init } = workstation(t)
  await init(THREE)
  await init(`-g broker-b ${NEW} --groups 2`)
  t.match(await init('-g broker-b --remove'), { status: 1, text: /broker-c on 10.0.0.21 .* first/ })
})

t.test('a lost cluster gets folders for new addresses, with its secrets and edits', async t => {
  const { init, read, edit, lost, context, certificate } = workstation(t)
  await init(`${THREE} --groups 2`)
  edit('prod/10.0.0.11/conf/broker.conf', 'PROM', 'LOG')
  const key = read('prod/10.0.0.11/conf/secrets.key')
  lost.add('10.0.0.11').add('10.0.0.12')
  t.match(await init(NEW), { status: 1, text: /add --recover/ }, 'a machine still runs')
  lost.add('10.0.0.13')
  t.match(await init(NEW), { status: 0, text: /restore broker-a, broker-b .*--restore BACKUPS/s })
  t.equal(read('prod/10.0.0.21/conf/secrets.key'), key)
  t.match(read('prod/10.0.0.21/conf/broker.conf'), /n0-10.0.0.21:.*=LOG.*^raftJoin=true/ms)
  t.match(read('prod/10.0.0.23/conf/broker-b.broker.conf'), /n2-10.0.0.23:40931.*^raftJoin=true/ms)
  t.ok(certificate('prod/10.0.0.23/conf/server.pem').checkIP('10.0.0.23'))
  t.equal(context().nameServers, '10.0.0.21:9876;10.0.0.22:9876')
  t.match(await init('--recover -m 10.0.0.21,10.0.0.32,10.0.0.33'), { status: 0 })
  t.match(await init(`--recover ${NEW}`, 'new'), { status: 1, text: /directory of the lost/ })
})

/** Writes the files of a DLedger group as an editor on Windows does. */
function writeGroup(write: (path: string, text: string) => void, more: string = ''): void {
  for (const n of [0, 1, 2]) {
    const text = `\uFEFFbrokerClusterName = Shop
      brokerName=RaftNode00
      listenPort=3091${n}
      namesrvAddr=10.0.0.1:9876;10.0.0.2:9876
      storePathRootDir=/data/rocketmq
      enableDLegerCommitLog=true\t
      dLegerGroup=RaftNode00
      dLegerPeers=${HOSTS.map((host, at) => `n${at}-${host}:40911`).join(';')}
      dLegerSelfId=n${n}
      fileReservedTime=${n === 2 ? 24 : 48}
      ${more}`
    write(`n${n}.conf`, text.replace(/\n */g, '\r\n'))
  }
}

t.test('an adopted group keeps its names, settings, name servers and clients', async t => {
  const { init, read, write, context, home } = workstation(t)
  writeGroup(write)
  const { status, text } = await init(`${ADOPT} --with proxy`)
  t.equal(status, 0, text)
  t.match(text, /differ in fileReservedTime.*check -b 10.0.0.11:30910.*cutover -b 10.0.0.11:20911/s)
  const conf = 'prod/10.0.0.12/conf'
  const masters = 'rocketmqMaster=10.0.0.11:30910;10.0.0.12:30911;10.0.0.13:30912'
  for (const line of [
    'brokerClusterName=Shop',
    'brokerName=RaftNode00',
    'fileReservedTime=48',
    masters
  ])
    t.ok(read(`${conf}/broker.conf`).split('\n').includes(line), line)
  t.notMatch(read(`${conf}/broker.conf`), /\/data|^authentication|^inner/m)
  t.notMatch(read(`${conf}/rmq-proxy.json`), 'Credentials')
  t.match(read(`${conf}/tls.conf`), 'tls.server.mode=permissive\ntls.enable=false')
  t.match(read(`${conf}/environment`), 'NAMESRV_ADDR=10.0.0.1:9876,10.0.0.2:9876\n')
  t.notOk(existsSync(`${home}/${conf}/namesrv.conf`))
  t.strictSame(context(), { nameServers: '10.0.0.1:9876;10.0.0.2:9876', tls: false })
  t.match(await init(ADOPT), { status: 0, text: /up to date/ })

  t.match(await init('--migrated --with namesrv'), { status: 0 })
  t.notMatch(read(`${conf}/broker.conf`), /^rocketmqMaster/m)
  t.match(read(`${conf}/environment`), '=10.0.0.11:19876,10.0.0.12:19876,10.0.0.1:9876,')
  await init('--nameServers none --groups 2')
  t.equal(context().nameServers, '10.0.0.11:19876;10.0.0.12:19876')
  t.match(read(`${conf}/broker-a.broker.conf`), 'fileReservedTime=48')
})

t.test("an adopted group keeps RocketMQ's accounts", async t => {
  const { init, read, write, context } = workstation(t)
  writeGroup(write, 'aclEnable=true')
  t.match(await init(`${ADOPT} ${NEW}`), { status: 1, text: /add its plain_acl.yml/ })
  const acl = `accounts:
  - { accessKey: application, secretKey: of-application }
  - { accessKey: operator, secretKey: 0123456789, admin: true }\n`
  write('plain_acl.yml', acl)
  await init(`${ADOPT} ${NEW}`)
  t.equal(read('prod/10.0.0.23/conf/plain_acl.yml'), acl)
  t.match(read('prod/10.0.0.23/conf/broker.conf'), /^aclEnable=true.*"secretKey":"0123456789"/ms)
  t.match(context(), { accessKey: 'operator', secretKey: '0123456789' })

  writeGroup(write, 'authenticationEnabled=true')
  t.match(await init(ADOPT, 'users'), { status: 1, text: /set LEDGERMQ_ACCESS_KEY/ })
  await init(`${ADOPT} ${NEW}`, 'users', {
    LEDGERMQ_ACCESS_KEY: 'root',
    LEDGERMQ_SECRET_KEY: 'of-root'
  })
  t.match(read('users/10.0.0.21/conf/console.properties'), 'accessKey=root')
})

t.test('files that are not one whole DLedger group are rejected', async t => {
  const { init, write, edit, home } = workstation(t)
  const rejects = async (words: string, text: RegExp, change = ['', '']): Promise<void> => {
    writeGroup(write)
    edit('n0.conf', change[0]!, change[1]!)
    t.match(await init(words), { status: 1, text }, String(text))
  }
  await rejects('--adopt ~/n0.conf,~/n1.conf', /no file has dLegerSelfId=n2/)
  await rejects('--adopt ~/none.conf', /none.conf/)
  await rejects(ADOPT, /lacks enableDLeger/, ['Log=true', 'Log=false'])
  await rejects(ADOPT, /differ in brokerName/, ['Name=RaftNode00', 'Name=Other'])
  await rejects(ADOPT, /needs name servers/, ['namesrvAddr', '#'])
  await rejects(`${ADOPT} ${THREE}`, /RocketMQ uses 10.0.0.11:40911/)
  await rejects(`${ADOPT} -g broker-a`, /keeps its name/)
  await rejects(`${ADOPT} --requireTls`, /--certFile/)
  await rejects(`${THREE} --migrated`, /has not replaced/)
  t.notOk(existsSync(`${home}/prod`))
  await init(`${NEW} -c Shop`)
  await rejects(ADOPT, /its own accounts and TLS/)
})

t.test('a rotation replaces all secrets of the servers, and keeps the old key', async t => {
  const { init, read, edit, files, home } = workstation(t)
  mkdirSync(`${home}/prod`)
  t.match(await init('--rotate'), { status: 1, text: /no cluster yet/ })
  await init(`${THREE} --with proxy,mqtt`)
  const conf = 'prod/10.0.0.11/conf'
  edit(`${conf}/rmq-proxy.json`, '}"\n', '}",\n  "maxMessageSize": 1024\n')
  const [old, certificate] = [JSON.parse(read('prod/cluster.json')), read(`${conf}/server.pem`)]
  const step = (rotation: 'begin' | 'resume' | 'revoke') =>
    initCluster(createRealPlatform(), { directory: `${home}/prod`, rotation })
  const { layout, warnings } = await step('begin')
  t.strictSame(warnings, [])
  t.has(layout.passwords, { admin: old.passwords.admin, console: old.passwords.console })
  t.equal(read(`${conf}/secrets.key`), `${layout.secretsKey}\n${old.secretsKey}\n`)
  t.not(read(`${conf}/server.pem`), certificate)
  t.match(read(`${conf}/namesrv.conf`), `"previous":"${old.passwords.inner}","previousValidUntil"`)
  t.match(read(`${conf}/mqtt.conf`), `previousSecretKey=${old.peerSecret}`)
  t.equal(JSON.parse(read(`${conf}/rmq-proxy.json`)).maxMessageSize, 1024)
  t.has((await step('resume')).layout, {
    passwords: layout.passwords,
    secretsKey: layout.secretsKey
  })

  await step('revoke')
  const texts = Object.values(files()).join()
  for (const secret of [old.passwords.inner, old.peerSecret, ...Object.values(old.serverPasswords)])
    t.notMatch(texts, secret)
})
