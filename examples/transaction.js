// An order is booked and its message delivered, or neither, even if the program dies in between.
import { connect, topic } from 'ledgermq'
import { z } from 'zod'

const Booked = topic('ExampleBooked', z.object({ id: z.number() }))
/** Simulates a database. */
const bookings = new Set()

const mq = await connect()
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => void mq.close())

await mq.consume(Booked, { group: 'example_booked' }, ({ id }) => {
  console.log(`order ${id} was booked`)
})
// The broker asks this function after a crash, or when the work threw.
const sendBooked = mq.transactional(Booked, ({ id }) => bookings.has(id), {
  producerGroup: 'example_bookings'
})

await sendBooked({ id: 1 }, () => bookings.add(1))
try {
  await sendBooked({ id: 2 }, () => {
    throw new Error('sold out')
  })
} catch (error) {
  console.log(`order 2: ${error}`)
}
