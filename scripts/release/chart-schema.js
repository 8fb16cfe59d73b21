/** Prints values.schema.json of the chart. check-chart.sh writes it to its place. */
import { z } from 'zod'

/** An object that refuses unknown keys. Only those of `needed` must be there. */
function object(fields, needed = {}) {
  return z.strictObject({ ...z.strictObject(fields).partial().shape, ...needed })
}
/** Writes a schema once, and refers to it by its name. */
const named = (id, schema) => schema.meta({ id })

const text = z.string()
const yesOrNo = z.boolean()
const whole = (min = 0, max = 1_000_000) => z.int().min(min).max(max)
const texts = z.array(text)
const filled = text.min(1)
const labels = named('labels', z.record(text, text))
/** Kubernetes' own structures, which its API checks. */
const structure = named('structure', z.looseObject({}))
const structures = named('structures', z.array(structure))
const secretKey = named('secretKey', object({}, { name: filled, key: filled }))
const secretConfig = named('secretConfig', z.record(text.regex(/^[\w.-]+$/), secretKey))
const metadata = { labels, annotations: labels }
const size = text.regex(/^\d+(\.\d+)?[KMGTP]i$|^\d+(\.\d+)?[kMGTP]$/)

const amounts = z.record(text, z.union([text, z.number(), z.null()]))
const resources = named('resources', object({ requests: amounts, limits: amounts }))
const storageFields = { className: text, whenDeleted: z.enum(['Retain', 'Delete']), ...metadata }
const storage = named('storage', object({ size, ...storageFields }))
const probe = named(
  'probe',
  object({
    initialDelaySeconds: whole(),
    periodSeconds: whole(1),
    timeoutSeconds: whole(1),
    failureThreshold: whole(1)
  })
)
const amount = z.union([whole(), text.regex(/^\d+%$/)])
const budget = named(
  'budget',
  object({
    enabled: yesOrNo,
    minAvailable: amount,
    maxUnavailable: amount,
    unhealthyPodEvictionPolicy: z.enum(['IfHealthyBudget', 'AlwaysAllow'])
  })
)
const serviceType = z.enum(['ClusterIP', 'NodePort', 'LoadBalancer'])
const balancerFields = {
  ...metadata,
  loadBalancerClass: text,
  loadBalancerSourceRanges: texts,
  externalTrafficPolicy: z.enum(['Cluster', 'Local']),
  ipFamilyPolicy: z.enum(['SingleStack', 'PreferDualStack', 'RequireDualStack'])
}
const service = (...ports) =>
  object({
    ...balancerFields,
    type: serviceType,
    loadBalancerIP: text,
    sessionAffinity: z.enum(['None', 'ClientIP']),
    trafficDistribution: text,
    nodePorts: object(Object.fromEntries(ports.map(port => [port, whole(1, 65_535)])))
  })
const entrance = { enabled: yesOrNo, path: text.regex(/^\//), ...metadata }
const entrances = {
  ingress: named(
    'ingress',
    object({ ...entrance, host: filled, className: text, tlsSecret: text })
  ),
  route: named(
    'route',
    object({ ...entrance, host: filled, parentRefs: structures, caConfigMap: text })
  )
}
const autoscaling = named(
  'autoscaling',
  object({ enabled: yesOrNo, cpuPercent: whole(1), maxReplicas: whole(1) })
)

const allPods = {
  nodeSelector: labels,
  tolerations: structures,
  affinity: named(
    'affinity',
    object({ nodeAffinity: structure, podAffinity: structure, podAntiAffinity: structure })
  ),
  zoneSpread: named('zoneSpread', z.enum(['preferred', 'required', 'none'])),
  topologySpreadConstraints: structures,
  priorityClassName: text,
  runtimeClassName: text,
  podLabels: labels,
  podAnnotations: labels,
  securityContext: structure,
  containerSecurityContext: structure,
  extraEnv: structures,
  extraEnvFrom: structures,
  extraVolumes: structures,
  extraVolumeMounts: structures,
  dnsConfig: structure,
  hostAliases: structures
}
const eachPart = {
  ...allPods,
  ...metadata,
  resources,
  extraContainers: structures,
  initContainers: structures,
  terminationGracePeriodSeconds: whole()
}
const server = {
  ...eachPart,
  podDisruptionBudget: budget,
  minReadySeconds: whole(),
  readinessProbe: probe,
  livenessProbe: probe
}
const door = { ...server, startupProbe: probe, serviceAccountName: text }
const gateway = { ...door, enabled: yesOrNo, replicas: whole(), config: text, secretConfig }
const group = named(
  'group',
  object({
    ...server,
    startupProbe: probe,
    replicas: whole(0, 16),
    storage,
    config: text,
    secretConfig,
    onePerNode: yesOrNo,
    spreadTopics: yesOrNo,
    drain: yesOrNo,
    service: object(metadata)
  })
)
const s3 = named('s3', object({ existingSecret: text, endpoint: text, region: text }))
const published = { enabled: yesOrNo, namespace: text, ...metadata }
const monitor = named(
  'monitor',
  object({
    ...published,
    interval: text,
    scrapeTimeout: text,
    relabelings: structures,
    metricRelabelings: structures
  })
)
const action = z.enum(['Pub', 'Sub', 'Create', 'Update', 'Delete', 'Get', 'List', 'All'])
const policy = object(
  { decision: z.enum(['Allow', 'Deny']), sourceIps: texts },
  { resources: texts.min(1), actions: z.array(action).min(1) }
)
/** Names of other parts, and those that would collide with the first group's pods and Services. */
const RESERVED = 'namesrv proxy mqtt amqp console members backup hooks prepare test ext'.split(' ')

const values = object({
  ...allPods,
  image: object({
    repository: filled,
    tag: z.union([text, z.number()]),
    digest: text.regex(/^$|^\w+:[0-9a-f]+$/),
    pullPolicy: z.enum(['Always', 'IfNotPresent', 'Never'])
  }),
  imagePullSecrets: z.array(object({}, { name: filled })),
  auth: object({
    enabled: yesOrNo,
    existingSecret: text,
    encryptionSecret: text,
    adminUser: text.regex(/^[\w.@-]+$/),
    innerUser: text.regex(/^[\w.@-]+$/),
    requireRaftSecret: yesOrNo
  }),
  tls: object({
    enabled: yesOrNo,
    hosts: z.array(text.regex(/^[\w*.:-]+$/)),
    existingSecret: text,
    certManager: object({
      issuerRef: object({ name: text, kind: text, group: text }),
      dnsNames: texts,
      spec: structure
    }),
    enforce: yesOrNo,
    internal: yesOrNo,
    verify: yesOrNo
  }),
  topics: z.array(
    object(
      { queues: whole(1), static: yesOrNo, attributes: labels },
      { name: text.regex(/^[\w%|-]{1,127}$/) }
    )
  ),
  users: z.array(
    object(
      { super: yesOrNo, policies: z.array(policy) },
      { name: filled, passwordSecret: secretKey }
    )
  ),
  brokers: group,
  extraGroups: z.record(text.regex(/^[a-z][a-z0-9]{0,6}$/), group).meta({
    not: { anyOf: RESERVED.map(name => ({ required: [name] })) }
  }),
  nameServers: object({
    ...server,
    serviceAccountName: text,
    replicas: whole(1, 16),
    external: z.array(text.regex(/^[^\s;]+:\d+$/)),
    storage,
    config: text,
    secretConfig,
    service: service('namesrv')
  }),
  proxies: object({
    ...door,
    ...entrances,
    autoscaling,
    replicas: whole(),
    config: structure,
    service: service('remoting', 'grpc'),
    // The name of service.type in earlier charts.
    serviceType
  }),
  mqtt: object({
    ...gateway,
    ...entrances,
    autoscaling,
    service: service('mqtt', 'mqtts', 'websocket')
  }),
  amqp: object({ ...gateway, autoscaling, service: service('amqp') }),
  console: object({
    ...door,
    ...entrances,
    enabled: yesOrNo,
    login: yesOrNo,
    existingSecret: text,
    storage: object({ size: z.union([size, z.literal('')]), ...storageFields }),
    config: text,
    secretConfig,
    service: service('http')
  }),
  backup: object({
    ...eachPart,
    serviceAccountName: text,
    enabled: yesOrNo,
    destination: text.regex(/^$|^s3:\/\/|^\//),
    schedule: filled,
    timeZone: text,
    suspend: yesOrNo,
    timeoutSeconds: whole(1, 2_592_000),
    keepDays: whole(0, 36_500),
    keepLast: whole(0, 100_000),
    s3
  }),
  restore: object({
    enabled: yesOrNo,
    source: text.regex(/^$|^s3:\/\/|^\//),
    group: text,
    time: text.regex(/^$|^\d+$|^\d{4}-\d\d-\d\d#\d\d:\d\d:\d\d:\d{3}$/),
    s3
  }),
  memberTls: object({
    existingSecret: text,
    certManager: yesOrNo,
    generate: yesOrNo,
    enforce: yesOrNo
  }),
  networkPolicy: object({
    enabled: yesOrNo,
    clients: structures,
    ingressControllers: structures,
    monitoring: structures,
    egress: structures
  }),
  externalAccess: object({
    enabled: yesOrNo,
    domain: text.regex(/^[a-z0-9.-]*$/),
    service: object(balancerFields)
  }),
  serviceAccount: object({ create: yesOrNo, name: text, ...metadata }),
  rbac: object({ create: yesOrNo }),
  monitoring: object({
    serviceMonitor: monitor,
    podMonitor: monitor,
    prometheusRule: object({ ...published, alertLabels: labels, without: texts }),
    grafanaDashboard: object(published)
  }),
  logging: object({
    level: z.enum(['error', 'warn', 'info', 'debug']),
    format: z.enum(['text', 'json'])
  }),
  hooks: object({
    ...eachPart,
    serviceAccountName: text,
    enabled: yesOrNo,
    healthySeconds: whole(),
    timeoutSeconds: whole(1),
    deadlineSeconds: whole(1)
  }),
  clusterName: text.regex(/^[\w-]+$/),
  fullnameOverride: text.regex(/^$|^[a-z][a-z0-9-]*$/),
  clusterDomain: filled,
  commonLabels: labels,
  commonAnnotations: labels,
  extraObjects: z.array(z.union([text, structure])),
  // Helm and parent charts set these two in a subchart.
  global: structure,
  enabled: yesOrNo
})

console.log(JSON.stringify(z.toJSONSchema(values, { target: 'draft-7' })))
