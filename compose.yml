# A group of three brokers with name server, proxy and console: docker compose up -d
# Clients on this host: localhost:8080 is the name server of RocketMQ's 4.x and 5.x clients, and
# localhost:8081 the endpoint of gRPC clients. The console is at http://localhost:8082.
# The cluster has no accounts, so its ports are published on the loopback only. For clients on other
# hosts, build a secured one: docs/operating/production.md.
name: ledgermq

x-server: &server
  image: ledgermq
  build: .
  restart: unless-stopped
  read_only: true
  tmpfs: /tmp
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']
  environment:
    NAMESRV_ADDR: namesrv:9876
    LEDGERMQ_LOG_DIR: /dev/null # only to "docker compose logs"

x-broker: &broker
  <<: *server
  command:
    - sh
    - -c
    - |
      cat >/tmp/broker.conf <<END
      brokerClusterName=DefaultCluster
      brokerName=broker-a
      enableDLegerCommitLog=true
      dLegerGroup=broker-a
      dLegerPeers=n0-n0:40911;n1-n1:40911;n2-n2:40911
      dLegerSelfId=$$HOSTNAME
      keepChangedSettings=true
      END
      exec mqbroker -c /tmp/broker.conf
  # A leader forwards for 35 s, until its clients have moved to the next one.
  stop_grace_period: 50s
  healthcheck:
    test: bash -c 'exec 3<>/dev/tcp/127.0.0.1/10913 && printf "GET /ready HTTP/1.0\r\n\r\n" >&3 && read -r _ status _ <&3 && [ "$$status" = 200 ]'
    interval: 10s
    start_period: 30s

services:
  namesrv:
    <<: *server
    command: mqnamesrv
    volumes: ['namesrv:/home/rocketmq/namesrv']
  n0:
    <<: *broker
    hostname: n0
    volumes: ['n0:/home/rocketmq/store']
  n1:
    <<: *broker
    hostname: n1
    volumes: ['n1:/home/rocketmq/store']
  n2:
    <<: *broker
    hostname: n2
    volumes: ['n2:/home/rocketmq/store']
  proxy:
    <<: *server
    # Clients of the remoting protocol are told to find the brokers here, too. Those in this network
    # use namesrv:9876.
    command: >-
      sh -c 'echo "{ \"remotingAccessAddr\": \"localhost\" }" >/tmp/rmq-proxy.json;
      exec mqproxy -pc /tmp/rmq-proxy.json'
    ports: ['127.0.0.1:8080:8080', '127.0.0.1:8081:8081']
  # For devices that speak MQTT: docker compose --profile mqtt up -d
  mqtt:
    <<: *server
    command: mqmqtt
    profiles: [mqtt]
    ports: ['127.0.0.1:1883:1883', '127.0.0.1:8883:8883', '127.0.0.1:8083:8083']
  # For clients of JMS and AMQP 1.0: docker compose --profile amqp up -d
  amqp:
    <<: *server
    command: mqamqp
    profiles: [amqp]
    ports: ['127.0.0.1:5672:5672']
  console:
    <<: *server
    # A published port arrives at the container's own address, where the console would require a login.
    command: >-
      sh -c 'echo rocketmq.config.loginRequired=false >/tmp/console.properties;
      exec mqdashboard --host 0.0.0.0 -c /tmp/console.properties'
    ports: ['127.0.0.1:8082:8082']
    volumes: ['console:/home/rocketmq/rocketmq-console']

volumes:
  n0:
  n1:
  n2:
  namesrv:
  console:
