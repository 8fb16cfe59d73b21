/**
 * Runs examples/postgres/orders.js against a real PostgreSQL (PGHOST, PGPORT, PGUSER; no TLS), and
 * kills it or holds it up at each step: `npm run test:postgres`. Uses a schema of its own.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, createConnection, createServer } from 'node:net'
import process from 'node:process'
import pg from 'pg'
import t from 'tap'
import { connect } from '../../src/client/index.ts'
import { startCluster, until } from './cluster.ts'

const SCHEMA = 'ledgermq_example'
t.setTimeout(300_000)

t.test('an order and its message, both or neither', { timeout: 300_000 }, async t => {
  const db = new pg.Client()
  await db.connect()
  await db.query(`DROP SCHEMA IF EXISTS ${SCHEMA} CASCADE; CREATE SCHEMA ${SCHEMA}`)
  const cluster = await startCluster(t, 1, {
    transactionTimeOut: '1000',
    transactionCheckInterval: '500'
  })
  const broker = await cluster.settled()
  await cluster.topic('ExampleOrders', 1)
  const mq = await connect(cluster.nameServer)
  const delivered: number[] = []
  await mq.consume('ExampleOrders', { group: 'readers' }, order => {
    delivered.push((order as { id: number }).id)
  })
  const children: ChildProcess[] = []
  t.teardown(async () => {
    for (const child of children) child.kill('SIGKILL')
    await db.query(`DROP SCHEMA ${SCHEMA} CASCADE`)
    await Promise.all([db.end(), mq.close()])
  })

  /** Runs the example. `held` resolves when `text` is on its way to or from the database. */
  async function shop(orders: number[], hold?: { text: string; from: 'shop' | 'database' }) {
    let reached: (release: () => void) => void
    const held = new Promise<() => void>(resolve => {
      reached = resolve
    })
    const relay = createServer(near => {
      const far = createConnection(db.port, db.host)
      for (const [from, to, name] of [
        [near, far, 'shop'],
        [far, near, 'database']
      ] as const)
        from
          .on('data', data => {
            if (hold?.from === name && data.includes(hold.text)) reached(() => to.write(data))
            else to.write(data)
          })
          .on('error', () => {})
          .on('close', () => to.destroy())
    }).unref()
    await once(relay.listen(0, '127.0.0.1'), 'listening')
    const child = spawn(process.execPath, ['examples/postgres/orders.js', ...orders.map(String)], {
      env: {
        ...process.env,
        NAMESRV_ADDR: cluster.nameServer,
        PGHOST: '127.0.0.1',
        PGPORT: String((relay.address() as AddressInfo).port),
        PGOPTIONS: `-c search_path=${SCHEMA}`
      },
      stdio: ['ignore', 'pipe', 'inherit']
    })
    children.push(child)
    let out = ''
    child.stdout.on('data', data => {
      out += data
    })
    return {
      held,
      says: (text: RegExp) => until(() => text.test(out)),
      signal: (name: NodeJS.Signals) => child.kill(name)
    }
  }
  const decided = (): Promise<void> => until(() => broker.store.tables.transactions.size === 0)
  const isWaiting = async (): Promise<boolean> =>
    (await db.query('SELECT 1 FROM pg_locks WHERE NOT granted')).rowCount !== 0

  const plain = await shop([1])
  await plain.says(/order 1 was booked/)
  plain.signal('SIGTERM')

  const beforeCommit = await shop([2], { text: 'COMMIT', from: 'shop' })
  await beforeCommit.held
  beforeCommit.signal('SIGKILL')

  const afterCommit = await shop([3], { text: 'COMMIT', from: 'database' })
  await afterCommit.held
  afterCommit.signal('SIGKILL')
  t.notOk(delivered.includes(3), 'order 3 is committed, and its message is still hidden')

  const other = await shop([])
  await other.says(/answering/)
  await decided()

  // Stopped, so that the other copy has to answer.
  const open = await shop([4], { text: 'COMMIT', from: 'shop' })
  const commit = await open.held
  open.signal('SIGSTOP')
  while (!(await isWaiting())) await new Promise(resolve => setTimeout(resolve, 100))
  commit()
  await decided()
  open.signal('SIGKILL')

  const late = await shop([5], { text: 'BEGIN', from: 'shop' })
  const begin = await late.held
  await decided()
  begin()
  await late.says(/order 5: error: duplicate key/)

  await mq.send('ExampleOrders', { id: 0 })
  await until(() => delivered.includes(0))
  const { rows } = await db.query(`SELECT id FROM ${SCHEMA}.orders ORDER BY id`)
  t.strictSame(
    rows.map(({ id }) => id),
    [1, 3, 4]
  )
  t.strictSame(
    delivered.sort((a, b) => a - b),
    [0, 1, 3, 4]
  )
})
