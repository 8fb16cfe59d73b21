// Either an order is in PostgreSQL and its message is delivered, or neither, no matter when the
// program crashes.
//
//   PGHOST=localhost PGUSER=… PGPASSWORD=… node examples/postgres/orders.js 1 2 3
//
// It books the orders with these numbers, then responds to the brokers' transaction checks until
// Ctrl-C.
import { connect } from 'ledgermq'
import { closeOnSignal, inTransaction, pool } from './database.js'

await pool.query(`
  CREATE TABLE IF NOT EXISTS orders (id integer PRIMARY KEY, total integer NOT NULL);
  CREATE TABLE IF NOT EXISTS mq_outcomes (
    message_id text PRIMARY KEY, committed boolean NOT NULL, at timestamptz DEFAULT now()
  )`)

const mq = await connect()
closeOnSignal(mq)

// The broker asks this function after a crash, or when the work threw. The insert waits for an open
// transaction of this message, and makes a later one fail: a no stays true.
const sendOrder = mq.transactional(
  'ExampleOrders',
  async (_, { messageId }) => {
    const id = [messageId]
    await pool.query('INSERT INTO mq_outcomes VALUES ($1, false) ON CONFLICT DO NOTHING', id)
    const { rows } = await pool.query('SELECT committed FROM mq_outcomes WHERE message_id = $1', id)
    return rows[0].committed
  },
  { producerGroup: 'example_shop' }
)

for (const id of process.argv.slice(2).map(Number)) {
  const order = { id, total: 5 * id }
  try {
    await sendOrder(order, ({ messageId }) =>
      inTransaction(async db => {
        await db.query('INSERT INTO mq_outcomes VALUES ($1, true)', [messageId])
        await db.query('INSERT INTO orders VALUES ($1, $2)', [order.id, order.total])
      })
    )
    console.log(`order ${id} was booked`)
  } catch (error) {
    console.log(`order ${id}: ${error}`)
  }
}
console.log('answering checks')
