/**
 * Runs the programs of examples/postgres against a real PostgreSQL, and kills them or holds them up
 * at their awkward steps: `scripts/suite.sh postgres`. Starts a server, unless PGHOST names one (with
 * PGPORT and PGUSER; no TLS). Uses a schema of its own.
 */
import { writeFileSync } from 'node:fs'
import process from 'node:process'
import t from 'tap'
import { newDirectory } from '../../broker/helpers.ts'
import { Collector, until } from '../../client/cluster.ts'
import { fixture, type Hold } from './fixture.ts'
import { startPostgres } from './server.ts'

const LIMIT_MS = 300_000
const BEFORE_COMMIT: Hold = { text: 'COMMIT', from: 'example' }
const AFTER_COMMIT: Hold = { text: 'COMMIT', from: 'database' }
t.setTimeout(2 * LIMIT_MS)
if (process.env['PGHOST'] === undefined) t.teardown(await startPostgres())

const idOf = (order: unknown): number => (order as { id: number }).id
const sorted = (ids: readonly number[]): number[] => ids.toSorted((a, b) => a - b)
const range = (length: number): number[] => Array.from({ length }, (_, n) => n + 1)

t.test('transaction: an order and its message, both or neither', { timeout: LIMIT_MS }, async t => {
  const { broker, mq, run, killAt, column } = await fixture(t, 'ExampleOrders')
  const delivered: number[] = []
  await mq.consume('ExampleOrders', { group: 'readers' }, order => delivered.push(idOf(order)))
  const decided = (): Promise<void> => until(() => broker.store.tables.transactions.size === 0)

  const plain = await run('orders', [1])
  await plain.says(/order 1 was booked/)
  t.equal(await plain.end(), 0)

  await killAt(BEFORE_COMMIT, 'orders', [2])
  await killAt(AFTER_COMMIT, 'orders', [3])
  t.notOk(delivered.includes(3), 'order 3 is committed, and its message is still hidden')

  const other = await run('orders')
  await other.says(/answering/)
  await decided()

  // Frozen, so that the other instance has to respond.
  const open = await run('orders', [4], BEFORE_COMMIT)
  const commit = await open.relay.held
  open.freeze()
  while ((await column('SELECT 1 FROM pg_locks WHERE NOT granted')).length === 0)
    await new Promise(resolve => setTimeout(resolve, 100))
  commit()
  await decided()
  await open.end('SIGKILL')

  const late = await run('orders', [5], { text: 'BEGIN', from: 'example' })
  const begin = await late.relay.held
  await decided()
  begin()
  await late.says(/order 5: error: duplicate key/)

  await mq.send('ExampleOrders', { id: 0 })
  await until(() => delivered.includes(0))
  t.strictSame(await column('SELECT id FROM orders ORDER BY id'), [1, 3, 4])
  t.strictSame(sorted(delivered), [0, 1, 3, 4])
})

t.test('outbox: each booked order is sent, and no other', { timeout: LIMIT_MS }, async t => {
  const { mq, run, killAt, column } = await fixture(t, 'ExampleBooked')
  const delivered = new Collector<number>()
  await mq.consume('ExampleBooked', { group: 'readers' }, order => delivered.add(idOf(order)))

  await killAt(BEFORE_COMMIT, 'outbox', [1])
  await killAt(AFTER_COMMIT, 'outbox', [2])
  // The messages are stored, and their rows not deleted yet.
  await killAt({ ...BEFORE_COMMIT, after: 'DELETE' }, 'outbox', [3])
  t.strictSame(sorted(await delivered.reach(2)), [2, 3])

  const relay = await run('outbox')
  await relay.says(/^2 sent/)
  t.equal(await relay.end(), 0)
  t.strictSame(sorted(await delivered.reach(4)), [2, 2, 3, 3])
  t.strictSame(await column('SELECT id FROM orders ORDER BY id'), [2, 3])
  t.strictSame(await column('SELECT id FROM outbox'), [])
})

t.test('inbox: each order counts once', { timeout: LIMIT_MS }, async t => {
  const { mq, run, killAt, column } = await fixture(t, 'ExampleBooked')
  const revenue = (): Promise<unknown[]> => column('SELECT total FROM revenue')
  await mq.send('ExampleBooked', { id: 1, total: 5 })
  await killAt(BEFORE_COMMIT, 'inbox')
  t.strictSame(await revenue(), [0])
  await killAt(AFTER_COMMIT, 'inbox')
  t.strictSame(await revenue(), [5])

  for (const _ of range(5)) await mq.send('ExampleBooked', { id: 2, total: 10 })
  const inbox = await run('inbox')
  await inbox.says(/(.*\n){6}/)
  t.equal(await inbox.end(), 0)
  t.match(inbox.out(), /order 1 is known/)
  t.strictSame(await revenue(), [15])
})

t.test('saga: a rejected charge releases the article, once', { timeout: LIMIT_MS }, async t => {
  const { run, killAt, column } = await fixture(t, 'ExampleSaga')
  const state = async (): Promise<unknown[]> => [
    ...(await column('SELECT articles FROM stock')),
    ...(await column('SELECT balance FROM account')),
    ...(await column('SELECT step FROM sagas ORDER BY id'))
  ]
  // Each time, the step is done and the message for the next one is not sent.
  await killAt({ ...AFTER_COMMIT, after: 'UPDATE account' }, 'saga', ['1=500'])
  t.strictSame(await state(), [9, 100, 'release'])
  await killAt({ ...AFTER_COMMIT, after: 'articles + 1' }, 'saga')
  t.strictSame(await state(), [10, 100, 'cancelled'])

  const saga = await run('saga', ['2=30', '2=30'])
  await saga.says(/order 1 was cancelled/)
  await saga.says(/(order 2 was confirmed[\s\S]*){2}/)
  t.equal(await saga.end(), 0)
  t.strictSame(await state(), [9, 70, 'cancelled', 'confirmed'])
})

t.test(
  'pausing: an outage uses up no retries, also if the program dies in it',
  { timeout: LIMIT_MS },
  async t => {
    const { broker, mq, run, column } = await fixture(t, 'ExampleBooked')
    const send = (ids: number[]): Promise<unknown> =>
      Promise.all(ids.map(id => mq.send('ExampleBooked', { id, total: 5 })))
    const archived = (out: string): number => new Set(out.match(/^order \d+/gm)).size
    const failed = new Set<string>()
    broker.store.onApplied('pops', ({ pops }) => {
      for (const { queueId, startOffset, destination, failures } of pops)
        if (destination && failures > 0) failed.add(`${queueId} ${startOffset} ${failures}`)
    })
    const retried = (): number => failed.size
    const first = await run('pausing')
    await send([1])
    await first.says(/order 1 was archived/)

    first.relay.setDown(true)
    await send(range(40).slice(1))
    await first.says(/paused/)
    const rejected = first.relay.refused()
    await until(() => retried() > 0 && first.relay.refused() > rejected + 1)
    first.relay.setDown(false)
    await until(() => archived(first.out()) === 40)
    t.ok(retried() <= 4, `only running handlers failed: ${retried()}`)

    first.relay.setDown(true)
    await send(range(60).slice(40))
    await first.says(/resumed[\s\S]*paused/)
    await first.end('SIGKILL')
    const second = await run('pausing')
    await until(() => archived(first.out() + second.out()) === 60)
    t.equal(await second.end(), 0)
    t.strictSame(await column('SELECT id FROM archive ORDER BY id'), range(60))
  }
)

t.test(
  'import: all good rows arrive, and the bad one is a dead letter',
  { timeout: LIMIT_MS },
  async t => {
    const { mq, run, killAt, column } = await fixture(t, 'ExampleImport')
    const file = `${newDirectory()}.csv`
    writeFileSync(
      file,
      range(1_700)
        .map(id => `${id},${id === 1_234 ? '' : 'tea'}\n`)
        .join('')
    )
    // The second chunk is sent, and not noted.
    const second = { text: 'UPDATE imports', from: 'example', after: 'UPDATE imports' } as const
    await killAt(second, 'import', [file])
    const reader = await run('import', [file])
    t.equal(await reader.ended, 0)
    t.equal(reader.out(), 'lines 501 to 1700 were sent\n')

    // Rows are inserted, and their message is not done.
    await killAt({ text: 'INSERT 0 ', from: 'database' }, 'import')
    const worker = await run('import')
    const letters: unknown[] = []
    const good = range(1_700).filter(id => id !== 1_234)
    const ids = (): Promise<unknown[]> => column('SELECT id FROM articles ORDER BY id')
    while (letters.length === 0 || (await ids()).length < good.length) {
      await new Promise(resolve => setTimeout(resolve, 100))
      for await (const letter of mq.deadLetters('ExampleImport', 'example_import')) {
        letters.push([letter.value, /not-null/.test(letter.reason ?? '')])
        await letter.discard()
      }
    }
    t.equal(await worker.end(), 0)
    t.match(worker.out(), /^0 of \d+ rows were new/m)
    t.strictSame(await ids(), good)
    t.strictSame(letters[0], [['1234,'], true])
  }
)
