// A message for in an hour, which is taken back before its time.
import { ClientError } from 'ledgermq'
import { Producer } from 'ledgermq/rocketmq'

/** Response code of a broker without recallMessageEnable=true. */
const NO_PERMISSION = 16

const producer = new Producer({ producerGroup: 'example_producer' })
await producer.start()
const hour = { topic: 'ExampleTimers', body: 'in an hour', delayMs: 3_600_000 }
const { recallHandle } = await producer.send(hour)
try {
  // The handle can be stored anywhere. It recalls the message until the message is due.
  if (recallHandle !== null) await producer.recall(hour.topic, recallHandle)
  console.log('taken back')
} catch (error) {
  if (!(error instanceof ClientError) || error.responseCode !== NO_PERMISSION) throw error
  console.log('these brokers do not allow to take messages back')
} finally {
  await producer.close()
}
