import { RECEIVED_SPACE } from '../../protocol/index.ts'
import type { ReadTopics } from '../delivery/readTopics.ts'
import { RetainedScans } from '../delivery/retainedScans.ts'
import type { Source } from '../delivery/source.ts'
import type { Subscription } from '../delivery/subscription.ts'
import { readIds } from '../packets/packetIds.ts'
import type { SessionsHost } from './host.ts'
import { deliveryAt, ParkedState } from './parked.ts'
import type { MqttSession } from './session.ts'
import type { SessionRecord } from './sessionRecord.ts'

/** Returns the queues with messages for a session. */
export function sourcesOf(
  readTopics: ReadTopics<MqttSession>,
  session: MqttSession
): Set<Source<MqttSession>> {
  const found = new Set<Source<MqttSession>>()
  for (const { filter, share } of session.subscriptions.values())
    if (share === null) for (const source of readTopics.sourcesOf(filter)) found.add(source)
  return found
}

/**
 * Resumes a stored session on this `gateway`. In queues that the session does not know, it starts
 * with the messages stored since `sinceMs` (wall clock). Its state in queues that this gateway does
 * not know is kept in `session.parked`, and the session is added to `waiting`.
 */
export async function restore(
  { readTopics, router, storages }: SessionsHost,
  session: MqttSession,
  record: SessionRecord,
  { sinceMs, gateway }: { readonly sinceMs: number; readonly gateway: string },
  waiting: Set<MqttSession>
): Promise<void> {
  const own = record.subscriptions.filter(({ share }) => share === null)
  const added = await Promise.all(own.map(({ filter }) => readTopics.add(filter, session.user)))
  // A session that is dropped at any await must leave nothing behind.
  if (session.isOver || added.includes(false)) {
    for (const [at, { filter }] of own.entries()) if (added[at]) readTopics.remove(filter)
    if (session.isOver) return
    throw new Error('this gateway reads too many topics for the subscriptions of the session')
  }
  for (const subscription of record.subscriptions)
    session.subscriptions.set(textOf(subscription), subscription)
  const { evicted, retained = [] } = record
  for (const storage of evicted?.hasReceived === false ? [] : storages.all()) {
    const marks = await storage.read(RECEIVED_SPACE, session.clientId)
    if (marks === undefined) continue
    for (const id of readIds(marks)) session.received.set(id, { storage, isStored: true })
  }
  const offsets = new Map<Source<MqttSession>, number>()
  // A group that was removed and added again meanwhile may have a new log, with other offsets.
  const rejoinedMs = ({ queue }: Source<MqttSession>): number =>
    storages.groups.rejoinedMs(queue.brokerName)
  const hasRejoined = (source: Source<MqttSession>): boolean =>
    rejoinedMs(source) > (record.leftMs ?? sinceMs)
  // More queues may appear while the brokers are being queried.
  for (;;) {
    const unknown: Source<MqttSession>[] = []
    for (const source of sourcesOf(readTopics, session)) {
      const known = offsets.get(source) ?? record.late[source.key]
      if (
        known === undefined ||
        ((!source.isValid(known) || hasRejoined(source)) && !offsets.has(source))
      )
        unknown.push(source)
      else offsets.set(source, known)
    }
    if (unknown.length === 0) break
    await Promise.all(
      unknown.map(async source => {
        const stored = record.late[source.key]
        const offset =
          stored === undefined ? source.offsetAt(sinceMs) : source.validateOffset(stored)
        const isNew = hasRejoined(source) && (await source.offsetAt(rejoinedMs(source))) === 0
        offsets.set(source, isNew ? 0 : await offset)
      })
    )
  }
  if (session.isOver) return
  // No await from here on: messages that pass before the router knows the session would be lost.
  const sources = new Map([...offsets.keys()].map(source => [source.key, source] as const))
  const parked = new ParkedState(readTopics, own, sinceMs)
  for (const [key, offset] of Object.entries(record.late))
    if (!sources.has(key)) parked.keepOffset(key, offset)
  for (const [id, isReceived, position] of record.inFlight) {
    const delivery = deliveryAt(readTopics, sources, position, isReceived)
    if (delivery !== null) session.outbox.inFlight.set(id, delivery)
    else if (parked.keepDelivery(position, id)) session.outbox.reserve(id)
  }
  for (const position of record.backlog) {
    const delivery = deliveryAt(readTopics, sources, position, false)
    if (delivery !== null) session.outbox.backlog.push(delivery)
    else parked.keepDelivery(position, null)
  }
  session.parked = parked.isEmpty ? null : parked
  if (!parked.isEmpty) waiting.add(session)
  if (retained.length > 0) session.retained = new RetainedScans(session, readTopics, retained)
  const isQuiet =
    evicted?.gateway === gateway &&
    own.every(({ filter }) => readTopics.isQuiet(filter, evicted.sequence))
  for (const [source, offset] of offsets) {
    const hasMissedNothing = isQuiet && source.key in record.late && offset <= source.position
    if (!hasMissedNothing) source.continueAt(session, offset, false)
  }
  for (const subscription of own) router.add(session, subscription)
  session.restored = null
  session.changed()
}

/** Returns the topic filter as the client wrote it. */
function textOf({ share, filter }: Subscription): string {
  return share === null ? filter : `$share/${share}/${filter}`
}
