// Traces a message: producer and consumer record trace data, which can be queried by message id or
// key. OpenTelemetry spans need no configuration.
import { connect } from 'ledgermq'
import { Admin } from 'ledgermq/admin'

// RocketMQ's own trace topic (trace: true) is there when a broker has traceTopicEnable=true; this
// one is made by its first record.
const trace = { topic: 'ExampleTrace' }

const mq = await connect({ trace })
const { messageId } = await mq.send('ExampleTraced', 'watch me', { keys: 'order-1' })
for await (const { value } of mq.messages('ExampleTraced', { group: 'example_traced' })) {
  console.log(value)
  break
}
// Records that wait are sent before it resolves.
await mq.close()

const admin = new Admin({})
const found = await admin.messages.byKey({ topic: trace.topic, key: messageId, maxMessages: 32 })
const records = found.flatMap(message => message.body.toString().split('\u0002'))
for (const record of records.filter(each => each.includes(messageId))) {
  console.log(record.split('\u0001').join(' '))
}
await admin.close()
