apiVersion: v2
name: ledgermq
description: RocketMQ-compatible message brokers on a Raft log
type: application
version: 0.6.0
appVersion: 0.6.0
kubeVersion: '>=1.27.0-0'
keywords: [rocketmq, mqtt, amqp, jms, messaging, raft]
