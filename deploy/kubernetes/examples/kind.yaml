brokers:
  replicas: 1
  storage: { size: 10Gi }
  resources:
    requests: { cpu: 100m, memory: 256Mi }
nameServers:
  replicas: 1
proxies:
  replicas: 1
  config: { remotingAccessAddr: localhost } # for kubectl port-forward
mqtt: { enabled: true, replicas: 1 }
console: { enabled: true }
topics:
  - { name: Orders, queues: 4 }
