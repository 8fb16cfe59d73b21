/**
 * AMQP's transfer ids, delivery ids and delivery counts wrap at 2^32 (RFC 1982), and may begin
 * anywhere. `rhea` treats them as ordinary numbers. `library.ts` wraps those that it sends.
 */
import type { AmqpSession } from './library.ts'

interface Range {
  readonly first: number
  readonly last?: number | null
}

interface CountingLink {
  delivery_count: number
  is_receiver(): boolean
}

interface Frame {
  readonly performative: {
    readonly handle?: number | null
    readonly delivery_count?: number | null
    readonly initial_delivery_count?: number | null
  }
}

/** The private counters of a session. */
interface CountingSession {
  readonly remote: { readonly handles: Readonly<Record<number, CountingLink>> }
  readonly incoming: {
    readonly deliveries: {
      readonly capacity: number
      get_head(): { readonly id: number } | undefined
      by_id(id: number): unknown
    }
    next_transfer_id: number
    max_transfer_id: number
    next_delivery_id: number | undefined
    on_transfer(frame: Frame, receiver: CountingLink): void
    on_disposition(range: Range): void
    process(session: CountingSession): void
  }
  readonly outgoing: {
    window: number
    readonly next_transfer_id: number
    readonly remote_next_transfer_id?: number | null
    readonly remote_window?: number
    transfer_window(): number
    on_disposition(range: Range): void
  }
  on_attach(frame: Frame): void
  on_flow(frame: Frame): void
}

/** Returns how many steps lead from one serial number to another, 0 to 2^32 - 1. */
export function distance(from: number, to: number): number {
  return (to - from) >>> 0
}

/** Patches a new session, so that its counters and those of its links can wrap. */
export function useSerialNumbers(opened: AmqpSession): void {
  const session = opened as unknown as CountingSession
  const { incoming, outgoing, remote, on_attach: onAttach, on_flow: onFlow } = session
  patchIncoming(incoming)
  const { window } = outgoing
  outgoing.transfer_window = () => {
    // The library never replenishes its own window.
    outgoing.window = window
    const sent = distance(outgoing.remote_next_transfer_id ?? 0, outgoing.next_transfer_id)
    return (outgoing.remote_window ?? 0) - sent
  }
  for (const direction of [incoming, outgoing]) {
    const onDisposition = direction.on_disposition.bind(direction)
    direction.on_disposition = range => {
      const { first, last } = range
      const wraps = (last ?? first) < first
      onDisposition(wraps ? Object.create(range, { last: { value: last! + 2 ** 32 } }) : range)
    }
  }
  session.on_attach = frame => {
    onAttach.call(session, frame)
    const link = remote.handles[frame.performative.handle ?? -1]
    if (link?.is_receiver()) link.delivery_count = frame.performative.initial_delivery_count ?? 0
  }
  session.on_flow = frame => {
    const { handle, delivery_count: count } = frame.performative
    const link = remote.handles[handle ?? -1]
    if (link !== undefined && typeof count === 'number')
      link.delivery_count = count + ((link.delivery_count - count) | 0)
    onFlow.call(session, frame)
  }
}

function patchIncoming(incoming: CountingSession['incoming']): void {
  const { deliveries, on_transfer: onTransfer, process: processIncoming } = incoming
  const { by_id: byId } = deliveries
  deliveries.by_id = id => {
    const first = deliveries.get_head()?.id ?? 0
    return byId.call(deliveries, first + distance(first, id))
  }
  incoming.on_transfer = (frame, receiver) => {
    if (incoming.next_delivery_id !== undefined) incoming.next_delivery_id >>>= 0
    onTransfer.call(incoming, frame, receiver)
  }
  incoming.process = session => {
    const left = distance(incoming.next_transfer_id, incoming.max_transfer_id)
    incoming.max_transfer_id = incoming.next_transfer_id + (left > deliveries.capacity ? 0 : left)
    processIncoming.call(incoming, session)
  }
}
