// The steps of one order stay in order: they have one key and so one queue, whose messages are
// handled one by one.
import { connect } from 'ledgermq'

const mq = await connect()
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => void mq.close())

for (const step of ['created', 'paid', 'packed', 'sent']) {
  for (const order of [1, 2, 3]) {
    await mq.send('ExampleSteps', `order ${order} ${step}`, { shardingKey: `order-${order}` })
  }
}
await mq.consume('ExampleSteps', { group: 'example_steps', orderly: true }, (step, { message }) => {
  console.log(`queue ${message.queue.queueId}: ${step}`)
  // If this function throws, the queue is paused and the same message is redelivered.
})
