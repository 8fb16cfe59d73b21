# README.md explains how things work. A key that is not listed here or there is refused.

# ---- Values that most people set ----

image:
  # Build it from the Dockerfile, and push it to your registry.
  repository: ledgermq
  # Default: the version of this chart.
  tag: ''
  # Such as sha256:…; comes before the tag.
  digest: ''
  pullPolicy: IfNotPresent
# Such as [{ name: registry }].
imagePullSecrets: []

auth:
  # true: clients need a user, and members of a group a shared secret.
  enabled: false
  # Secret with admin-password, inner-password and raft-secret. Default: a hook makes one, once.
  existingSecret: ''
  # Super user for people and tools.
  adminUser: admin
  # Super user of brokers, proxies and gateways among themselves.
  innerUser: inner
  # false admits members without raft-secret, while a running group gets it.
  requireRaftSecret: true

tls:
  # true: all ports for clients use TLS. Without a certificate below, each server makes its own.
  enabled: false
  # Secret with tls.crt, tls.key and ca.crt. A renewed one is used without a restart.
  existingSecret: ''
  certManager:
    # Asks cert-manager for the certificate, such as { kind: ClusterIssuer, name: company }.
    issuerRef: {}
    # Names besides those of the chart's Services, routes and externalAccess.domain.
    dnsNames: []
    # More fields of the Certificate, such as duration or subject.
    spec: {}
  # false admits clients without TLS too.
  enforce: true
  # false: servers reach each other without TLS, while a running release gets it.
  internal: true
  # false: servers do not verify each other. Needed if the Secret has no ca.crt, as with ACME.
  verify: true

# Topics to create, such as [{ name: Orders, queues: 8 }]. Also: static, attributes.
topics: []
# Users to create, with auth.enabled. Each has a name, a passwordSecret { name, key } and
# policies [{ resources, actions }]. Also: super.
users: []

brokers:
  # Members of the group. Change it at any time: pods join and leave by themselves. Three survive
  # the loss of one, five the loss of two.
  replicas: 3
  storage:
    # May grow later, if the class allows it.
    size: 100Gi
    # Default: that of the cluster. Local SSDs are fastest, and safe: each member has a copy.
    className: ''
    # Of new claims.
    labels: {}
    annotations: {}
    # Delete removes the claims with the release.
    whenDeleted: Retain
  resources:
    requests: { cpu: 500m, memory: 1Gi }
    limits: { memory: 2Gi }
  # More lines of broker.conf: docs/reference/configuration.md.
  config: ''
  # Keys of broker.conf with values from Secrets, such as { raftSecret: { name: mq, key: raft } }.
  secretConfig: {}
  # true: no two members on one node, even if a pod then has to wait for one.
  oneEachNode: false
  # A new group gets the users and topics of the cluster's others, and queues of static topics.
  spreadTopics: true

# ---- More parts. Each also takes the keys of "For all pods" and of README.md, "Each part" ----

nameServers:
  replicas: 2
  # Each name server of another release, as host:port. This release then has none.
  external: []
  # Holds their KV table: ordered topics, and the group of the gateways.
  storage:
    size: 1Gi
    className: ''
  # Lines of namesrv.conf: docs/reference/configuration.md.
  config: ''
  resources:
    requests: { cpu: 50m, memory: 128Mi }
    limits: { memory: 512Mi }

# For gRPC clients, and for clients outside of the cluster.
proxies:
  # 0: none.
  replicas: 2
  # Settings of rmq-proxy.json: docs/reference/configuration.md. Clients outside of the cluster that do not
  # use gRPC need the address of the load balancer: { remotingAccessAddr: mq.example.com }.
  config: {}
  resources:
    requests: { cpu: 100m, memory: 256Mi }
    limits: { memory: 1Gi }

# Gateway for MQTT, also over WebSocket.
mqtt:
  enabled: false
  replicas: 2
  # Lines of mqtt.conf: docs/guides/mqtt.md.
  config: ''
  resources:
    requests: { cpu: 100m, memory: 256Mi }
    limits: { memory: 1Gi }

# Gateway for JMS and AMQP 1.0.
amqp:
  enabled: false
  replicas: 2
  # Lines of amqp.conf: docs/guides/jms.md.
  config: ''
  resources:
    requests: { cpu: 100m, memory: 256Mi }
    limits: { memory: 1Gi }

console:
  enabled: false
  # false: whoever reaches it reads all messages, and nobody can change anything.
  login: true
  # Secret with its accounts in users.properties: docs/operating/console.md. Default: auth.adminUser.
  existingSecret: ''
  # Holds its audit log, charts and schemas. An empty size keeps them until the pod ends.
  storage:
    size: 1Gi
    className: ''
  # Lines of its properties file: docs/operating/console.md.
  config: ''
  resources:
    requests: { cpu: 50m, memory: 128Mi }
    limits: { memory: 512Mi }

# More broker groups, by a name of up to 7 characters. Each takes `brokers`, with its own values
# on top: { b: {}, c: { storage: { size: 1Ti } } }.
extraGroups: {}

backup:
  enabled: false
  # Such as s3://bucket/path, or a directory of extraVolumeMounts.
  destination: ''
  # Brokers warn if the last backup is older than backupMaxAgeHours (26).
  schedule: '17 * * * *'
  # Of the schedule, such as Europe/Berlin.
  timeZone: ''
  # true pauses the schedule.
  suspend: false
  # A backup that takes longer is ended. The next one continues its work.
  timeoutSeconds: 21600
  # A backup stays while one of these two rules keeps it. 0 switches a rule off; both: all stay.
  keepDays: 14
  keepLast: 3
  s3:
    # Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
    existingSecret: ''
    # Empty for AWS itself.
    endpoint: ''
    region: us-east-1
  resources:
    requests: { cpu: 100m, memory: 256Mi }
    limits: { memory: 1Gi }

restore:
  # true: new groups begin with a backup. Groups that have data ignore it.
  enabled: false
  # Default: backup.destination.
  source: ''
  # Name of the brokers' StatefulSet in the release that was backed up. Default: this one's.
  group: ''
  # Such as '2026-12-24#18:30:00:000', in UTC. Default: the last backup.
  time: ''
  # Values that differ from backup.s3.
  s3: {}

# ---- Security and network ----

# TLS between the members of a group. Every certificate of its authority is admitted.
memberTls:
  # Secret with tls.crt, tls.key and ca.crt. A renewed one is used without a restart.
  existingSecret: ''
  # true: cert-manager makes an authority for this release, and the certificate.
  certManager: false
  # false admits members without TLS, while a running group gets it.
  enforce: true

networkPolicy:
  # true: only the peers below, and LedgerMQ's pods in this namespace, get in.
  enabled: false
  # May use name servers, brokers, proxies and gateways. Default: this namespace.
  clients: [{ podSelector: {} }]
  # May use the console, and the ports of ingress and route.
  ingressControllers: []
  # May read metrics. Default: all namespaces.
  monitoring: [{ namespaceSelector: {} }]
  # Rules for traffic besides DNS and LedgerMQ's pods: README.md lists them. Default: all.
  egress: []

# A load balancer for the name servers, for each leader and for each broker.
externalAccess:
  enabled: false
  # Brokers are then known as <pod>.<domain>, which external-dns publishes. Default: by the address
  # of their load balancers.
  domain: ''
  # Keys of README.md, "Services", such as annotations for internal load balancers.
  service: {}

serviceAccount:
  # The brokers' account, with which they read their StatefulSet and label their pods.
  create: true
  # Default: the release's name.
  name: ''
  annotations: {}
rbac:
  # false: bind the Roles of templates/rbac.yaml and templates/hooks.yaml yourself.
  create: true

# ---- Monitoring ----

monitoring:
  # Prometheus' operator scrapes the brokers. Take one of the two. Both also take interval,
  # scrapeTimeout, relabelings and metricRelabelings.
  serviceMonitor: { enabled: false, labels: {} }
  podMonitor: { enabled: false, labels: {} }
  # The alerts of docs/operating/monitoring.md; `without` names some to leave out. They cover all releases.
  prometheusRule: { enabled: false, labels: {}, alertLabels: {}, without: [] }
  # A ConfigMap for Grafana's sidecar.
  grafanaDashboard: { enabled: false, labels: { grafana_dashboard: '1' }, annotations: {} }

logging:
  # error, warn, info or debug.
  level: info
  # text or json.
  format: text

# ---- For all pods. A part's own maps are merged into these, and its lists are appended ----

nodeSelector: {}
tolerations: []
# A podAntiAffinity here replaces the default, which prefers a node for each pod of a part.
affinity: {}
# preferred or required: a part's pods are spread evenly over zones. Or none.
zoneSpread: preferred
# These replace zoneSpread. One without a labelSelector gets that of its part.
topologySpreadConstraints: []
priorityClassName: ''
runtimeClassName: ''
podLabels: {}
podAnnotations: {}
# Of the pod. OpenShift chooses users itself: set runAsUser, runAsGroup and fsGroup to null there.
securityContext:
  runAsNonRoot: true
  runAsUser: 3000
  runAsGroup: 3000
  fsGroup: 3000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
# Of the chart's containers.
containerSecurityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
# As env, envFrom, volumes and volumeMounts of Kubernetes.
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []
dnsConfig: {}
hostAliases: []

# ---- The release ----

# Jobs before and after each change, and the pod of `helm test`.
hooks:
  # false: no waiting, larger disks, passwords, users or topics.
  enabled: true
  # An upgrade fails if pods are not ready within this time, before it changes any. 0: go on.
  healthySeconds: 120
  # Longest wait for each other step. Helm's --timeout must allow for all of them.
  timeoutSeconds: 900
  resources:
    requests: { cpu: 50m, memory: 128Mi }
    limits: { memory: 512Mi }

# brokerClusterName. Releases that share name servers and topics have the same one.
clusterName: DefaultCluster
# Name of the objects, and of the first broker group. Never change it later.
fullnameOverride: ''
# For the names in certificates.
clusterDomain: cluster.local
# Of all objects.
commonLabels: {}
commonAnnotations: {}
# More manifests, which may use Helm's templates.
extraObjects: []
