import type { Delivery } from '../delivery/outbox.ts'
import type { Source } from '../delivery/source.ts'
import type { MqttSession } from './session.ts'
import { type SessionRecord, type StoredPosition, storedWill } from './sessionRecord.ts'

/** Returns a session as it is stored. `sources`: queues that its subscriptions need. */
export function recordOf(
  session: MqttSession,
  { owner, round, evicted }: Pick<SessionRecord, 'owner' | 'round' | 'evicted'>,
  sources: Iterable<Source<MqttSession>>
): SessionRecord {
  const { user, expirySeconds, leftMs, isDurable } = session
  const parked = isDurable ? session.parked : null
  const will = session.will === null ? null : storedWill(session.will)
  // The session was restored, but has not resumed yet.
  if (session.restored !== null) {
    const base = { owner, user, expirySeconds, leftMs, will }
    return { ...session.restored, ...base, round: Number.MAX_SAFE_INTEGER }
  }
  const subscriptions = isDurable ? [...session.subscriptions.values()] : []
  const positions: Record<string, number> = {}
  const late: Record<string, number> = {}
  for (const source of isDurable ? sources : [])
    if (source.isLate(session) || source.isAhead(session))
      late[source.key] = source.positionOf(session)
    else positions[source.key] = source.position
  const outbox = isDurable && session.hasOutbox ? session.outbox : null
  // QoS 0 messages are for the current connection only.
  const backlog =
    outbox?.backlog.filter(({ qos, id }) => qos > 0 && id === undefined).map(storedPositionOf) ?? []
  // Messages of shared subscriptions can go to any member.
  const inFlight = [...(outbox?.inFlight ?? [])]
    .filter(([, { settled }]) => settled === undefined)
    .map(([id, delivery]) => [id, delivery.isReceived, storedPositionOf(delivery)] as const)
  for (const delivery of outbox?.backlog ?? [])
    if (delivery.id !== undefined) inFlight.push([delivery.id, false, storedPositionOf(delivery)])
  for (const [key, offset] of parked?.offsets ?? []) late[key] = offset
  for (const { id, position } of parked?.deliveries ?? [])
    if (id === null) backlog.push(position)
    else inFlight.push([id, false, position])
  // Spreading one object into another would cost more than all the rest.
  return {
    owner,
    user,
    address: owner === '' && user === '' ? session.address : undefined,
    expirySeconds,
    leftMs,
    will,
    round,
    subscriptions,
    positions,
    late,
    sinceMs: parked !== null && parked.missing.size > 0 ? parked.sinceMs : undefined,
    evicted,
    retained: isDurable ? session.retained?.positions : undefined,
    backlog,
    inFlight
  }
}

function storedPositionOf(delivery: Delivery<MqttSession>): StoredPosition {
  const { source, offset, topic = '', qos } = delivery
  return source === null ? [topic, -1, qos] : [source.key, offset, qos]
}
