image: { repository: registry.example.com/ledgermq }

auth: { enabled: true, existingSecret: ledgermq-passwords }
tls: { enabled: true, existingSecret: ledgermq-certificate }
memberTls: { existingSecret: ledgermq-members }
logging: { format: json }
topics:
  - { name: Orders, queues: 16, static: true } # its queues move when a group is added

zoneSpread: required
priorityClassName: messaging
brokers:
  storage: { size: 500Gi, className: gp3 }
  resources:
    requests: { cpu: 2, memory: 4Gi }
    limits: { memory: 4Gi }
  nodeSelector: { pool: messaging }
  tolerations: [{ key: dedicated, value: messaging, effect: NoSchedule }]
nameServers: { replicas: 3 }

externalAccess:
  enabled: true
  domain: mq.example.com
  service: &internal
    loadBalancerClass: service.k8s.aws/nlb
    loadBalancerSourceRanges: [10.0.0.0/8]
    annotations:
      service.beta.kubernetes.io/aws-load-balancer-scheme: internal
      service.beta.kubernetes.io/aws-load-balancer-nlb-target-type: instance
      service.beta.kubernetes.io/aws-load-balancer-attributes: load_balancing.cross_zone.enabled=true
      service.beta.kubernetes.io/aws-load-balancer-target-group-attributes: preserve_client_ip.enabled=false
proxies:
  replicas: 3
  service:
    <<: *internal
    type: LoadBalancer
console:
  enabled: true
  route:
    enabled: true
    host: console.example.com
    parentRefs: [{ name: internal, namespace: gateways }]

monitoring:
  podMonitor: { enabled: true }
  prometheusRule: { enabled: true }
backup:
  enabled: true
  destination: s3://backups/ledgermq
  s3: { existingSecret: s3, region: eu-central-1 }
