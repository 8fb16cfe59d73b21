// Saga: an order reserves an article, then charges for it. If that is rejected, it releases the
// article again. Each step is a transaction and a message of its own.
//
//   node examples/postgres/saga.js 1=30 2=500
//
// It begins order 1 for a price of 30 and order 2 for 500, then works on steps until Ctrl-C. The
// customer has 100.
import { connect, topic } from 'ledgermq'
import { z } from 'zod'
import { closeOnSignal, inTransaction, pool } from './database.js'

const Steps = topic('ExampleSaga', z.object({ id: z.int(), price: z.int(), step: z.string() }))

await pool.query(`
  CREATE TABLE IF NOT EXISTS sagas (id integer PRIMARY KEY, step text NOT NULL);
  CREATE TABLE IF NOT EXISTS stock AS SELECT 10 AS articles;
  CREATE TABLE IF NOT EXISTS account AS SELECT 100 AS balance`)

/**
 * Each step returns the next one. A rejection is a result; a step that throws is tried again.
 * @type {Record<string, (db: import('pg').PoolClient, price: number) => Promise<string>>}
 */
const STEPS = {
  async reserve(db) {
    const taken = await db.query('UPDATE stock SET articles = articles - 1 WHERE articles > 0')
    return taken.rowCount === 1 ? 'charge' : 'cancelled'
  },
  async charge(db, price) {
    const sql = 'UPDATE account SET balance = balance - $1 WHERE balance >= $1'
    return (await db.query(sql, [price])).rowCount === 1 ? 'confirmed' : 'release'
  },
  // Compensates reserve.
  async release(db) {
    await db.query('UPDATE stock SET articles = articles + 1')
    return 'cancelled'
  }
}

const mq = await connect()
closeOnSignal(mq)

await mq.consume(Steps, { group: 'example_saga' }, async ({ id, price, step }) => {
  const next = await inTransaction(async db => {
    await db.query('INSERT INTO sagas VALUES ($1, $2) ON CONFLICT DO NOTHING', [id, step])
    const { rows } = await db.query('SELECT step FROM sagas WHERE id = $1 FOR UPDATE', [id])
    // The step was done before, but the program may have died before it sent the next one.
    if (rows[0].step !== step) return rows[0].step
    const next = await STEPS[step]?.(db, price)
    await db.query('UPDATE sagas SET step = $2 WHERE id = $1', [id, next])
    return next
  })
  // This message is done only when the next one is stored.
  if (next in STEPS) await mq.send(Steps, { id, price, step: next })
  else console.log(`order ${id} was ${next}`)
})

for (const order of process.argv.slice(2)) {
  const [id, price] = order.split('=')
  await mq.send(Steps, { id: Number(id), price: Number(price), step: 'reserve' })
}
