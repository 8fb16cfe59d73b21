import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Admin, type ClientOptions } from '../../../src/client/index.ts'
import { type Account, shows, visitAmqp, visitConsole, visitMqtt } from './clients.ts'
import { exec, type Manifest, pathOf, pause, until } from './controlPlane.ts'
import { CHART, type Fixture, S3_KEYS } from './fixture.ts'
import { zoneOf } from './kubelet.ts'
import { Load } from './load.ts'
import { volumeOf } from './volumes.ts'

/** Has every character that a shell, JSON or a properties file would take for its own. */
const ODD_PASSWORD = 'a "b" \\c $d \'e\' `f` #g=h&'
/** Default time after which Kubernetes notices a dead node, ms. */
const UNNOTICED_MS = 50_000
const OUTAGE_MS = 30_000

/** The values that keep a release without protection. */
const OPEN =
  'auth.enabled=false,tls.enabled=false,memberTls.generate=false,networkPolicy.enabled=false'

const example = (name: string): string[] => [CHART, '-f', `deploy/kubernetes/examples/${name}.yaml`]
const set = (...values: string[]): string[] => values.flatMap(value => ['--set', value])

function leaderOf({ kubelets }: Fixture, namespace: string): Promise<Manifest> {
  return until('a leader', () => kubelets.pods(namespace, 'ledgermq/leader-of', 'ledgermq')[0])
}

function brokerIds({ kubelets }: Fixture, namespace: string): string[] {
  const pods = kubelets.pods(namespace, 'app.kubernetes.io/component', 'broker')
  return pods.map(({ metadata }) => metadata.uid).sort((a, b) => a.localeCompare(b))
}

/** Deletes a pod, and waits until its successor is ready. */
async function restart(fixture: Fixture, namespace: string, name: string): Promise<void> {
  const path = pathOf('pods', { metadata: { namespace, name } })
  const { metadata } = await fixture.plane.call('DELETE', path)
  await until(name, async () => {
    const pod = await fixture.plane.call('GET', path)
    const { type, status } = pod['status'].conditions[0]
    return pod['metadata'].uid !== metadata.uid && type === 'Ready' && status === 'True'
  })
}

/** Writes to the name servers' table, and reads it after a restart. */
async function keepsTable(fixture: Fixture, namespace: string): Promise<void> {
  const mqadmin = (line: string): Promise<string> =>
    fixture.kubelets.exec(namespace, 'ledgermq-0', 'mqadmin', ...line.split(' '))
  await mqadmin('updateKvConfig -s space -k key -v value')
  await mqadmin('updateTopic -c DefaultCluster -t Ordered -o true')
  await mqadmin('updateOrderConf -t Ordered -m put -v ledgermq:4')
  await restart(fixture, namespace, 'ledgermq-namesrv-0')
  const first = 'ledgermq-namesrv-0.ledgermq-namesrv-pods:9876'
  const text = await until('the table', () =>
    mqadmin(`updateOrderConf -t Ordered -m get -n ${first}`)
  )
  assert.match(text, /ledgermq:4/)
}

async function withAdmin<T>(way: ClientOptions, use: (admin: Admin) => Promise<T>): Promise<T> {
  const admin = new Admin(way)
  return use(admin).finally(() => admin.close())
}

/** Returns the path of the CA that a release has generated. */
function generatedAuthority(fixture: Fixture, at: string): string {
  const path = join(fixture.plane.directory, `generated-${at}.crt`)
  writeFileSync(path, fixture.secret(at, 'ledgermq-server-certificate')['ca.crt']!)
  return path
}

/** Returns the options with which the administrator of a release with default values connects. */
function asAdmin(fixture: Fixture, at: string): ClientOptions & Account {
  return {
    nameServers: `ledgermq-namesrv.${at}.svc:9876`,
    tls: { trustCertPath: generatedAuthority(fixture, at) },
    accessKey: 'admin',
    secretKey: fixture.secret(at, 'ledgermq-credentials')['admin-password']!
  }
}

/** Checks that a release rejects a client without TLS, and one without an account. */
async function rejectsStrangers(at: string, way: ClientOptions & Account): Promise<void> {
  const { tls, accessKey, secretKey, ...open } = way
  const status = (each: Admin) => each.brokers.raftStatus(`ledgermq.${at}.svc:10911`)
  await withAdmin(way, status)
  await assert.rejects(withAdmin({ ...open, accessKey, secretKey }, status), 'a client without TLS')
  await assert.rejects(withAdmin({ ...open, tls: tls! }, status), 'a client without an account')
}

async function kind(fixture: Fixture): Promise<void> {
  const at = 'kind'
  await fixture.namespace(at)
  await fixture.step('install', null, () => fixture.helm('install', at, ...example(at), '--wait'))
  await fixture.step('helm test', null, () => fixture.helm('test', at))
  const admin = asAdmin(fixture, at)
  const generated = (): Manifest[] =>
    ['credentials', 'server-certificate', 'member-certificate'].map(name =>
      fixture.secret(at, `ledgermq-${name}`)
    )
  const secrets = generated()
  await fixture.step('MQTT, console, rejections, KV table', null, async () => {
    await fixture.rolledOut(at)
    await visitMqtt('ledgermq-mqtt.kind.svc', 'Orders/1', admin)
    await visitConsole('ledgermq-console.kind.svc', 'Orders', admin)
    await rejectsStrangers(at, admin)
    const settings = await fixture.kubelets.exec(at, 'ledgermq-0', 'cat', '/tmp/broker.conf')
    assert.match(settings, /^secretsKeyPath=/m)
    await keepsTable(fixture, at)
  })
  await fixture.step('a misspelt value is rejected', null, () =>
    assert.rejects(
      fixture.helm('upgrade', at, CHART, ...set('brokers.stroage.size=1Ti')),
      /stroage/
    )
  )
  const load = await new Load('Orders', [admin]).start()
  await fixture.step('one member to three', load, () =>
    fixture.helm('upgrade', at, ...example(at), ...set('brokers.replicas=3'))
  )
  assert.deepEqual(generated(), secrets, 'the generated Secrets survive an upgrade')
  await fixture.step("the leader's volume is lost", load, async () => {
    const { name } = (await leaderOf(fixture, at))['metadata']
    // The pod has ended, and its successor has not started.
    fixture.kubelets.afterStop.set(`${at}/${name}`, () =>
      exec('find', [volumeOf(`${at}/store-${name}`), '-mindepth', '1', '-delete'])
    )
    await restart(fixture, at, name)
    await fixture.helm('test', at)
  })
  await fixture.verify(load)
  await fixture.helm('uninstall', at)
}

async function company(fixture: Fixture): Promise<void> {
  const at = 'company'
  await fixture.namespace(at)
  await fixture.putSecret(at, 'shop', { password: `${ODD_PASSWORD}\n` })
  await fixture.putSecret(at, 's3', S3_KEYS)
  const values = [...example(at), ...set('backup.suspend=true')]
  const upgrade = (...more: string[]): Promise<string> => {
    values.push(...set(...more))
    return fixture.helm('upgrade', at, ...values)
  }
  await fixture.step('install', null, async () => {
    assert.match(await fixture.helm('install', at, ...values), /ledgermq-namesrv.company.svc:9876/)
  })
  await fixture.step('helm test', null, () => fixture.helm('test', at))
  const passwords = fixture.secret(at, 'ledgermq-credentials')
  const admin = { accessKey: 'admin', secretKey: passwords['admin-password']! }
  const shop = { accessKey: 'shop', secretKey: ODD_PASSWORD }
  const tls = { trustCertPath: await fixture.trust('company') }
  const nameServers = 'ledgermq-namesrv.company.svc:9876'
  await fixture.step('gateways, console, metrics, rejections', null, async () => {
    await fixture.rolledOut(at)
    await visitMqtt('ledgermq-mqtt.company.svc', 'Orders/1', shop)
    await visitAmqp('ledgermq-amqp.company.svc', 'Orders', shop)
    await visitConsole('ledgermq-console.company.svc', 'Orders', admin)
    const targets = fixture.services.endpoints('company/ledgermq-members', 'metrics')
    assert.equal(targets.length, 3)
    for (const { host, port } of targets)
      assert.match(
        await (await fetch(`http://${host}:${port}/metrics`)).text(),
        /ledgermq_raft_term/
      )
    assert.match(await fixture.kubelets.exec(at, 'ledgermq-0', 'mqadmin', 'check'), /^OK/)
    await rejectsStrangers(at, { nameServers, tls, ...admin })
  })
  const ways = [nameServers, 'ledgermq-proxy.company.svc:8080']
  const load = await new Load(
    'Orders',
    ways.map(nameServers => ({ nameServers, tls, ...shop }))
  ).start()
  const pods = brokerIds(fixture, at)
  await fixture.step('larger disks', load, async () => {
    await upgrade('brokers.storage.size=150Gi')
    assert.ok(!fixture.volumes.hurried.has(at))
    for (const pod of ['ledgermq-0', 'ledgermq-1', 'ledgermq-2'])
      assert.match(await fixture.kubelets.exec(at, pod, 'df', '-h', '/home/rocketmq/store'), /150G/)
  })
  await fixture.step('smaller disks are rejected', load, async () => {
    await assert.rejects(fixture.helm('upgrade', at, ...values, ...set('brokers.storage.size=1Gi')))
    assert.match(await fixture.output(at, 'ledgermq-prepare'), /cannot shrink to 1Gi/)
  })
  await fixture.step('rollback to the first size', load, () => fixture.helm('rollback', at, '1'))
  await fixture.step('renewed certificates', load, async () => {
    await fixture.issue(at, 'ledgermq-members-tls', 'ledgermq-members')
    const renewed = await fixture.issue(at, 'ledgermq-tls', 'company')
    const ports = {
      members: 'broker',
      namesrv: 'namesrv',
      proxy: 'grpc',
      mqtt: 'mqtts',
      amqp: 'amqp'
    }
    for (const [service, port] of Object.entries(ports))
      for (const server of fixture.services.endpoints(`${at}/ledgermq-${service}`, port))
        await until(`the certificate of ${service}`, () => shows(server, renewed))
    const members = fixture.secret(at, 'ledgermq-members-tls')['tls.crt']!
    for (const server of fixture.services.endpoints(`${at}/ledgermq-members`, 'raft'))
      await until('the certificate of a member', () => shows(server, members))
  })
  assert.deepEqual(brokerIds(fixture, at), pods, 'no broker was restarted so far')
  await fixture.step('three members to five', load, () => upgrade('brokers.replicas=5'))
  await fixture.step('five members to three', load, () => upgrade('brokers.replicas=3'))
  await fixture.step('another version', load, async () => {
    await upgrade('image.tag=next')
    await fixture.rolledOut(at)
    assert.ok(brokerIds(fixture, at).every(uid => !pods.includes(uid)))
  })
  assert.deepEqual(fixture.secret(at, 'ledgermq-credentials'), passwords)
  await fixture.startStore()
  const stored = load.acknowledged.length
  await fixture.step('backup', load, () => fixture.backUp(at, 'first'))
  await fixture.verify(load)
  await fixture.helm('uninstall', at)
  await fixture.step('restore in another namespace', null, () =>
    restore(fixture, passwords, stored)
  )
}

async function restore(fixture: Fixture, passwords: Manifest, stored: number): Promise<void> {
  const at = 'restored'
  await fixture.namespace(at)
  await fixture.putSecret(at, 'passwords', passwords)
  await fixture.putSecret(at, 's3', S3_KEYS)
  const values = set(
    'tls.enabled=false,auth.existingSecret=passwords,proxies.replicas=0,nameServers.replicas=1',
    'restore.enabled=true,restore.source=s3://backups/ledgermq,restore.group=ledgermq',
    'restore.s3.existingSecret=s3,restore.s3.endpoint=http://s3.example.com:8333'
  )
  await fixture.helm('install', `${at}/ledgermq-2`, CHART, ...values)
  await fixture.helm('test', `${at}/ledgermq-2`)
  const nameServers = 'ledgermq-2-namesrv.restored.svc:9876'
  const way = { nameServers, accessKey: 'admin', secretKey: passwords['admin-password'] }
  const { offsetTable } = await withAdmin(way, admin =>
    admin.topics.stats('ledgermq-2.restored.svc:10911', 'Orders')
  )
  assert.ok(offsetTable.reduce((sum, [, { maxOffset }]) => sum + maxOffset, 0) >= stored)
  await fixture.helm('uninstall', `${at}/ledgermq-2`)
}

async function cloud(fixture: Fixture): Promise<void> {
  const at = 'cloud'
  await fixture.namespace(at)
  await exec('kubectl', ['create', 'priorityclass', 'messaging', '--value=1000'])
  await fixture.putSecret(at, 'ledgermq-passwords', {
    'admin-password': `${ODD_PASSWORD}\n`,
    'inner-password': `inner ${ODD_PASSWORD}`,
    'raft-secret': `raft ${ODD_PASSWORD}`
  })
  await fixture.issue(at, 'ledgermq-certificate', 'company')
  await fixture.issue(at, 'ledgermq-members', 'members')
  const values = [...example(at), ...set('backup.suspend=true')]
  await fixture.step('install', null, () => fixture.helm('install', at, ...values))
  await fixture.step('helm test', null, () => fixture.helm('test', at))
  const brokers = fixture.kubelets.pods(at, 'app.kubernetes.io/component', 'broker')
  assert.deepEqual(new Set(brokers.map(({ spec }) => spec.nodeName)), new Set(['a3', 'b3', 'c3']))
  const outside = {
    nameServers: 'ledgermq-namesrv.mq.example.com:9876',
    tls: { trustCertPath: await fixture.trust('company') },
    accessKey: 'admin',
    secretKey: ODD_PASSWORD
  }
  const route = () => withAdmin(outside, admin => admin.route('Orders'))
  for (const address of (await route()).brokers[0]!.addresses.values())
    assert.match(address, /^ledgermq(-\d)?\.mq\.example\.com:10911$/)
  const load = await new Load('Orders', [outside]).start()
  await fixture.step("the leader's zone is lost", load, async () => {
    const zone = zoneOf(await leaderOf(fixture, at))
    await fixture.kubelets.lose(at, pod => zoneOf(pod) === zone, UNNOTICED_MS)
  })
  await fixture.step('an upgrade is rejected meanwhile', load, async () => {
    const change = set('image.tag=next', 'hooks.healthySeconds=3')
    await assert.rejects(fixture.helm('upgrade', at, ...values, ...change))
    assert.match(await fixture.output(at, 'ledgermq-prepare'), /not ready: .*Nothing was changed/)
  })
  await fixture.step('the zone is back', load, async () => {
    fixture.kubelets.restoreLost()
    await fixture.helm('upgrade', at, ...values)
  })
  await fixture.step('a second group takes half of the queues', load, async () => {
    await fixture.helm('upgrade', at, ...values, '--set-json', 'extraGroups={"b":{}}')
    const { groups } = (await route()).logical!
    assert.equal(groups.filter(name => name === 'ledgermq-b').length, 8)
  })
  await fixture.step('another release shares the name servers', load, async () => {
    const pods = [0, 1, 2].map(n => `ledgermq-namesrv-${n}.ledgermq-namesrv-pods.cloud.svc:9876`)
    const other = set(
      `nameServers.external={${pods.join()}},brokers.replicas=1,proxies.replicas=0`,
      'auth.enabled=true,auth.existingSecret=ledgermq-passwords,externalAccess.enabled=true',
      'tls.enabled=true,tls.existingSecret=ledgermq-certificate'
    )
    await fixture.helm('install', `${at}/other`, CHART, ...other)
    await fixture.helm('test', `${at}/other`)
    const { logical, brokers } = await route()
    assert.equal(logical!.groups.filter(name => name === 'other-ledgermq').length, 5)
    const { addresses } = brokers.find(({ brokerName }) => brokerName === 'other-ledgermq')!
    assert.match(addresses.get(0)!, /^10\.97\./, 'the address of its load balancer')
  })
  await fixture.verify(load)
  await fixture.helm('uninstall', `${at}/other`)
  await fixture.helm('uninstall', at)
}

/** Follows the README to add TLS, then accounts, then new passwords to a running release. */
async function secured(fixture: Fixture): Promise<void> {
  const at = 'secured'
  await fixture.namespace(at)
  const values = set(OPEN, 'proxies.replicas=0,topics[0].name=T,nameServers.minReadySeconds=10')
  const upgrade = (...more: string[]) =>
    fixture.helm('upgrade', at, CHART, ...values, ...set(...more))
  await fixture.step('install', null, () => fixture.helm('install', at, CHART, ...values))
  const nameServers = 'ledgermq-namesrv.secured.svc:9876'
  const plain = await new Load('T', [{ nameServers }]).start()
  values.push(...set('tls.enabled=true,memberTls.generate=true'))
  await fixture.step('TLS is offered', plain, () =>
    upgrade('tls.enforce=false,tls.internal=false,memberTls.enforce=false')
  )
  await fixture.step('servers use it', plain, () => upgrade('tls.enforce=false'))
  await fixture.verify(plain)
  const tls = { trustCertPath: generatedAuthority(fixture, at) }
  const encrypted = await new Load('T', [{ nameServers, tls }]).start()
  await fixture.step('TLS is enforced', encrypted, () => upgrade())
  await fixture.verify(encrypted)
  await fixture.step('accounts', null, () =>
    upgrade('auth.enabled=true,auth.requireRaftSecret=false')
  )
  await fixture.step('new passwords', null, async () => {
    for (const user of ['inner', 'admin']) {
      const change = `mqadmin updateUser -c DefaultCluster -u ${user} -p new-of-${user} -k 3600`
      await fixture.kubelets.exec(at, 'ledgermq-0', ...change.split(' '))
    }
    const passwords = { 'inner-password': 'new-of-inner', 'admin-password': 'new-of-admin' }
    await fixture.putSecret(at, 'ledgermq-credentials', passwords)
    await upgrade('auth.enabled=true,podAnnotations.passwords=second')
    await fixture.helm('test', at)
  })
  await fixture.helm('uninstall', at)
}

/** Makes an operator's mistakes, then stops the API server. No other scenario can run meanwhile. */
async function outage(fixture: Fixture): Promise<void> {
  const at = 'outage'
  await fixture.namespace(at)
  const values = set('proxies.replicas=1,topics[0].name=T,brokers.storage.className=fixed')
  const upgrade = (...more: string[]) =>
    fixture.helm('upgrade', at, CHART, ...values, ...set(...more))
  const kubectl = (line: string) => exec('kubectl', ['-n', at, ...line.split(' ')])
  await fixture.step('install', null, () => fixture.helm('install', at, CHART, ...values))
  const way = asAdmin(fixture, at)
  const load = await new Load('T', [way]).start()
  await fixture.step('a mistake in the settings changes nothing', load, async () => {
    await assert.rejects(upgrade('brokers.config=flushDiskType=SYNC'))
    assert.match(await fixture.output(at, 'ledgermq-prepare'), /brokers.config: flushDiskType/)
    assert.doesNotMatch(fixture.secret(at, 'ledgermq')['broker.conf']!, /flushDiskType/)
  })
  await fixture.step('an upgrade after kubectl scale', load, async () => {
    await kubectl('scale statefulset ledgermq --replicas 4')
    await kubectl('scale deployment ledgermq-proxy --replicas 0')
    await kubectl('rollout status statefulset ledgermq')
    await upgrade()
    assert.equal(brokerIds(fixture, at).length, 3)
  })
  values.push(...set('brokers.storage.size=150Gi'))
  await fixture.step('larger disks of a class that cannot expand', load, async () => {
    await upgrade()
    for (const pod of ['ledgermq-0', 'ledgermq-1', 'ledgermq-2'])
      assert.match(await fixture.kubelets.exec(at, pod, 'df', '-h', '/home/rocketmq/store'), /150G/)
  })
  await fixture.step('the API server is down, and the leader is lost', load, async () => {
    const { uid } = (await leaderOf(fixture, at))['metadata']
    fixture.plane.signal('kube-apiserver', 'SIGSTOP')
    const lost = fixture.kubelets.lose(at, pod => pod['metadata'].uid === uid, 0)
    try {
      await pause(OUTAGE_MS / 2)
      const before = load.acknowledged.length
      await pause(OUTAGE_MS / 2)
      assert.ok(load.acknowledged.length > before, 'sends succeed without the API server')
    } finally {
      fixture.plane.signal('kube-apiserver', 'SIGCONT')
    }
    await lost
  })
  await fixture.step('the API server is back', load, async () => {
    fixture.kubelets.restoreLost()
    await upgrade()
    await until('the Service in the route', async () => {
      const { brokers } = await withAdmin(way, admin => admin.route('T'))
      return brokers[0]!.addresses.get(0) === 'ledgermq.outage.svc:10911'
    })
  })
  await fixture.verify(load)
  await fixture.helm('uninstall', at)
}

/** Upgrades a release of the chart and programs in an earlier clone. */
async function earlier(fixture: Fixture, clone: string): Promise<void> {
  const at = 'earlier'
  await fixture.namespace(at)
  const values = set('proxies.replicas=1,proxies.serviceType=NodePort')
  const old = [`${clone}/${CHART}`, ...values, ...set('image.tag=earlier'), '--wait']
  await fixture.step('install the earlier chart', null, () => fixture.helm('install', at, ...old))
  const way = { nameServers: 'ledgermq-namesrv.earlier.svc:9876' }
  await until('the topic', () =>
    withAdmin(way, admin => admin.createTopic('DefaultCluster', 'T')).then(() => true)
  )
  const load = await new Load('T', [way]).start()
  await fixture.step('protection by the new defaults is rejected', load, async () => {
    await assert.rejects(fixture.helm('upgrade', at, CHART, ...values))
    assert.ok((await fixture.output(at, 'ledgermq-prepare')).includes(`--set ${OPEN}`))
  })
  await fixture.step('upgrade, with larger disks', load, () =>
    fixture.helm(
      'upgrade',
      at,
      CHART,
      ...values,
      ...set(OPEN, 'brokers.storage.size=120Gi'),
      '--wait'
    )
  )
  await fixture.step('KV table, helm test', load, async () => {
    await keepsTable(fixture, at)
    await fixture.helm('test', at)
  })
  await fixture.verify(load)
  await fixture.helm('uninstall', at)
}

/** Follows the guide to install the plain manifests. */
async function plain(fixture: Fixture): Promise<void> {
  const at = 'default'
  const kubectl = (line: string) => exec('kubectl', ['-n', at, ...line.split(' ')])
  await fixture.step('kubectl apply', null, async () => {
    await kubectl('apply -f deploy/kubernetes/secrets.yaml')
    await kubectl('wait --for=condition=complete job/ledgermq-prepare --timeout=5m')
    await kubectl('delete -f deploy/kubernetes/secrets.yaml')
    await kubectl('apply -f deploy/kubernetes/ledgermq.yaml')
    await kubectl('rollout status statefulset ledgermq')
    await leaderOf(fixture, at)
  })
  await fixture.step('rejections', null, () =>
    until('the rejections', () => rejectsStrangers(at, asAdmin(fixture, at)).then(() => true))
  )
  await kubectl('delete -f deploy/kubernetes/ledgermq.yaml')
}

export const SCENARIOS = { kind, company, cloud, secured, outage, plain, earlier }
