/** RocketMQ's Node.js client, by the commands that ../program.ts describes. */
import { createRequire } from 'node:module'
import { createInterface } from 'node:readline'

const [packages, endpoints, role, ...names] = process.argv.slice(2)
// The package lies outside of this repository.
const mq = createRequire(packages)('rocketmq-client-nodejs')
const { TransactionResolution } = createRequire(packages)(
  'rocketmq-client-nodejs/proto/apache/rocketmq/v2/definition_pb.js'
)
const silent = { debug() {}, info() {}, warn() {}, error() {} }
const common = { endpoints, namespace: '', logger: silent }
const lines = createInterface({ input: process.stdin })
const oneLine = error => String(error?.message ?? error).replaceAll('\n', ' ')

const OPTIONS = {
  group: value => ({ messageGroup: value }),
  delay: value => ({ deliveryTimestamp: new Date(Date.now() + 1000 * Number(value)) }),
  priority: value => ({ priority: Number(value) }),
  lite: value => ({ liteTopic: value })
}

async function sendOne(producer, topic, [body, kind, value]) {
  const message = { topic, body: Buffer.from(body), ...OPTIONS[kind]?.(value) }
  if (kind !== 'end') return producer.send(message)
  const transaction = producer.beginTransaction()
  await producer.send(message, transaction)
  if (value === 'commit') await transaction.commit()
  if (value === 'rollback') await transaction.rollback()
}

async function send(topic) {
  const checker = { check: async () => TransactionResolution.COMMIT }
  const producer = new mq.Producer({ ...common, topics: [topic], checker })
  await producer.startup()
  console.log('ready')
  for await (const line of lines) {
    const [to, ...parts] = line.split(' ')
    const startMs = performance.now()
    const problem = await sendOne(producer, to, parts).then(() => null, oneLine)
    const tookMs = Math.round(performance.now() - startMs)
    console.log(problem === null ? 'sent' : 'failed', parts[0], tookMs, problem ?? '')
  }
  await producer.shutdown()
}

async function push(consumerGroup, topic) {
  const refused = new Set()
  const consume = async message => {
    const body = message.body.toString()
    const isRejected = body.endsWith('!') && !refused.has(body)
    refused.add(body)
    console.log(isRejected ? 'refused' : 'got', body)
    return isRejected ? mq.ConsumeResult.FAILURE : mq.ConsumeResult.SUCCESS
  }
  const consumer = new mq.PushConsumer({
    ...common,
    consumerGroup,
    subscriptions: new Map([[topic, '*']]),
    messageListener: { consume }
  })
  await consumer.startup()
  console.log('ready')
  for await (const _ of lines);
  await consumer.shutdown()
}

async function lite(group, topic) {
  const consume = async message => {
    console.log('got', message.body.toString())
    return mq.ConsumeResult.SUCCESS
  }
  const consumer = await new mq.LitePushConsumerBuilder()
    .setClientConfiguration(common)
    .setConsumerGroup(group)
    .bindTopic(topic)
    .setMessageListener({ consume })
    .build()
  await consumer.subscribeLite('a')
  console.log('ready')
  for await (const _ of lines);
  await consumer.close()
}

async function simple(consumerGroup, topic) {
  const consumer = new mq.SimpleConsumer({
    ...common,
    consumerGroup,
    subscriptions: new Map([[topic, '*']]),
    awaitDuration: 5000
  })
  await consumer.startup()
  console.log('ready')
  let isOver = false
  const receive = async () => {
    while (!isOver) {
      try {
        for (const message of await consumer.receive(16, 30_000)) {
          await consumer.ack(message)
          console.log('got', message.body.toString())
        }
      } catch (error) {
        console.log('problem', oneLine(error))
        await new Promise(resolve => setTimeout(resolve, 200))
      }
    }
  }
  void receive()
  for await (const _ of lines);
  isOver = true
  await consumer.shutdown()
}

await { send, push, simple, lite }[role](...names)
process.exit(0)
