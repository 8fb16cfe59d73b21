// tier: default
// @ts-expect-error: without types

import frames from 'rhea/lib/frames.js'
// @ts-expect-error: without types
import Session from 'rhea/lib/session.js'
import t from 'tap'
import { types } from '../../src/amqp/library.ts'
import { checkLibrary, checkParts } from '../../src/amqp/libraryGuard.ts'
import { useSerialNumbers } from '../../src/amqp/serialNumbers.ts'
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

t.test('a session sends, receives and settles while all its counters pass 2^32', async t => {
  const START = 2 ** 32 - 2
  const written: Record<string, number>[] = []
  const events: string[] = []
  const connection = {
    ...{ options: {}, _register() {}, is_open: () => true, _context: (context: object) => context },
    is_remote_open: () => true,
    get_option: (_: string, fallback: unknown) => fallback,
    dispatch: (name: string) => events.push(name),
    _write_frame(channel: number, frame: object) {
      written.push(
        frames.read_frame(frames.write_frame(frames.amqp_frame(channel, frame))).performative
      )
    }
  }
  const session = new Session(connection, 0)
  const { outgoing } = session
  const receive = (name: string, fields: object): void => {
    session[`on_${name}`]({ performative: frames[name](fields), payload: Buffer.of(0) })
    session._process()
  }
  const sentValues = (field: string): number[] => written.flatMap(frame => frame[field] ?? [])
  const countOf = (event: string): number => events.filter(name => name === event).length
  outgoing.deliveries = new Unsettled(outgoing, () => {})
  useSerialNumbers(session)
  const windows = { incoming_window: 1, outgoing_window: 9, next_outgoing_id: START }
  receive('begin', windows)
  receive('attach', { name: 'out', handle: 0, role: true })
  receive('attach', { name: 'in', handle: 1, role: false, initial_delivery_count: START })
  Object.assign(outgoing, {
    next_delivery_id: START,
    next_pending_delivery: START,
    next_transfer_id: START,
    window: 1
  })
  session.links.out.delivery_count = START
  const ids = [START, START + 1, 0, 1]
  for (const id of ids) {
    session.links.out.send(Buffer.of(0), Buffer.of(0), 0)
    receive('flow', {
      ...windows,
      next_outgoing_id: id,
      next_incoming_id: id,
      handle: 0,
      delivery_count: id,
      link_credit: 1
    })
    session.links.in.add_credit(1)
    receive('transfer', { handle: 1, delivery_id: id, message_format: 1 })
  }
  receive('disposition', { role: true, first: START, last: 0, settled: true })
  t.strictSame([sentValues('delivery_id'), sentValues('delivery_count')], [ids, [...ids, 2]])
  t.strictSame([countOf('message'), countOf('settled')], [4, 3])
})
