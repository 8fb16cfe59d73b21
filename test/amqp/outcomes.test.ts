// tier: default
/** A message leaves its queue only if a consumer has accepted it. */
import rhea from 'rhea'
import t from 'tap'
import { Descriptor, type OtherOutcome, type Typed, types } from '../../src/amqp/library.ts'
import { startCluster } from '../client/cluster.ts'
import { connect, control, next, openCoordinator, send, startGateway } from './amqpClient.ts'

type Kind = 'accepted' | 'released' | 'modified' | 'received'
const library = rhea.message as unknown as Record<Kind, (fields?: object) => { described(): Typed }>
const accepted = library.accepted().described()
const released = library.released().described()
const failed = library.modified({ delivery_failed: true }).described()
const received = library.received({ section_number: 0, section_offset: 0 }).described()

function state(descriptor: number | string, ...fields: Typed[]): Typed {
  const kind =
    typeof descriptor === 'number' ? types.wrap_ulong(descriptor) : types.wrap_symbol(descriptor)
  return types.described(kind, types.wrap_list(fields))
}

interface Case {
  readonly defaultOutcome?: Typed
  /** A state that the consumer reports before it settles. */
  readonly reports?: Typed
  /** Returns the state with which the consumer settles, given the id of an open transaction. */
  readonly settles: (id: Typed) => Typed | undefined
  /** The `delivery-count` of the redelivery; null if there is none. */
  readonly count: number | null
}

const inTransaction =
  (...outcome: Typed[]) =>
  (id: Typed): Typed =>
    state(Descriptor.transactionalState, id, ...outcome)

const CASES: Record<string, Case> = {
  'no outcome, and no default': { settles: () => undefined, count: 1 },
  'the default is released': { defaultOutcome: released, settles: () => undefined, count: 0 },
  'the default is a failure': { defaultOutcome: failed, settles: () => undefined, count: 1 },
  'the default is accepted': { defaultOutcome: accepted, settles: () => undefined, count: null },
  'accepted before it is settled': { reports: accepted, settles: () => undefined, count: null },
  'received is no outcome': { defaultOutcome: released, settles: () => received, count: 0 },
  'an unknown state': { defaultOutcome: accepted, settles: id => state(0x99, id), count: 1 },
  'an unknown name': { settles: () => state('example:later:list'), count: 1 },
  'accepted by name': { settles: () => state('amqp:accepted:list'), count: null },
  'accepted in a transaction': { settles: inTransaction(accepted), count: null },
  'released in a transaction': { settles: inTransaction(released), count: 0 },
  'no outcome in a transaction': { settles: inTransaction(), count: 1 },
  'a transaction by name': {
    settles: id => state('amqp:transactional-state:list', id, released),
    count: 0
  }
}

t.test('only an accepted message is not redelivered', async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  const { port } = await startGateway(t, cluster.nameServer)
  const connection = await connect(t, port)
  const coordinator = openCoordinator(connection)
  await next(coordinator, 'sendable')
  const request = async (kind: number, ...fields: unknown[]): Promise<unknown> => {
    coordinator.send(control(kind, fields), undefined, 0)
    return (await next(coordinator, 'settled')).delivery?.remote_state
  }

  for (const [index, [title, each]] of Object.entries(CASES).entries()) {
    const address = `Outcomes${index}`
    const sender = connection.open_sender(address)
    await send(sender, { body: 'first' })
    const declared = (await request(Descriptor.declare)) as OtherOutcome
    const id = declared.encodedFields[0]!
    const receiver = coordinator.session.open_receiver({
      source: { address, default_outcome: each.defaultOutcome } as rhea.Source,
      autoaccept: false,
      credit_window: 0
    })
    receiver.add_credit(1)
    const { delivery } = await next(receiver, 'message')
    if (each.reports !== undefined) {
      delivery!.update(false, each.reports)
      await request(Descriptor.declare)
      // The library would repeat the state.
      Object.assign(delivery!, { state: undefined })
    }
    delivery!.update(true, each.settles(id))
    // The response to a send shows that the gateway has read the earlier frames.
    await send(sender, { body: 'second' })
    await request(Descriptor.discharge, id, false)
    receiver.add_credit(1)
    const { message } = await next(receiver, 'message')
    t.equal(message!.body === 'first' ? (message!.delivery_count ?? 0) : null, each.count, title)
  }
})

t.test('the outcome of a receiver that settles second is applied and settled', async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  const { port } = await startGateway(t, cluster.nameServer)
  const connection = await connect(t, port)
  const sender = connection.open_sender('Second')
  await send(sender, { body: 'first' })
  const options = { source: 'Second', autoaccept: false }
  const receiver = connection.open_receiver({ ...options, rcv_settle_mode: 1 })
  const { delivery } = await next(receiver, 'message')
  delivery!.accept()
  await next(receiver, 'settled')
  receiver.close()
  await next(receiver, 'receiver_close')
  await send(sender, { body: 'second' })
  t.equal((await next(connection.open_receiver(options), 'message')).message!.body, 'second')
})
