// tier: thorough (a long series of cases); needs: chromium
import avro from 'avsc'
import { strFromU8, unzipSync } from 'fflate'
import protobuf from 'protobufjs'
import t from 'tap'
import { connect, DeadLetter, type ReceivedMessage } from '../../src/client/index.ts'
import type { DeadLetters } from '../../src/dashboard/deadLetters/deadLetters.ts'
import type { Message } from '../../src/dashboard/messages/message.ts'
import type { Messages } from '../../src/dashboard/messages/messages.ts'
import { filterOf } from '../../src/dashboard/messages/search.ts'
import { type Schema, Schemas } from '../../src/dashboard/schemas/schemas.ts'
import { createRealPlatform, silentLogger } from '../../src/platform/index.ts'
import { producerOf, startCluster } from '../client/cluster.ts'
import { confirm, inBrowser, openPage } from './browser.ts'
import { openConsole } from './console.ts'

const ORDER = `syntax = "proto3";
package shop;
import "google/protobuf/timestamp.proto";
import "money.proto";
message Order {
  int64 order_id = 1;
  State state = 2;
  google.protobuf.Timestamp at = 3;
  repeated money.Price prices = 4;
}
enum State { OPEN = 0; PAID = 1; }
`
const MONEY = 'syntax = "proto3"; package money; message Price { double amount = 1; }'
const USER = JSON.stringify({
  type: 'record',
  name: 'User',
  fields: [
    { name: 'id', type: 'long' },
    { name: 'mail', type: ['null', 'string'] },
    { name: 'picture', type: 'bytes' }
  ]
})

/** An order in Protobuf, with the fields `order_id`, `state` and `prices`. */
const order = Buffer.from([
  ...[8, 135, 151, 173, 235, 197, 138, 247, 21],
  ...[16, 1],
  ...[34, 9, 9, 0, 0, 0, 0, 0, 0, 248, 63]
])

const { clock, disk } = createRealPlatform()

t.test('bodies are decoded with a schema, within limits', async t => {
  const schemas = await Schemas.open(clock, disk, t.testdir())
  const read = (body: Uint8Array): { text: string; problem: string } => {
    const message = { topic: 'Orders', body: Buffer.from(body) } as ReceivedMessage
    const { bytes, problem } = schemas.reader().read(message)
    return { text: String(bytes), problem }
  }
  const set = (schema: Partial<Schema>): Promise<void> =>
    schemas.set('Orders', { format: 'Protobuf', text: ORDER + MONEY, type: '', skip: 0, ...schema })

  t.match(read(order), { problem: '' })
  await t.rejects(set({}), /choose a message type: shop.Order, money.Price/)
  await t.rejects(set({ text: ORDER, type: 'shop.Order' }), /money.Price/)
  await t.rejects(set({ type: 'shop.Odrer' }), /shop.Odrer/)
  await set({ type: 'shop.Order', skip: 2 })
  t.strictSame(read(Buffer.concat([Buffer.alloc(2), order])), {
    text: '{"orderId":"12345678901234567","state":"PAID","prices":[{"amount":1.5}]}',
    problem: ''
  })
  t.match(read(Buffer.from('xxplain text')), { text: 'xxplain text', problem: /./ })

  const options = `syntax = "proto3"; import "google/protobuf/descriptor.proto";
extend google.protobuf.FieldOptions { string label = 50001; }
message Labelled { int32 count = 1 [(label) = "pieces"]; }`
  await set({ text: options })
  t.match(read(Buffer.from([8, 3])), { text: '{"count":3}' })

  await t.rejects(set({ format: 'Avro' }), /JSON/)
  await set({ format: 'Avro', text: USER })
  const user = avro.Type.forSchema(JSON.parse(USER) as avro.Schema)
  const body = user.toBuffer({ id: 7, mail: 'a@example.org', picture: Buffer.from([0, 255]) })
  t.match(read(body), { text: '{"id":7,"mail":"a@example.org","picture":"AP8="}' })
  t.match(read(body.subarray(0, 5)), { problem: /truncated/ })

  const rest = {
    flag: ['boolean', true],
    small: ['float', 0.5],
    large: ['double', -2.25],
    count: ['int', -300],
    code: [{ type: 'fixed', name: 'Code', size: 3 }, Buffer.from('abc')],
    lists: [
      { type: 'map', values: { type: 'array', items: ['int', 'Rest'] } },
      { a: [1, 2], b: [] }
    ]
  }
  const fields = Object.entries(rest).map(([name, [type]]) => ({ name, type }))
  const values = Object.fromEntries(Object.entries(rest).map(([name, [, value]]) => [name, value]))
  const others = { type: 'record', name: 'Rest', fields } as avro.Schema
  await set({ format: 'Avro', text: JSON.stringify(others) })
  const all = avro.Type.forSchema(others).toBuffer(values)
  t.strictSame(JSON.parse(read(all).text), { ...values, code: 'YWJj' })

  const text = JSON.stringify({ ...JSON.parse(USER), doc: 'x'.repeat(15 * 1024 * 1024) })
  const large = { format: 'Avro', text, type: '', skip: 0 } as const
  await schemas.set('Bills', large)
  await t.rejects(schemas.set('Others', large), /too many schemas/)
})

t.test('the work for a body and for a request is counted', async t => {
  const schemas = await Schemas.open(clock, disk, t.testdir())
  const messageOf = (body: Buffer): ReceivedMessage =>
    ({ topic: 'Orders', body }) as ReceivedMessage
  const problemOf = (body: Buffer): string => schemas.reader().read(messageOf(body)).problem
  const set = (format: Schema['format'], text: string, type = ''): Promise<void> =>
    schemas.set('Orders', { format, text, type, skip: 0 })
  const tooMuch = 'it exceeds the work limit'

  const fields = Array.from({ length: 800 }, (_, i) => `int32 f${i} = ${i + 1};`).join(' ')
  const wide = `syntax = "proto3"; message List { repeated Row rows = 1; } message Row { ${fields} }`
  const rows = (count: number): Buffer => Buffer.alloc(2 * count, Buffer.from([10, 0]))
  // A busy machine can stop the work just when the library has generated a decoder.
  const { setup } = protobuf.Type.prototype
  let stops = 0
  t.capture(protobuf.Type.prototype, 'setup', function (this: protobuf.Type) {
    setup.call(this)
    if (this.name === 'Row' && stops++ === 0) throw new Error('stopped')
    return this
  })
  await set('Protobuf', wide, 'List')
  t.equal(problemOf(rows(1)), 'stopped')
  t.equal(problemOf(rows(4_000)), '')
  t.equal(problemOf(rows(5_000)), tooMuch, 'declared fields count')

  const long = avro.Type.forSchema('long')
  const array = (count: number, itemBytes: number): Buffer =>
    Buffer.concat([long.toBuffer(count), Buffer.alloc(itemBytes + 1)])
  const symbol = { type: 'enum', name: 'Long', symbols: ['A'.repeat(32_000)] }
  await set('Avro', JSON.stringify({ type: 'array', items: symbol }))
  t.equal(problemOf(array(10, 10)), '')
  t.equal(problemOf(array(600, 600)), tooMuch, 'the length of the text counts')
  t.match(problemOf(array(600, 5)), /truncated/)

  await set('Avro', JSON.stringify({ type: 'array', items: 'null' }))
  t.equal(problemOf(array(150_000, 0)), '')
  t.equal(problemOf(array(200_000, 0)), tooMuch, 'values without bytes count')

  const reader = schemas.reader()
  const problems = Array.from(
    { length: 7 },
    () => reader.read(messageOf(array(500_000, 0))).problem
  )
  t.strictSame(problems.slice(5), [tooMuch, 'the other bodies took too much work'])
  t.ok(reader.isExhausted)
  const isExpected = filterOf({ of: name => (name === 'json' ? 'state=PAID' : '') }, reader)
  const message = { topic: 'Orders', body: Buffer.from('?'), properties: new Map() }
  t.ok(isExpected?.(message as unknown as ReceivedMessage), 'no match is lost')
})

t.test(
  'an export with a filter is complete and right, however much there is to decode',
  async t => {
    const cluster = await startCluster(t, 1)
    await cluster.settled()
    await cluster.topic('Orders', 1)
    const console = await openConsole(t, cluster.nameServer)
    const fields = [
      { name: 'state', type: 'string' },
      { name: 'gaps', type: { type: 'array', items: 'null' } }
    ]
    const text = JSON.stringify({ type: 'record', name: 'Order', fields })
    const schema = { topic: 'Orders', format: 'Avro', schema: text }
    t.equal((await console.post('setSchema', schema)).status, 200)
    const mq = await connect(cluster.nameServer, { logger: silentLogger })
    t.teardown(() => mq.close())
    await mq.consume('Orders', { group: 'billing' }, () => {
      throw new DeadLetter('no price')
    })
    const producer = await producerOf(t, cluster)
    const paid = Buffer.from('\x08PAID\0')
    // A few of these use up the work that a page may do.
    const open = Buffer.concat([
      Buffer.from('\x08OPEN'),
      avro.Type.forSchema('long').toBuffer(500_000)
    ])
    for (let i = 0; i < 60; i++)
      await producer.send({ topic: 'Orders', body: i % 2 === 0 ? paid : open })
    for (;;) {
      const { letters } = await console.json<DeadLetters>('/dead-letters/billing')
      if (letters === 60) break
    }

    const { rows } = await console.json<DeadLetters>('/dead-letters/billing?json=state=PAID')
    t.ok(
      rows.some(({ text }) => !text.includes('PAID')),
      'a page shows what it could not decode'
    )
    const file = await console.fetch('/api/dead-letters/billing/export?json=state=PAID')
    const sheet = strFromU8(unzipSync(new Uint8Array(await file.arrayBuffer()))['xl/sheet1.xml']!)
    t.equal(sheet.split('<row>').length - 1, 1 + 30)
    t.equal(sheet.split('"state":"PAID"').length - 1, 30)
  }
)

t.test('an administrator uploads a schema', inBrowser(), async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  await cluster.topic('Orders', 1)
  const console = await openConsole(t, cluster.nameServer)
  const page = await openPage(t)
  await page.goto(`${console.url}/topics/Orders`)
  await page.getByRole('link', { name: 'Set schema' }).click()
  const file = (name: string, text: string): object => ({
    name,
    mimeType: 'text/plain',
    buffer: Buffer.from(text)
  })
  const files = [file('order.proto', ORDER), file('money.proto', MONEY)] as never
  await page.getByLabel('Schema').setInputFiles(files)
  await page.getByRole('button', { name: 'Continue' }).click()
  t.match(await page.locator('main').innerText(), 'choose a message type: shop.Order, money.Price')
  await page.goBack()
  await page.getByLabel('Schema').setInputFiles(files)
  await page.getByLabel('Message type').fill('shop.Order')
  await page.getByRole('button', { name: 'Continue' }).click()
  t.match(await confirm(page, 'Set schema'), 'decodes the messages of Orders with this schema')

  const producer = await producerOf(t, cluster)
  await producer.send({ topic: 'Orders', body: order })
  await producer.send({ topic: 'Orders', body: Buffer.from([255, 255]) })
  const { rows } = await console.json<Messages>('/messages?topic=Orders&json=state=PAID')
  t.match(rows, [{ text: /^{"orderId":"12345678901234567"/ }])
  const { id } = rows[0]!
  t.match(await console.json<Message>(`/messages/${id}`), {
    form: 'json',
    text: /"state": "PAID"/,
    bytes: order.length,
    undecoded: ''
  })
  t.match(await console.json<Message>(`/messages/${id}?as=hex`), { form: 'hex' })
  await page.goto(`${console.url}/messages/tail?topic=Orders`)
  await page.getByRole('link', { name: '"PAID"' }).waitFor()
  await page.getByRole('link', { name: 'ff ff' }).click()
  await page.getByText('The body does not match the schema of the topic').waitFor()

  t.equal((await console.post('deleteSchema', { topic: 'Orders' })).status, 200)
  t.equal((await console.post('deleteSchema', { topic: 'Orders' })).status, 404)
  t.match(await console.json(`/messages/${id}`), { form: 'hex' })
})
