// tier: default
import { readdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { updatedText } from '../../src/admin/init/templates.ts'
import { readTlsSettings } from '../../src/launch/startup/tlsSettings.ts'
import { assertTrustIsChosen } from '../../src/launch/startup/tlsTrust.ts'
import { issueCertificate, makeAuthority } from '../../src/platform/index.ts'
import { makeCertificate } from '../../src/platform/tls/certificate.ts'
import { useQuickKeys } from '../helpers/quickKeys.ts'
import { workstation } from './workstation.ts'

useQuickKeys(t)
const THREE = '-m 10.0.0.11,10.0.0.12,10.0.0.13'

t.test('each machine gets its own files, and no key of an authority', async t => {
  const { init, files, home, read, certificate, context } = workstation(t)
  const { status, text } = await init('-m 10.0.0.11,mq-2.example,fd00::13 --with mqtt --aliases lb')
  t.equal(status, 0, text)
  t.match(text, 'now use the context prod')
  t.match(text, /name servers +10\.0\.0\.11:9876;mq-2\.example:9876\n +MQTT.*\n.*clients-ca\.pem/)
  t.match(
    read('prod/fd00__13/conf/broker.conf'),
    'dLegerPeers=n0-10.0.0.11:40911;n1-mq-2.example:40911;n2-[fd00::13]:40911\ndLegerSelfId=n2'
  )
  t.match(read('prod/prometheus.yml'), "['10.0.0.11:5557', 'mq-2.example:5557', '[fd00::13]:5557']")
  const { passwords, secretsKey } = JSON.parse(read('prod/cluster.json'))
  t.match(context(), { accessKey: 'admin', secretKey: passwords.admin })
  t.equal(context().tls.trustCertPath, `${home}/prod/clients-ca.pem`)

  const all = Object.entries(files())
  const authorityKeys = all.filter(([path]) => path.endsWith('/ca.key')).map(([, key]) => key)
  t.equal(authorityKeys.length, 2)
  const secrets = [...Object.values<string>(passwords), secretsKey, 'PRIVATE KEY']
  t.equal(new Set(secrets).size, 5)
  for (const [path, content] of all) {
    if (authorityKeys.includes(content)) t.match(path, /^prod\/authorities\//)
    if (secrets.some(secret => content.includes(secret)))
      t.equal(statSync(join(home, path)).mode & 0o777, 0o600, path)
  }
  for (const secret of secrets) t.notMatch(text, secret)

  const server = certificate('prod/fd00__13/conf/server.pem')
  t.ok(server.checkIP('fd00::13') && server.checkHost('lb'))
  t.ok(server.verify(certificate('prod/clients-ca.pem').publicKey))
  const members = certificate('prod/fd00__13/conf/ca.pem').publicKey
  t.ok(certificate('prod/10.0.0.11/conf/member.pem').verify(members))
  t.notOk(server.verify(members), "a server's certificate does not admit to the group")

  t.match(readTlsSettings({ ROCKETMQ_HOME: `${home}/prod/10.0.0.11` }), {
    mode: 'enforcing',
    testMode: false,
    connects: true,
    server: { keyPath: '/etc/ledgermq/server.key' },
    client: { verifiesPeer: true, trustCertPath: '/etc/ledgermq/clients-ca.pem' }
  })
  writeFileSync(`${home}/prod/10.0.0.11/conf/tls.conf`, 'tls.server.keyPath=/server.key')
  const withoutAuthority = readTlsSettings({ ROCKETMQ_HOME: `${home}/prod/10.0.0.11` })
  t.throws(() => assertTrustIsChosen(withoutAuthority), /trustCertPath/)
  await init(THREE, 'other')
  t.notMatch(read('other/cluster.json'), passwords.admin)
})

t.test('each proxy, gateway and console has its own account, which the brokers create', async t => {
  const { init, read } = workstation(t)
  await init(THREE)
  const broker = read('prod/10.0.0.13/conf/broker.conf')
  await init('--with proxy,mqtt,amqp')
  t.equal(read('prod/10.0.0.13/conf/broker.conf'), broker, 'later gateways change no broker')
  const setting = (path: string, key: string): string | undefined =>
    new RegExp(`^${key}=(.*)`, 'm').exec(read(`prod/${path}`))?.[1]
  const accountIn = (path: string, prefix = '') => ({
    accessKey: setting(path, `${prefix}accessKey`),
    secretKey: setting(path, `${prefix}secretKey`)
  })
  const accounts = ['10.0.0.11/conf', '10.0.0.12/conf'].flatMap(conf => [
    JSON.parse(
      JSON.parse(read(`prod/${conf}/rmq-proxy.json`)).innerClientAuthenticationCredentials
    ),
    accountIn(`${conf}/mqtt.conf`),
    accountIn(`${conf}/amqp.conf`)
  ])
  accounts.push(accountIn('10.0.0.11/conf/console.properties', 'rocketmq.config.'))
  t.equal(new Set(accounts.flatMap(Object.values)).size, 14)
  t.strictSame(
    Object.fromEntries(accounts.map(each => [each.accessKey, each.secretKey])),
    JSON.parse(setting('10.0.0.13/conf/broker.conf', 'serverCredentials')!)
  )
  const { peerSecret } = JSON.parse(read('prod/cluster.json'))
  for (const host of [11, 12])
    t.equal(setting(`10.0.0.${host}/conf/mqtt.conf`, 'peerSecret'), peerSecret)
})

t.test('a file of an earlier version gets an optional setting once it has a value', async t => {
  const update = (current: string) => updatedText(current, 'a=1\n#b=\n', 'a=1\nb=2\n')
  t.strictSame(update('a=1\n'), { text: 'a=1\nb=2\n', missed: [] })
  t.strictSame(update('b=3\na=1\n'), { text: 'b=3\na=1\n', missed: ['b=2'] })
})

t.test('another run keeps secrets and edits, and restores a missing file', async t => {
  const { init, files, edit, home } = workstation(t)
  await init(THREE)
  edit('prod/10.0.0.12/conf/broker.conf', 'PROM', 'DISABLE\nfileReservedTime=1')
  edit('prod/10.0.0.12/conf/ca.pem', '-----BEGIN', '# ours\n-----BEGIN')
  edit('.config/ledgermq/contexts.json', '"admin"', '"alice"')
  const before = files()
  t.match(await init('-m 10.0.0.13,10.0.0.12,10.0.0.11'), { status: 0, text: /up to date/ })
  rmSync(`${home}/prod/10.0.0.11/conf/namesrv.conf`)
  await init('')
  t.strictSame(files(), before)

  await init('--renew')
  const changed = Object.entries(files()).filter(([path, text]) => before[path] !== text)
  const paths = changed.map(([path]) => path).filter(path => path !== 'prod/10.0.0.12/conf/ca.pem')
  t.equal(paths.length, 12)
  for (const path of paths) t.match(path, /conf\/(member|server)\.(key|pem)$/)
})

t.test('another run adds a group with the same accounts', async t => {
  const { init, files, read } = workstation(t)
  await init(THREE)
  const before = files()
  const { text } = await init('-g broker-b -m 10.0.0.21,10.0.0.22,10.0.0.23')
  t.match(text, 'mqadmin spreadTopics -b broker-b')
  const changed = Object.keys(before).filter(path => read(path) !== before[path])
  t.strictSame(changed, ['prod/cluster.json', 'prod/prometheus.yml'])
  const [first, added] = ['11', '21'].map(host => `prod/10.0.0.${host}/conf`)
  t.match(read(`${added}/broker.conf`), /^innerClient.*/m.exec(read(`${first}/broker.conf`))![0])
  t.match(read(`${added}/broker.conf`), 'dLegerGroup=broker-b\ndLegerPeers=n0-10.0.0.21:40911;')
  t.equal(read(`${added}/environment`), read(`${first}/environment`))
  t.not(read(`${added}/ca.pem`), read(`${first}/ca.pem`), 'each group admits only its members')
  t.match(await init('--remove'), { status: 1, text: /broker-a has the name servers/ })
  await init('-g broker-b --remove')
  for (const path of changed) t.equal(read(path), before[path])
  t.match(await init('-g broker-c -m 10.0.0.21'), { status: 1, text: /from an earlier machine/ })
})

t.test('another run replaces a machine, which inherits the id and the edits', async t => {
  const { init, files, edit, read, certificate, context } = workstation(t)
  await init(THREE)
  for (const host of [11, 12]) edit(`prod/10.0.0.${host}/conf/broker.conf`, 'PROM', 'LOG')
  edit('prod/10.0.0.13/conf/environment', ':9876', ':9876;10.0.0.99:9876')
  const { text } = await init('-m 10.0.0.12,10.0.0.13,10.0.0.14')
  t.match(text, 'mqadmin raftUpdateMember -b 10.0.0.12:10911 -i n0 -a 10.0.0.14:40911')
  t.match(text, /10.0.0.13\/conf\/environment keeps.*NAMESRV_ADDR=10.0.0.14:9876,10.0.0.12:9876/)
  t.match(read('prod/10.0.0.13/conf/environment'), '10.0.0.99')
  t.match(read('prod/10.0.0.14/conf/broker.conf'), /n0-10.0.0.14:.*dLegerSelfId=n0.*=LOG/s)
  t.match(read('prod/10.0.0.12/conf/broker.conf'), /n0-10.0.0.14:.*dLegerSelfId=n1.*=LOG/s)
  t.ok(certificate('prod/10.0.0.14/conf/server.pem').checkIP('10.0.0.14'))
  t.equal(context().nameServers, '10.0.0.14:9876;10.0.0.12:9876')
  const stale = Object.entries(files()).filter(entry => entry.join().includes('10.0.0.11'))
  t.strictSame(
    stale.map(([path]) => path),
    ['prod/10.0.0.13/conf/environment']
  )
  const more = '-m 10.0.0.12,10.0.0.13,10.0.0.14'
  t.match((await init(`${more},10.0.0.15`)).text, 'raftAddMember -b 10.0.0.14:10911 -i n3')
  t.match((await init(more)).text, 'raftRemoveMember -b 10.0.0.14:10911 -i n3')
})

t.test("a company's certificate serves all machines, also later ones", async t => {
  const { init, write, read, files } = workstation(t)
  const root = await makeCertificate({ name: 'root', isAuthority: true })
  const issuer = { name: 'root', key: root.key }
  const middle = await makeCertificate({ name: 'middle', isAuthority: true, issuer })
  const own = await issueCertificate(middle, 'mq', ['*.mq.example'])
  const expired = await makeCertificate({ days: -0.5, issuer })
  const other = await makeAuthority('other')
  const texts = {
    'root.pem': root.cert,
    'chain.pem': own.cert + middle.cert,
    'own.pem': own.cert,
    'own.key': own.key,
    'expired.pem': expired.cert,
    'expired.key': expired.key,
    'other.pem': other.cert,
    'other.key': other.key,
    'both.pem': root.cert + root.key,
    'bare.cer': root.cert.replace(/-----.*\n/g, '')
  }
  for (const [name, text] of Object.entries(texts)) write(name, text)
  const given = (cert: string, key: string, ca: string) =>
    init(`-m a.mq.example,b.mq.example,c --certFile ~/${cert} --keyFile ~/${key} --caFile ~/${ca}`)
  for (const [cert, key, ca, error] of [
    ['own.pem', 'own.key', 'root.pem', /lack its issuer "CN=middle"/],
    ['chain.pem', 'own.key', 'other.pem', /lack its issuer "CN=root"/],
    ['chain.pem', 'other.key', 'root.pem', /does not match its key/],
    ['chain.pem', 'own.pem', 'root.pem', /key must be in PEM format/],
    ['own.key', 'own.key', 'root.pem', /no certificate/],
    ['expired.pem', 'expired.key', 'root.pem', /valid only from/],
    ['chain.pem', 'own.key', 'both.pem', /has a private key/],
    ['chain.pem', 'own.key', 'bare.cer', /authorities must be in PEM format/],
    ['missing.pem', 'own.key', 'root.pem', /missing\.pem/]
  ] as const)
    t.match(await given(cert, key, ca), { status: 1, text: error })
  t.same(files(), texts, 'nothing is written')

  const { status, text } = await given('chain.pem', 'own.key', 'root.pem')
  t.equal(status, 0)
  t.strictSame(text.match(/does not name \S+/g), ['does not name c:'])
  await init('-m a.mq.example,b.mq.example,d.mq.example')
  t.equal(read('prod/d.mq.example/conf/server.pem'), texts['chain.pem'])
  t.equal(read('prod/clients-ca.pem'), root.cert)
  t.match(await given('other.pem', 'other.key', 'other.pem'), { status: 1, text: /secrets\.md/ })
})

t.test('bad input gets an error, and nothing is written', async t => {
  const { init, files, home, write } = workstation(t)
  const rejects = async (cases: Record<string, RegExp>, directory?: string): Promise<void> => {
    const before = files()
    for (const [words, text] of Object.entries(cases))
      t.match(await init(words, directory), { status: 1, text }, words)
    t.strictSame(files(), before)
  }
  await rejects({
    '': /name the machines/,
    '-m a,,b': /"" is not the name/,
    '-m a,b,A': /a is named twice/,
    '-m a,b,a:10911': /a is named twice/,
    '-m 10.0.0.256': /not the name or IP address/,
    '-m 10.0.11': /not the name or IP address/,
    '-m 0.0.0.0': /not the name or IP address/,
    '-m a;b;c': /not the name or IP address/,
    '-m ../a': /not the name or IP address/,
    '-m authorities': /authorities/,
    '-m a:40911': /use a port from/,
    '-m a,a:10913': /same ports/,
    '-m 127.0.0.1,127.0.0.2': /same ports/,
    '-m localhost,b,c': /loopback/,
    '-m a -g a/b': /use a letter/,
    '-m a -c 1': /use a letter/,
    '-m a --with kafka': /use proxy, mqtt, amqp/,
    '-m a --aliases a/b': /not the name/,
    '-m a --certFile a': /together/
  })
  t.strictSame(readdirSync(home), [])
  await init(THREE)
  await rejects({
    '-m 10.0.0.21,10.0.0.22,10.0.0.23': /another group with -g/,
    '-m 10.0.0.11,10.0.0.22,10.0.0.23': /one at a time/,
    '-g broker-b -m 10.0.0.13,10.0.0.22,10.0.0.23': /same ports/,
    '-c Other': /directory of DefaultCluster/,
    '-g broker-b --remove': /has no group broker-b/,
    '-g broker-b --remove -m 10.0.0.21': /has no group broker-b/,
    '--inPlace': /without --inPlace/
  })
  await rejects({ [THREE]: /has other files/ }, '.config')
  await rejects({ [THREE]: /the context prod exists/ }, 'elsewhere/prod')
  rmSync(`${home}/prod/authorities/servers/ca.key`)
  await rejects({ '-m 10.0.0.12,10.0.0.13,10.0.0.14': /ca\.key is missing/ })
  write('prod/cluster.json', '{}')
  await rejects({ [THREE]: /cluster\.json is damaged/ })
})
