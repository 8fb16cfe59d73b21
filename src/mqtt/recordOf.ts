import type { Delivery } from './outbox.ts'
import type { MqttSession } from './session.ts'
import { type SessionRecord, type StoredPlace, storedWill } from './sessionRecord.ts'
import type { Source } from './source.ts'

/** Returns a session as it is stored. `sources`: queues that its subscriptions need. */
export function recordOf(
  session: MqttSession,
  { owner, round }: Pick<SessionRecord, 'owner' | 'round'>,
  sources: Iterable<Source<MqttSession>>
): SessionRecord {
  const { user, expirySeconds, leftMs, will } = session
  const base = { owner, user, expirySeconds, leftMs, will: will === null ? null : storedWill(will) }
  // The session was restored, but does not continue yet.
  if (session.restored !== null)
    return { ...session.restored, ...base, round: Number.MAX_SAFE_INTEGER }
  const subscriptions = session.isDurable ? [...session.subscriptions.values()] : []
  const positions: Record<string, number> = {}
  const late: Record<string, number> = {}
  const known = { ...base, round, subscriptions, positions, late }
  if (!session.isDurable) return { ...known, backlog: [], inFlight: [] }
  for (const source of sources)
    if (source.isLate(session)) late[source.key] = source.positionOf(session)
    else positions[source.key] = source.position
  if (!session.hasOutbox) return { ...known, backlog: [], inFlight: [] }
  const { outbox } = session
  return {
    ...known,
    // Those of QoS 0 are for the present connection only.
    backlog: outbox.backlog.filter(({ qos }) => qos > 0).map(placeOf),
    // Messages of shares are for any member.
    inFlight: [...outbox.inFlight]
      .filter(([, { settled }]) => settled === undefined)
      .map(([id, delivery]) => [id, delivery.isReceived, placeOf(delivery)])
  }
}

function placeOf({ source, offset, message, qos }: Delivery<MqttSession>): StoredPlace {
  return source === null ? [message?.topic ?? '', -1, qos] : [source.key, offset, qos]
}
