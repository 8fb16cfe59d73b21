image: { repository: registry.example.com/ledgermq }
imagePullSecrets: [{ name: registry }]

auth: { enabled: true }
tls:
  enabled: true
  certManager:
    issuerRef: { kind: ClusterIssuer, name: company }
memberTls: { certManager: true }

topics:
  - { name: Orders, queues: 8 }
users:
  - name: shop
    passwordSecret: { name: shop, key: password }
    policies:
      - { resources: ['Topic:Orders', 'Group:shop-*'], actions: [Pub, Sub] }

brokers:
  onePerNode: true
  config: |
    autoCreateTopicEnable=false
proxies:
  ingress: { enabled: true, className: nginx, host: grpc.example.com, tlsSecret: ledgermq-tls }
mqtt:
  enabled: true
  ingress: { enabled: true, className: nginx, host: mqtt.example.com, tlsSecret: ledgermq-tls }
amqp: { enabled: true }
console:
  enabled: true
  config: |
    rocketmq.config.addressHeader=X-Real-IP
  ingress:
    enabled: true
    className: nginx
    host: console.example.com
    tlsSecret: console-tls
    annotations: { cert-manager.io/cluster-issuer: company }

networkPolicy:
  enabled: true
  clients:
    - namespaceSelector: { matchLabels: { uses-ledgermq: 'true' } }
  ingressControllers:
    - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: ingress-nginx } }
  monitoring:
    - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } }
monitoring:
  serviceMonitor: { enabled: true, labels: { release: prometheus } }
  prometheusRule: { enabled: true, labels: { release: prometheus } }
  grafanaDashboard: { enabled: true }

backup:
  enabled: true
  destination: s3://backups/ledgermq
  s3: { existingSecret: s3, endpoint: 'http://s3.example.com:8333' }
