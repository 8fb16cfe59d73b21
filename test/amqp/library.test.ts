// tier: default
// @ts-expect-error: without types
import frames from 'rhea/lib/frames.js'
// @ts-expect-error: without types
import Session from 'rhea/lib/session.js'
import t from 'tap'
import { types } from '../../src/amqp/library.ts'
import { checkLibrary, checkParts } from '../../src/amqp/libraryGuard.ts'
import { Unsettled } from '../../src/amqp/unsettled.ts'

t.test('a library with other private parts is rejected, and they are named', async t => {
  checkParts({ session: Session })
  const changed = Object.getOwnPropertyDescriptors(Session.prototype)
  changed['on_transfer'] = { value() {} }
  const session = { prototype: Object.create(null, changed) }
  t.throws(() => checkParts({ session }), /differs from 3.0.5 in session \(/)
  t.throws(checkLibrary, /in reader .*, frames .*, message .*, terminus /, 'as the gateway left it')
})

t.test('a frame has no more values than bytes', async t => {
  const read = (hex: string): unknown =>
    types.unwrap(new types.Reader(Buffer.from(hex, 'hex')).read())
  t.strictSame(read('e00802a3026162026364'), ['ab', 'cd'])
  // A list of nulls has a byte for each, an array has none.
  t.strictSame(read('c003024040'), [null, null])
  t.throws(() => read('f0000000080000000440000000'), /without bytes/)
})

t.test('delivery ids wrap at 2^32, and their dispositions find the delivery', async t => {
  const unsettled = new Unsettled()
  for (const [id, wrapped] of [
    [2 ** 32 - 1, 2 ** 32 - 1],
    [2 ** 32, 0],
    [2 ** 32 + 300, 300]
  ] as const) {
    unsettled.push({ id, data: [] })
    const transfer = frames.transfer({ handle: 7, delivery_id: id, delivery_tag: Buffer.of(1) })
    const bytes = frames.write_frame(frames.amqp_frame(3, transfer, Buffer.from('payload')))
    t.equal(frames.read_frame(bytes).performative.delivery_id, wrapped)
    t.equal(unsettled.by_id(wrapped)?.id, id)
  }
})

t.test('a client that settles nothing gets no more than 64 MB', async t => {
  const unsettled = new Unsettled()
  const data = [Buffer.alloc(1024 * 1024)]
  let sent = 0
  for (; unsettled.available() > 0; sent++) unsettled.push({ id: sent, data })
  t.equal(sent, 64)
  unsettled.by_id(7)
  unsettled.pop_if(() => true)
  t.ok(unsettled.available() > 0)
})
