// Receives orders, ten at a time. Start it twice, and the two share them.
import { connect, topic } from 'ledgermq'
import { z } from 'zod'

const Orders = topic('ExampleOrders', z.object({ id: z.number(), total: z.number() }))

const mq = await connect()
// Finishes the orders that it works on. The others go to another member, or wait for the next start.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => void mq.close())

await mq.consume(Orders, { group: 'example_billing', concurrency: 10 }, async (order, delivery) => {
  console.log(`order ${order.id} costs ${order.total}, delivery ${delivery.attempt}`)
  // If this function throws, the order is redelivered after 10 s, then 30 s, then a minute …
})
console.log('waiting for orders, Ctrl-C ends it')
