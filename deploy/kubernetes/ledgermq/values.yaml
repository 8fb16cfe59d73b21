# README.md explains how the chart works. A key that is not listed here or there is rejected.

# ---- Values that most people set ----

image:
  # Build it from the Dockerfile, and push it to your registry.
  repository: ledgermq
  # Default: the version of this chart.
  tag: ''
  # Such as sha256:…; takes precedence over the tag.
  digest: ''
  pullPolicy: IfNotPresent
# Such as [{ name: registry }].
imagePullSecrets: []

# A release that runs without auth, tls, memberTls or networkPolicy gets them in steps:
# README.md, "Secure a running release".
auth:
  # Clients must authenticate as a user, and members of a group with a shared secret.
  enabled: true
  # Secret with admin-password, inner-password, raft-secret and, optionally, secrets.key.
  # Default: a hook generates one, once.
  existingSecret: ''
  # Another Secret with secrets.key, which encrypts the passwords in stores and backups. A key must stay.
  encryptionSecret: ''
  # Super user for people and tools.
  adminUser: admin
  # Super user that brokers, proxies and gateways use with each other.
  innerUser: inner
  # false accepts members without raft-secret, for rolling it out to a running group.
  requireRaftSecret: true

tls:
  # All client ports use TLS. Without a certificate below, a hook generates one, with its own CA.
  enabled: true
  # Further names and addresses for the generated certificate, such as a load balancer's.
  hosts: []
  # Secret with tls.crt, tls.key and ca.crt. A renewed one is used without a restart.
  existingSecret: ''
  certManager:
    # Requests the certificate from cert-manager, such as { kind: ClusterIssuer, name: company }.
    issuerRef: {}
    # Names besides those of the chart's Services, routes and externalAccess.domain.
    dnsNames: []
    # More fields of the Certificate, such as duration or subject.
    spec: {}
  # false also accepts clients without TLS.
  enforce: true
  # false: servers connect to each other without TLS, for rolling it out to a running release.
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
  # the loss of one, five the loss of two. Two survive none.
  replicas: 3
  storage:
    # Can be increased later. If the class cannot expand volumes, the members' claims are replaced.
    size: 100Gi
    # Default: the cluster's default class. Local SSDs are fastest, and safe because each member has a replica.
    className: ''
    # Applies to new claims.
    labels: {}
    annotations: {}
    # Delete removes the claims with the release.
    whenDeleted: Retain
  resources:
    requests: { cpu: 500m, memory: 1Gi }
    limits: { memory: 2Gi }
  # Additional lines for broker.conf: docs/reference/settings.md.
  config: ''
  # Keys of broker.conf with values from Secrets, such as { raftSecret: { name: mq, key: raft } }.
  secretConfig: {}
  # true: never schedule two members on one node, even if a pod then stays pending.
  onePerNode: false
  # A new group copies the topics of the cluster's other groups, and gets queues of static topics.
  spreadTopics: true
  # true: the upgrade drains this group, so that the next one may remove it. extraGroups do not inherit this.
  drain: false

# ---- More parts. Each also takes the keys of "For all pods" and of README.md, "Each part" ----

nameServers:
  replicas: 2
  # The name servers of another release, as host:port. This release then deploys none.
  external: []
  # Stores their KV table: ordered topics, and the group of the gateways.
  storage:
    size: 1Gi
    className: ''
  # Lines for namesrv.conf: docs/reference/settings.md.
  config: ''
  resources:
    requests: { cpu: 50m, memory: 128Mi }
    limits: { memory: 512Mi }

# For gRPC clients, and for clients outside of the cluster.
proxies:
  # 0 disables it.
  replicas: 2
  # Settings for rmq-proxy.json: docs/reference/settings.md. Routes name the proxies' Service.
  # Remoting clients outside the cluster need the load balancer: { remotingAccessAddr: mq.example.com }.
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
  # false: anyone who can reach it can read all messages, and no one can change anything.
  login: true
  # Secret with its accounts in users.properties: docs/operating/console.md. Default: auth.adminUser.
  existingSecret: ''
  # Stores its audit log, charts and schemas. With an empty size, they last only as long as the pod.
  storage:
    size: 1Gi
    className: ''
  # Lines of its properties file: docs/operating/console.md.
  config: ''
  resources:
    requests: { cpu: 50m, memory: 128Mi }
    limits: { memory: 512Mi }

# Additional broker groups, by a name of up to 7 characters. Each inherits `brokers` and can override
# its values: { b: {}, c: { storage: { size: 1Ti } } }.
extraGroups: {}

backup:
  enabled: false
  # Such as s3://bucket/path, or a directory of extraVolumeMounts.
  destination: ''
  # Brokers warn if the last backup is older than backupMaxAgeHours (26).
  schedule: '17 * * * *'
  # Time zone of the schedule, such as Europe/Berlin.
  timeZone: ''
  # true pauses the schedule.
  suspend: false
  # A backup that takes longer is stopped. The next one resumes it.
  timeoutSeconds: 21600
  # A backup is kept while either of these two rules applies. 0 disables a rule; if both are 0, all are kept.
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
  # true: new groups are restored from a backup. Groups that already have data ignore this.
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

# TLS between the members of a group. Every certificate signed by its CA is accepted.
memberTls:
  # Secret with tls.crt, tls.key and ca.crt. A renewed one is used without a restart.
  existingSecret: ''
  # true: cert-manager creates a CA for this release, and issues the certificate.
  certManager: false
  # Without either of these, a hook generates a CA and the certificate. false: members use no TLS.
  generate: true
  # false accepts members without TLS, for rolling it out to a running group.
  enforce: true

networkPolicy:
  # Only the peers below, and LedgerMQ's pods in this namespace, can connect.
  enabled: true
  # Peers that may use name servers, brokers, proxies and gateways. Default: this namespace, and
  # everybody for a part with a load balancer or a node port.
  # clients: [{ namespaceSelector: { matchLabels: { uses-ledgermq: 'true' } } }]
  # Peers that may use the console, and the ports of ingress and route. Default: everybody for a
  # port that one of these or the console's Service exposes, and otherwise nobody.
  # ingressControllers: [{ namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: ingress-nginx } } }]
  # Peers that may scrape metrics. Default: all namespaces.
  monitoring: [{ namespaceSelector: {} }]
  # Rules for traffic besides DNS and LedgerMQ's pods: README.md lists them. Default: all.
  egress: []

# A load balancer for the name servers, for each leader and for each broker.
externalAccess:
  enabled: false
  # Brokers are then advertised as <pod>.<domain>, which external-dns publishes. Default: the addresses
  # of their load balancers.
  domain: ''
  # Keys of README.md, "Services", such as annotations for internal load balancers.
  service: {}

serviceAccount:
  # The brokers' service account, with which they read their StatefulSet and label their pods.
  create: true
  # Default: the release's name.
  name: ''
  annotations: {}
rbac:
  # false: bind the Roles of templates/rbac.yaml and templates/hooks.yaml yourself.
  create: true

# ---- Monitoring ----

monitoring:
  # The Prometheus Operator scrapes the brokers. Enable one of the two. Both also accept interval,
  # scrapeTimeout, relabelings and metricRelabelings.
  serviceMonitor: { enabled: false, labels: {} }
  podMonitor: { enabled: false, labels: {} }
  # The alerts in docs/operating/monitoring.md; `without` lists those to omit. They cover all releases.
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
# Applies to the pod. OpenShift assigns users itself: set runAsUser, runAsGroup and fsGroup to null there.
securityContext:
  runAsNonRoot: true
  runAsUser: 3000
  runAsGroup: 3000
  fsGroup: 3000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
# Applies to the chart's containers.
containerSecurityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
# Same format as env, envFrom, volumes and volumeMounts in Kubernetes.
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []
dnsConfig: {}
hostAliases: []

# ---- The release ----

# Jobs before and after each change, and the pod of `helm test`.
hooks:
  # false: the chart does not wait for pods, resize disks, or create Secrets, users or topics.
  enabled: true
  # An upgrade fails, before it changes any pod, if the pods are not ready within this time. 0 skips the check.
  healthySeconds: 120
  # Timeout for each other step. Helm's --timeout must cover all of them.
  timeoutSeconds: 900
  # Kubernetes ends a Job after this time. Raise both timeouts before large volumes are replaced.
  deadlineSeconds: 3600
  resources:
    requests: { cpu: 50m, memory: 128Mi }
    limits: { memory: 512Mi }

# brokerClusterName. Releases that share name servers and topics have the same one.
clusterName: DefaultCluster
# Name of the objects, and of the first broker group. Never change it later.
fullnameOverride: ''
# For the names in certificates.
clusterDomain: cluster.local
# Applies to all objects.
commonLabels: {}
commonAnnotations: {}
# More manifests, which may use Helm's templates.
extraObjects: []
