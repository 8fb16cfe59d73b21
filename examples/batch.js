// Many small messages: as batches of your own making, and gathered by the producer.
import { Producer, splitBatch } from 'ledgermq/rocketmq'

const topic = 'ExampleBatches'

const producer = new Producer({ producerGroup: 'example_producer', batching: true })
await producer.start()
try {
  const batch = Array.from({ length: 100 }, (_, i) => ({ topic, body: `of a batch ${i}` }))
  const stored = await producer.sendBatch(batch)
  console.log(`100 messages stored in queue ${stored.queue.queueId} from ${stored.queueOffset} on`)

  // Too much for one request: it is split into batches of at most 10 kB here (default: 1 MB).
  let batches = 0
  for (const part of splitBatch(batch, 10_000)) {
    await producer.sendBatch(part)
    batches++
  }
  console.log(`the same in ${batches} batches`)

  // Concurrent sends are batched; each promise resolves with the result of its own message.
  const results = await Promise.all(
    Array.from({ length: 1_000 }, (_, i) => producer.send({ topic, body: `gathered ${i}` }))
  )
  console.log(`${results.filter(result => result.status === 'SEND_OK').length} messages stored`)
} finally {
  await producer.close()
}
