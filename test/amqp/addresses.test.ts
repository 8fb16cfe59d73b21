// tier: default
import t from 'tap'
import { addressOf, queueGroup } from '../../src/amqp/addresses.ts'

function topicOf(text: string): string {
  const address = addressOf(text, null)
  return typeof address === 'string' ? `rejected: ${address}` : address.rocketTopic
}

t.test('every name has a topic of its own', async t => {
  for (const name of ['orders', 'Orders_new-2', '%DLQ%JMS-orders', 'shop%orders', 'a|b'])
    t.equal(topicOf(name), name, 'a name of RocketMQ stays')
  t.equal(topicOf('com.acme.orders'), 'com%2Eacme%2Eorders')
  for (const name of [
    'com.acme.orders',
    'jms/queue/orders',
    'new orders',
    'Aufträge.neu',
    '订单',
    '😀'
  ])
    t.equal(decodeURIComponent(topicOf(name)), name)
  t.equal(topicOf('com%2Eacme'), topicOf('com.acme'), 'also by the name of the topic')
})

t.test('names without a meaning are rejected', async t => {
  for (const name of ['', ' ', 'orders.*', 'orders.>', 'orders.#', 'x.'.repeat(60)])
    t.match(topicOf(name), /^rejected: /, name)
})

t.test('queues do not share a group', async t => {
  const queues = ['com.acme', 'com_acme', 'com%acme', 'com_2Eacme', 'com|2Eacme']
  t.equal(new Set(queues.map(topicOf).map(queueGroup)).size, queues.length)
  t.equal(queueGroup('orders'), 'JMS-orders')
})

t.test('a long name is rejected without being escaped or quoted', async t => {
  t.match(topicOf('a.*'.repeat(300_000)), /^rejected: The specified topic is longer/)
})
