/** The table of the chart's README: values, where their effect shows, and what is there then. */
import type { Manifest } from './controlPlane.ts'

export interface Rendered {
  readonly all: readonly Manifest[]
  /** Returns the object whose name is that of the release and `suffix`; empty if there is none. */
  get(kind: string, suffix?: string): Manifest
  /** Templates of all pods. */
  readonly pods: readonly Manifest[]
  readonly broker: Manifest
}

type Check = (rendered: Rendered) => unknown

/** Returns the one result for all items; throws if they differ. */
function same(items: readonly Manifest[], check: (item: Manifest) => unknown): unknown {
  const results = new Set(items.map(item => JSON.stringify(check(item) ?? null)))
  if (results.size !== 1) throw new Error(`they differ: ${[...results].join(', ')}`)
  return JSON.parse([...results][0]!)
}
const ofPods =
  (check: (spec: Manifest) => unknown): Check =>
  ({ pods }) =>
    same(pods, pod => check(pod['spec']))
const ofContainers = (check: (container: Manifest) => unknown): Check =>
  ofPods(spec => check(spec['containers'][0]))
const named = (items: Manifest[], name: string): Manifest =>
  items.find(each => each['name'] === name)!
const brokerContainer = ({ broker }: Rendered): Manifest => broker['spec'].containers[0]
const brokerVariable = (rendered: Rendered, name: string): Manifest =>
  named(brokerContainer(rendered)['env'], name)
const brokerConf = ({ get }: Rendered): string => get('Secret')['stringData']['broker.conf']
const claim = ({ get }: Rendered): Manifest => get('StatefulSet')['spec'].volumeClaimTemplates[0]

const toleration = { key: 'dedicated', operator: 'Exists' }
const nodeAffinity = { preferredDuringSchedulingIgnoredDuringExecution: [] }
const sidecar = { name: 'sidecar', image: 'sidecar' }
const resources = { requests: { cpu: 2, memory: '3Gi' }, limits: { memory: '4Gi' } }
const peer = { namespaceSelector: { matchLabels: { team: 'shop' } } }

export const EFFECTS: Record<string, readonly [values: Manifest, check: Check, expected: unknown]> =
  {
    image: [
      { image: { repository: 'example.com/mq', digest: 'sha256:ab', pullPolicy: 'Always' } },
      ofContainers(({ image, imagePullPolicy }) => [image, imagePullPolicy]),
      ['example.com/mq@sha256:ab', 'Always']
    ],
    imagePullSecrets: [
      { imagePullSecrets: [{ name: 'registry' }] },
      ofPods(spec => spec['imagePullSecrets']),
      [{ name: 'registry' }]
    ],
    'brokers.replicas': [
      { brokers: { replicas: 5 } },
      ({ get }) => ['', '-b'].map(suffix => get('StatefulSet', suffix)['spec'].replicas),
      [5, 5]
    ],
    'brokers.storage.size': [
      { brokers: { storage: { size: '2Ti' } } },
      rendered => claim(rendered)['spec'].resources.requests.storage,
      '2Ti'
    ],
    'brokers.storage.className': [
      { brokers: { storage: { className: 'fast' } } },
      rendered => claim(rendered)['spec'].storageClassName,
      'fast'
    ],
    'brokers.resources': [
      { brokers: { resources } },
      rendered => brokerContainer(rendered)['resources'],
      resources
    ],
    'brokers.config': [
      { brokers: { config: 'fileReservedTime=7' } },
      rendered => /^fileReservedTime=7$/m.test(brokerConf(rendered)),
      true
    ],
    'brokers.secretConfig': [
      { brokers: { secretConfig: { aKey: { name: 'vault', key: 'a' } } } },
      rendered => [
        /secret_keys='(.*)'/.exec(rendered.get('Secret')['stringData']['variables.sh'])![1],
        brokerVariable(rendered, 'SETTING_0')['valueFrom'].secretKeyRef
      ],
      ['aKey raftSecret', { name: 'vault', key: 'a' }]
    ],
    'auth.existingSecret': [
      { auth: { enabled: true, existingSecret: 'passwords' } },
      rendered => [
        brokerConf(rendered).includes('authorizationEnabled=true'),
        brokerVariable(rendered, 'ADMIN_PASSWORD')['valueFrom'].secretKeyRef.name
      ],
      [true, 'passwords']
    ],
    users: [
      { users: [{ name: 'shop', passwordSecret: { name: 'shop', key: 'password' } }] },
      ({ get }) =>
        named(get('Job', '-finish')['spec'].template.spec.containers[0].env, 'PASSWORD_0')[
          'valueFrom'
        ],
      { secretKeyRef: { name: 'shop', key: 'password' } }
    ],
    topics: [
      { topics: [{ name: 'Orders', queues: 4 }] },
      ({ get }) => {
        const { env } = get('Job', '-finish')['spec'].template.spec.containers[0]
        return JSON.parse(named(env, 'LEDGERMQ_PLAN')['value']).topics
      },
      [{ name: 'Orders', queues: 4 }]
    ],
    'tls.existingSecret': [
      { tls: { enabled: true, existingSecret: 'certificate' } },
      rendered => [
        brokerVariable(rendered, 'JAVA_OPT_EXT')['value'].includes('-Dtls.server.mode=enforcing'),
        named(rendered.broker['spec'].volumes, 'tls')['secret'].secretName,
        named(rendered.get('Deployment', '-console')['spec'].template.spec.volumes, 'tls')['secret']
          .items
      ],
      [true, 'certificate', [{ key: 'ca.crt', path: 'ca.crt' }]]
    ],
    memberTls: [
      { memberTls: { certManager: true } },
      rendered => [
        brokerConf(rendered).includes('raftTlsRequired=true'),
        named(rendered.broker['spec'].volumes, 'members')['secret'].secretName,
        rendered.get('Certificate', '-members-tls')['spec'].secretName
      ],
      [true, 'ledgermq-members-tls', 'ledgermq-members-tls']
    ],
    nodeSelector: [
      { nodeSelector: { pool: 'mq' } },
      ofPods(spec => spec['nodeSelector']),
      { pool: 'mq' }
    ],
    tolerations: [{ tolerations: [toleration] }, ofPods(spec => spec['tolerations']), [toleration]],
    affinity: [
      { affinity: { nodeAffinity } },
      ofPods(spec => spec['affinity'].nodeAffinity),
      nodeAffinity
    ],
    zoneSpread: [
      { zoneSpread: 'required' },
      ({ pods }) =>
        pods.flatMap(({ spec }) => spec.topologySpreadConstraints?.[0].whenUnsatisfiable ?? []),
      new Array(7).fill('DoNotSchedule')
    ],
    priorityClassName: [
      { priorityClassName: 'high' },
      ofPods(spec => spec['priorityClassName']),
      'high'
    ],
    commonLabels: [
      { commonLabels: { team: 'platform' } },
      ({ all, pods }) => same([...all, ...pods], ({ metadata }) => metadata.labels.team),
      'platform'
    ],
    podAnnotations: [
      { podAnnotations: { a: 'all' }, brokers: { podAnnotations: { b: 'own' } } },
      ({ pods, broker }) => [
        same(pods, ({ metadata }) => metadata.annotations.a),
        broker['metadata'].annotations.b
      ],
      ['all', 'own']
    ],
    securityContext: [
      { securityContext: { runAsUser: null, fsGroup: 5 } },
      ofPods(({ securityContext }) => ['runAsUser' in securityContext, securityContext.fsGroup]),
      [false, 5]
    ],
    extraEnv: [
      { extraEnv: [{ name: 'LEDGERMQ_LOG_DIR', value: '/tmp' }] },
      ofContainers(({ env }) => env.filter(({ name }: Manifest) => name === 'LEDGERMQ_LOG_DIR')),
      [{ name: 'LEDGERMQ_LOG_DIR', value: '/tmp' }]
    ],
    extraVolumes: [
      {
        extraVolumes: [{ name: 'more', emptyDir: {} }],
        extraVolumeMounts: [{ name: 'more', mountPath: '/more' }]
      },
      ofPods(({ volumes, containers }) => [volumes.at(-1), containers[0].volumeMounts.at(-1)]),
      [
        { name: 'more', emptyDir: {} },
        { name: 'more', mountPath: '/more' }
      ]
    ],
    'brokers.extraContainers': [
      { brokers: { extraContainers: [sidecar], initContainers: [{ ...sidecar, name: 'init' }] } },
      ({ broker: { spec } }) => [spec.containers[1], spec.initContainers[0].name],
      [sidecar, 'init']
    ],
    'serviceAccount.annotations': [
      { serviceAccount: { annotations: { role: 'mq' } } },
      ({ get }) => get('ServiceAccount')['metadata'].annotations,
      { role: 'mq' }
    ],
    'mqtt.podDisruptionBudget': [
      { mqtt: { podDisruptionBudget: { minAvailable: '50%' } } },
      ({ all, get }) => {
        const { minAvailable, maxUnavailable } = get('PodDisruptionBudget', '-mqtt')['spec']
        const budgets = all.filter(({ kind }) => kind === 'PodDisruptionBudget')
        return [minAvailable, maxUnavailable, budgets.length]
      },
      ['50%', undefined, 7]
    ],
    'proxies.service': [
      {
        proxies: {
          service: {
            type: 'LoadBalancer',
            loadBalancerClass: 'inner',
            annotations: { scheme: 'internal' },
            nodePorts: { grpc: 30081 }
          }
        }
      },
      ({ get }) => {
        const { metadata, spec } = get('Service', '-proxy')
        return [spec.type, spec.loadBalancerClass, metadata.annotations, spec.ports[1].nodePort]
      },
      ['LoadBalancer', 'inner', { scheme: 'internal' }, 30081]
    ],
    externalAccess: [
      { externalAccess: { enabled: true, domain: 'mq.example.com' } },
      ({ get }) => {
        const { metadata, spec } = get('Service', '-b-4-ext')
        return [
          spec.type,
          spec.selector['statefulset.kubernetes.io/pod-name'],
          metadata.annotations
        ]
      },
      [
        'LoadBalancer',
        'ledgermq-b-4',
        { 'external-dns.alpha.kubernetes.io/hostname': 'ledgermq-b-4.mq.example.com' }
      ]
    ],
    'mqtt.ingress': [
      {
        mqtt: { ingress: { enabled: true, host: 'mqtt.example.com', className: 'nginx' } },
        proxies: {
          route: { enabled: true, host: 'grpc.example.com', parentRefs: [{}], caConfigMap: 'ca' }
        }
      },
      ({ get }) => {
        const { ingressClassName, rules } = get('Ingress', '-mqtt')['spec']
        return [
          [ingressClassName, rules[0].host, rules[0].http.paths[0].backend.service.port.name],
          get('GRPCRoute', '-proxy')['spec'].rules[0].backendRefs[0].port,
          get('BackendTLSPolicy', '-proxy')['spec'].validation.caCertificateRefs[0].name
        ]
      },
      [['nginx', 'mqtt.example.com', 'websocket'], 8081, 'ca']
    ],
    networkPolicy: [
      { networkPolicy: { enabled: true, clients: [peer] } },
      ({ get }) => {
        const [members, clients] = get('NetworkPolicy')['spec'].ingress
        const [{ podSelector }, ...others] = members.from
        return [
          [members.ports, podSelector.matchLabels['app.kubernetes.io/component'], others],
          clients.from.slice(1),
          get('NetworkPolicy', '-console')['spec'].ingress
        ]
      },
      [[[{ port: 40911 }], 'broker', []], [peer], undefined]
    ],
    'monitoring.serviceMonitor': [
      { monitoring: { serviceMonitor: { enabled: true, interval: '7s' } } },
      ({ all, get }) => {
        const { selector, endpoints } = get('ServiceMonitor')['spec']
        const selected = all.filter(
          ({ kind, metadata, spec }) =>
            kind === 'Service' &&
            Object.entries(selector.matchLabels).every(
              ([key, text]) => metadata.labels[key] === text
            ) &&
            named(spec.ports, endpoints[0].port)['port'] === 5557
        )
        return [selected.map(({ metadata }) => metadata.name), endpoints[0].interval]
      },
      [['ledgermq-members', 'ledgermq-b-members'], '7s']
    ],
    'monitoring.prometheusRule': [
      {
        monitoring: {
          prometheusRule: {
            enabled: true,
            alertLabels: { team: 'mq' },
            without: ['LedgerMQGroupDown']
          },
          grafanaDashboard: { enabled: true }
        }
      },
      ({ get }) => {
        const [first, second] = get('PrometheusRule')['spec'].groups[0].rules
        const board = JSON.parse(get('ConfigMap', '-dashboard')['data']['ledgermq.json'])
        return [first.labels, second.alert, board.uid]
      },
      [{ severity: '{{ $labels.severity }}', team: 'mq' }, 'LedgerMQBrokerDown', 'ledgermq']
    ],
    logging: [
      { logging: { format: 'json' } },
      ofContainers(({ env }) => named(env, 'LEDGERMQ_LOG_FORMAT')['value']),
      'json'
    ],
    backup: [
      {
        backup: { destination: 's3://bucket/mq', schedule: '0 3 * * *', keepDays: 30, keepLast: 0 }
      },
      ({ get }) => {
        const { schedule, jobTemplate } = get('CronJob', '-backup')['spec']
        return [schedule, jobTemplate.spec.template.spec.containers[1].command.join(' ')]
      },
      [
        '0 3 * * *',
        'mqadmin backup -b ledgermq-b.default.svc:10911 -d s3://bucket/mq --keepDays 30'
      ]
    ],
    extraObjects: [
      {
        extraObjects: [
          {
            apiVersion: 'v1',
            kind: 'ConfigMap',
            metadata: { name: '{{ .Release.Name }}-own', labels: { team: 'platform' } }
          }
        ]
      },
      ({ get }) => get('ConfigMap', '-own')['kind'],
      'ConfigMap'
    ]
  }
