// tier: default; needs: helm
/** The manifests that Helm renders from the chart. `scripts/suite.sh kubernetes` installs them. */
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import process from 'node:process'
import t from 'tap'
import { parse } from 'yaml'
import type { CommandContext } from '../../../src/admin/index.ts'
import { validateConfigs } from '../../../src/launch/kubernetes/configs.ts'
import type { Hook, Plan } from '../../../src/launch/kubernetes/hook.ts'
import { assertGradualProtection } from '../../../src/launch/kubernetes/protection.ts'
import { platform } from '../../broker/helpers.ts'
import { needs } from '../../helpers/needs.ts'
import type { Manifest } from './controlPlane.ts'
import { EFFECTS, type Rendered } from './effects.ts'
import { CHART, objectsOf, render, template } from './rendering.ts'

const read = (path: string): string => readFileSync(path, 'utf8')

/** Merges objects at every depth. */
function merged(base: Manifest, more: Manifest): Manifest {
  const result = { ...base }
  for (const [key, value] of Object.entries(more))
    result[key] = value?.constructor === Object ? merged(base[key] ?? {}, value) : value
  return result
}

/** The values that keep a release without protection. */
const OPEN = {
  auth: { enabled: false },
  tls: { enabled: false },
  memberTls: { generate: false },
  networkPolicy: { enabled: false }
}

const planOf = ({ get }: Rendered): Plan => {
  const { env } = get('Job', '-prepare')['spec'].template.spec.containers[0]
  return JSON.parse(env.find(({ name }: Manifest) => name === 'LEDGERMQ_PLAN').value)
}

const EVERY_PART = {
  mqtt: { enabled: true },
  amqp: { enabled: true },
  console: { enabled: true },
  backup: { enabled: true, destination: '/backups' },
  extraGroups: { b: {} }
}

t.test(
  "the chart's copies equal their sources: scripts/release/check-chart.sh writes them",
  async t => {
    for (const name of ['grafana.json', 'ledgermq.rules.yml'])
      t.ok(read(`${CHART}/files/${name}`) === read(`deploy/prometheus/${name}`), name)
    for (const name of ['kind', 'company', 'cloud'])
      t.ok(
        read('docs/operating/kubernetes.md').includes(
          read(`deploy/kubernetes/examples/${name}.yaml`)
        ),
        name
      )
    const { version } = JSON.parse(read('package.json'))
    t.equal(parse(read(`${CHART}/Chart.yaml`)).appVersion, version)
  }
)

t.test("each value in the README's table has a check of its effect", async t => {
  const rows = read(`${CHART}/README.md`).matchAll(/^\| \d+ \| [^|]+ \| `([^`]+)`/gm)
  t.strictSame(
    [...rows].map(([, name]) => name),
    Object.keys(EFFECTS)
  )
})

t.test(
  'each of these values has its effect, which is missing without it',
  needs('helm'),
  async t => {
    const effects = Object.entries(EFFECTS)
    const without = render(EVERY_PART)
    const all = render(effects.reduce<Manifest>((sum, [, [own]]) => merged(sum, own), EVERY_PART))
    t.equal(all.pods.length, 12)
    for (const [name, [, check, expected]] of effects) {
      t.strictSame(check(all), expected, name)
      t.strictNotSame(
        await (async () => check(without))().catch(() => null),
        expected,
        `no ${name}`
      )
    }
  }
)

t.test('the plain manifests and the schema are up to date', needs('helm'), async t => {
  const plain = objectsOf(template({}, 'ledgermq', '--no-hooks'))
  t.strictSame(objectsOf(read('deploy/kubernetes/ledgermq.yaml')), plain)
  const job = execFileSync(process.execPath, ['scripts/release/secrets-job.js'], {
    input: template({}),
    encoding: 'utf8'
  })
  t.strictSame(objectsOf(read('deploy/kubernetes/secrets.yaml')), objectsOf(job))
  const schema = execFileSync(process.execPath, ['scripts/release/chart-schema.js'], {
    encoding: 'utf8'
  })
  t.strictSame(JSON.parse(read(`${CHART}/values.schema.json`)), JSON.parse(schema))
})

t.test('a backup that hangs is ended, so that later ones run', needs('helm'), async t => {
  const deadlineOf = (backup: Manifest): unknown => {
    const { spec } = render(merged(EVERY_PART, { backup })).get('CronJob', '-backup')
    return spec.jobTemplate.spec.activeDeadlineSeconds
  }
  t.strictSame([deadlineOf({}), deadlineOf({ timeoutSeconds: 2_000_000 })], [21_600, 2_000_000])
})

t.test('every hook has a deadline', needs('helm'), async t => {
  const { all } = render({ hooks: { deadlineSeconds: 900_000 } })
  const hooks = all.filter(({ kind }) => kind === 'Job' || kind === 'Pod')
  t.strictSame(
    hooks.map(({ spec }) => spec.activeDeadlineSeconds),
    Array(4).fill(900_000)
  )
})

t.test(
  'proxies advertise their Service, unless the values name another address',
  needs('helm'),
  async t => {
    const addressOf = (config: Manifest): string => {
      const { stringData } = render({ proxies: { config } }).get('Secret', '-proxy')
      return JSON.parse(stringData['rmq-proxy.json']).remotingAccessAddr
    }
    t.equal(addressOf({}), 'ledgermq-proxy.default.svc')
    t.equal(addressOf({ remotingAccessAddr: 'mq.example.com' }), 'mq.example.com')
  }
)

t.test(
  'with accounts, each server that acts for users names its cluster',
  needs('helm'),
  async t => {
    const chart = render(merged(EVERY_PART, { clusterName: 'Own', auth: { enabled: true } }))
    for (const part of ['proxy', 'mqtt', 'amqp', 'console'])
      t.match(
        JSON.stringify(chart.get('Secret', `-${part}`)['stringData']),
        /ClusterName\W+Own/i,
        part
      )
  }
)

t.test('the prepare hook rejects invalid settings of each part', needs('helm'), async t => {
  const validate = async (values: Manifest): Promise<string> => {
    const secret = render(merged(EVERY_PART, values)).get('Secret', '-prepare')
    const env = { LEDGERMQ_CONFIGS: secret['stringData'].configs }
    const printed: unknown[] = []
    const note = (...line: unknown[]) => printed.push(...line.slice(1))
    await validateConfigs({ io: { env }, platform, note } as unknown as CommandContext)
    return printed.join(' ')
  }
  for (const name of ['kind', 'company', 'cloud'])
    t.equal(
      await validate(parse(read(`deploy/kubernetes/examples/${name}.yaml`), { merge: true })),
      '',
      name
    )
  t.match(await validate({ brokers: { config: 'fileReservdTime=1' } }), /fileReservdTime has no/)
  const error = await validate({
    brokers: { config: 'flushDiskType=SYNC' },
    nameServers: { config: 'listenPort=none' },
    proxies: { config: { grpcServerPort: 'none' } },
    mqtt: { config: 'mqttPort=none' }
  }).catch(String)
  for (const value of ['brokers', 'extraGroups.b', 'nameServers', 'proxies', 'mqtt'])
    t.match(String(error).split('\n')[0], `${value}.config: `, 'mqadmin prints one line')
  await t.rejects(validate({ brokers: { config: 'listenPort=20911' } }), /must be 10911/)
  await t.rejects(validate({ brokers: { config: 'storePathRootDir=/tmp' } }), /on the volume/)
})

t.test('brokers get the encryption key as a file, also for a restore', needs('helm'), async t => {
  const auth = { enabled: true, encryptionSecret: 'key' }
  const { get, broker } = render({ auth, restore: { enabled: true, source: '/backups' } })
  const { containers, initContainers, volumes } = broker['spec']
  const volume = volumes.find(({ secret }: Manifest) => secret?.secretName === 'key')
  for (const { volumeMounts } of [...containers, ...initContainers]) {
    const { mountPath } = volumeMounts.find(({ name }: Manifest) => name === volume.name)
    const setting = `secretsKeyPath=${mountPath}/${volume.secret.items[0].path}\n`
    t.match(get('Secret')['stringData']['broker.conf'], setting)
  }
})

t.test('the same values render the same text, without a cluster', needs('helm'), async t => {
  const values = parse(read('deploy/kubernetes/examples/company.yaml'))
  const first = template(values)
  t.ok(template(values) === first)
})

t.test(
  'fields that Kubernetes cannot change stay those of the first chart',
  needs('helm'),
  async t => {
    const { get, pods } = render({ ...EVERY_PART, commonLabels: { team: 'a' } })
    const labels = (component: string) => ({
      'app.kubernetes.io/name': 'ledgermq',
      'app.kubernetes.io/instance': 'ledgermq',
      'app.kubernetes.io/component': component
    })
    const { selector, serviceName, podManagementPolicy, volumeClaimTemplates } =
      get('StatefulSet')['spec']
    t.strictSame(
      [selector.matchLabels, serviceName, podManagementPolicy],
      [labels('broker'), 'ledgermq-members', 'Parallel']
    )
    const spec = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '100Gi' } } }
    t.strictSame(volumeClaimTemplates, [{ metadata: { name: 'store' }, spec }])
    t.strictSame(get('StatefulSet', '-namesrv')['spec'].selector.matchLabels, labels('namesrv'))
    t.strictSame(get('Deployment', '-proxy')['spec'].selector.matchLabels, labels('proxy'))
    const brokers = pods.filter(
      pod => pod['metadata'].labels['app.kubernetes.io/component'] === 'broker'
    )
    t.equal(brokers.length, 1, 'the first group selects no pod of another one')
  }
)

t.test('more members, larger disks and another group restart no pod', needs('helm'), async t => {
  const before = render({ auth: { enabled: true }, brokers: { replicas: 1 } })
  const brokers = { replicas: 5, storage: { size: '1Ti' } }
  const after = render({ auth: { enabled: true }, brokers, extraGroups: { b: {} } })
  t.strictSame(after.broker, before.broker)
  t.strictSame(after.get('StatefulSet', '-namesrv'), before.get('StatefulSet', '-namesrv'))
})

t.test("a group's own values override those for all groups", needs('helm'), async t => {
  const { get } = render({
    brokers: { config: 'brokerName=first\nfileReservedTime=1', onePerNode: true },
    extraGroups: { b: { config: 'fileReservedTime=2', onePerNode: false, replicas: 0 } }
  })
  const settings = (suffix: string): Manifest => {
    const lines: string[] = get('Secret', suffix)['stringData']['broker.conf'].split('\n')
    return Object.fromEntries(lines.map(line => line.split('=')))
  }
  t.hasStrict(settings(''), { brokerName: 'first', fileReservedTime: '1' })
  t.hasStrict(settings('-b'), { brokerName: 'ledgermq-b', fileReservedTime: '2' })
  const { replicas, template } = get('StatefulSet', '-b')['spec']
  t.equal(replicas, 0)
  t.notOk(template.spec.affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution)
})

t.test('a drain applies to one group, and hooks can list all groups', needs('helm'), async t => {
  const { get, broker } = render({
    brokers: { drain: true },
    extraGroups: { b: {}, c: { drain: true } }
  })
  const { env } = get('Job', '-revert')['spec'].template.spec.containers[0]
  const plan = JSON.parse(env.find(({ name }: Manifest) => name === 'LEDGERMQ_PLAN').value)
  t.strictSame(
    plan.groups.map(({ drains }: Manifest) => drains),
    [true, false, true]
  )
  const labels = Object.fromEntries(plan.selector.split(',').map((each: string) => each.split('=')))
  t.hasStrict(get('StatefulSet', '-b')['metadata'].labels, labels)
  t.strictSame(broker, render({}).broker, 'no pod restarts')
  const ended = { brokers: { drain: true, replicas: 0 }, extraGroups: { b: { replicas: 3 } } }
  const { spec } = render(merged(EVERY_PART, ended)).get('CronJob', '-backup')
  t.match(spec.jobTemplate.spec.template.spec.containers, [{ name: 'backup-b' }])
})

t.test('the longest release name yields valid and distinct names', needs('helm'), async t => {
  const more = { extraGroups: { longest: { replicas: 16 } }, externalAccess: { enabled: true } }
  const values = merged(
    merged(parse(read('deploy/kubernetes/examples/company.yaml')), EVERY_PART),
    more
  )
  const { all } = render(values, 'a'.repeat(53))
  const limits: Manifest = { StatefulSet: 52, CronJob: 52 }
  const tooLong = all.filter(({ kind, metadata }) => metadata.name.length > (limits[kind] ?? 63))
  t.strictSame(tooLong, [])
  t.equal(new Set(all.map(({ kind, metadata }) => `${kind}/${metadata.name}`)).size, all.length)
})

t.test("Roles name their objects, and hooks keep the API's authority", needs('helm'), async t => {
  const extraEnv = [{ name: 'NODE_EXTRA_CA_CERTS', value: '/own.crt' }]
  const { all, get } = render({ externalAccess: { enabled: true }, extraEnv })
  const rules = all.flatMap(({ kind, rules }) => (kind === 'Role' ? rules : []))
  t.strictSame(
    rules.filter(({ resourceNames }) => !resourceNames?.length),
    [
      ['', 'pods'],
      ['apps', 'statefulsets'],
      ['', 'pods']
    ].map(([group, kind]) => ({ apiGroups: [group], resources: [kind], verbs: ['list'] }))
  )
  const { env } = get('Job', '-prepare')['spec'].template.spec.containers[0]
  t.match(env.findLast(({ name }: Manifest) => name === extraEnv[0]!.name).value, /serviceaccount/)
})

t.test('mistakes in values are rejected, and the message names them', needs('helm'), async t => {
  const mistakes: [Manifest, RegExp][] = [
    [{ brokers: { stroage: { size: '1Ti' } } }, /stroage/],
    [{ extraGroups: { b: { storage: { sise: '1Ti' } } } }, /sise/],
    [{ brokers: { storage: { size: '100GB' } } }, /size/],
    [{ extraGroups: { proxy: {} } }, /extraGroups/],
    [{ proxies: { ingress: { enabled: true } } }, /needs a host/],
    [{ ...OPEN, brokers: { drain: true }, hooks: { enabled: false } }, /drain needs hooks/],
    [{ brokers: { drain: true, replicas: 0 }, extraGroups: { b: {} } }, /extraGroups.b.replicas/],
    [{ tls: { enabled: false, existingSecret: 'mine' } }, /tls.enabled=true/],
    [{ auth: { enabled: false }, externalAccess: { enabled: true } }, /networkPolicy.clients/],
    [{ console: { enabled: true, login: false, service: { type: 'NodePort' } } }, /ingressContr/],
    [{ auth: { existingSecret: 'a' }, nameServers: { external: ['a:1'] } }, /the same CA/],
    [{ auth: { existingSecret: 'a' }, hooks: { enabled: false } }, /A hook makes the certificate/],
    [{ auth: { enabled: true }, hooks: { enabled: false } }, /A hook makes the passwords/],
    [{ monitoring: { prometheusRule: { enabled: true, without: ['X'] } } }, /no alert X/]
  ]
  for (const [values, message] of mistakes) t.throws(() => template(values), message)
})

t.test(
  'by default, every server has accounts, TLS and a network policy',
  needs('helm'),
  async t => {
    for (const externalAccess of [{}, { enabled: true, domain: 'mq.example.com' }]) {
      const chart = render({ ...EVERY_PART, externalAccess })
      for (const { kind, metadata, spec } of chart.all) {
        if (kind !== 'StatefulSet' && kind !== 'Deployment') continue
        const { name } = metadata
        const pod = JSON.stringify(spec.template.spec)
        t.match(pod, /"name":"ledgermq-credentials"/, name)
        t.match(pod, /-Dtls.enable=true .*-Dtls.client.authServer=true/, name)
        if (!name.endsWith('console')) t.match(pod, '-Dtls.server.mode=enforcing', name)
        t.ok(chart.get('NetworkPolicy', name.replace('ledgermq', ''))['spec'], name)
        const volumes = spec.template.spec.volumes.flatMap(({ secret }: Manifest) => secret ?? [])
        for (const { secretName, items } of volumes)
          if (secretName.endsWith('-certificate'))
            t.notOk(items.some(({ key }: Manifest) => key === 'ca.key'))
      }
      t.match(chart.get('Secret')['stringData']['broker.conf'], /raftTlsRequired=true/)
      t.match(chart.get('Secret', '-console')['stringData']['console.conf'], /loginRequired=true/)
      const [servers] = planOf(chart).certificates
      t.ok(servers?.hosts?.includes('ledgermq-proxy.default.svc'))
      t.equal(servers?.hosts?.includes('*.mq.example.com'), 'domain' in externalAccess)
    }
  }
)

t.test(
  'the default network policy admits outsiders only where the values invite them',
  needs('helm'),
  async t => {
    const publicPorts = (values: Manifest): number[] =>
      render(merged(EVERY_PART, values))
        .all.flatMap(({ kind, spec }) => (kind === 'NetworkPolicy' ? (spec.ingress ?? []) : []))
        .flatMap(({ from, ports }) => (from.length === 0 ? ports : []))
        .map(({ port }) => port)
    const exposed = {
      externalAccess: { enabled: true },
      amqp: { service: { type: 'LoadBalancer' } },
      console: { ingress: { enabled: true, host: 'console.example.com' } }
    }
    t.strictSame(publicPorts({}), [])
    t.strictSame(new Set(publicPorts(exposed)), new Set([10911, 10909, 9876, 5672, 8082]))
    const networkPolicy = { clients: [], ingressControllers: [] }
    t.strictSame(publicPorts({ ...exposed, networkPolicy }), [])
  }
)

t.test('an open release is secured only by the steps of the README', needs('helm'), async t => {
  const upgrade = (running: Rendered, next: Rendered): Promise<void> => {
    const objects: Manifest = {
      'statefulsets/ledgermq': running.get('StatefulSet'),
      'networkpolicies/ledgermq': running.get('NetworkPolicy')['spec']
    }
    const api = { find: async (resource: string) => objects[resource] ?? null }
    return assertGradualProtection({ api, plan: planOf(next) } as unknown as Hook)
  }
  const [open, secured] = [render(OPEN), render({})]
  const keep =
    'auth.enabled=false,tls.enabled=false,memberTls.generate=false,networkPolicy.enabled=false'
  await t.rejects(upgrade(open, secured), new RegExp(`^.*"--set ${keep}"`))
  await t.resolves(upgrade(open, open))
  const steps = [
    { ...OPEN, tls: { enforce: false, internal: false }, memberTls: { enforce: false } },
    { ...OPEN, tls: { enforce: false }, memberTls: {} },
    { auth: { requireRaftSecret: false }, networkPolicy: { clients: [{ podSelector: {} }] } }
  ].map(values => render(values))
  let running = open
  for (const next of [...steps, secured]) {
    await t.resolves(upgrade(running, next))
    running = next
  }
  const tls = { verify: false }
  const selfSigned = render({ ...OPEN, tls, hooks: { enabled: false } })
  await t.rejects(upgrade(selfSigned, render({ ...OPEN, tls: {} })), /"--set tls.verify=false"/)
  await t.resolves(upgrade(selfSigned, render({ ...OPEN, tls })))
})
