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
  const unsettled = new Unsettled({ next_pending_delivery: 0 }, () => {})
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

t.test('a session keeps the bytes of a message only until they are sent', async t => {
  const outgoing = { next_pending_delivery: 0 }
  const counted: number[] = []
  const unsettled = new Unsettled(outgoing, bytes => counted.push(bytes))
  unsettled.push({ id: 0, data: [Buffer.alloc(1e6)] })
  const process = (): number => {
    unsettled.by_id(0)
    unsettled.pop_if(() => false)
    return unsettled.available()
  }
  t.equal(process(), 0, 'while the window is closed')
  outgoing.next_pending_delivery = 1
  t.ok(process() > 0)
  t.strictSame([counted, unsettled.by_id(0)?.data], [[1e6, -1e6], []])
})
