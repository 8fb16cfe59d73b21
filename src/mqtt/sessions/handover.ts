import type { Peers } from '../../gateway/index.ts'
import { backoffMs, pause } from '../../platform/index.ts'
import type { ReadTopics } from '../delivery/readTopics.ts'
import type { SessionsHost } from './host.ts'
import { sourcesOf } from './restore.ts'
import type { MqttSession } from './session.ts'
import type { SessionLog, StoredSession } from './sessionLog.ts'
import type { Eviction, SessionRecord } from './sessionRecord.ts'

/** Time for another gateway to release a session, ms. */
const RELEASE_WITHIN_MS = 1_500
/**
 * The same including the time that reads take, ms. A CONNECT must get its response within ten
 * seconds.
 */
const RELEASE_MAX_MS = 7_000
/** The first and the longest interval at which this gateway polls for the release. */
const RELEASE_POLL_MS = { first: 20, longest: 200 }
/** Time for which a gateway may be unaware of a new queue: the interval of its route polls, ms. */
const ROUTE_AGE_MS = 30_000

interface HandoverHost extends SessionsHost {
  readonly gateways: Peers
  readonly log: SessionLog
}

/** Waits until a live gateway has released the session. Returns the session as stored then. */
export async function awaitRelease(
  { backend, gateways, log, requestRelease }: HandoverHost,
  clientId: string,
  present: StoredSession
): Promise<StoredSession | null> {
  let stored: StoredSession | null = present
  const { clock } = backend.platform
  const { owner } = present.record
  if (!gateways.isResponsive(owner)) return present
  requestRelease(clientId, owner)
  let polls = 0
  const endMs = clock.monotonicMs() + RELEASE_MAX_MS
  // Count the pauses rather than elapsed time, because a slow broker also delays the other
  // gateway.
  let pausedMs = 0
  while (stored?.record.owner === owner && gateways.isResponsive(owner)) {
    const pollMs = backoffMs(polls++, RELEASE_POLL_MS.first, RELEASE_POLL_MS.longest)
    await pause(clock, pollMs)
    pausedMs += pollMs
    stored = await log.read(clientId)
    const isLate = pausedMs >= RELEASE_WITHIN_MS || clock.monotonicMs() >= endMs
    if (isLate && stored?.record.owner === owner) gateways.markUnresponsive(owner)
  }
  if (stored === null) return null
  // Another user may have started a session there meanwhile, or a third gateway may have taken it
  // over. Returning the stale version makes the caller retry.
  const isMoved = stored.record.owner !== '' && stored.record.owner !== owner
  return isMoved || stored.record.user !== present.record.user ? present : stored
}

/** Returns a session of another gateway, updated with that gateway's last checkpoint. */
export function withLastCheckpoint(
  record: SessionRecord,
  gateways: Peers,
  nowMs: number
): SessionRecord {
  const { owner, round, positions, late } = record
  const newer = gateways.positionsOf(owner, round)
  // Without its owner's checkpoint, all of a queue that the record lacks may be new.
  const sinceMs =
    record.sinceMs ??
    record.evicted?.sinceMs ??
    (gateways.timeOf(owner) ?? record.leftMs ?? (owner === '' ? nowMs : 0)) - ROUTE_AGE_MS
  // A gateway that has claimed the session may have received more since its eviction.
  const evicted = owner === '' ? record.evicted : undefined
  // Give the session a position of its own in every queue: this gateway may be further ahead.
  return { ...record, sinceMs, evicted, positions: {}, late: { ...positions, ...newer, ...late } }
}

/** Describes a session that `gateway` evicts now, and watches its filters unless it lags. */
export function evictionOf(
  session: MqttSession,
  readTopics: ReadTopics<MqttSession>,
  gateway: string
): Eviction {
  const own = [...session.subscriptions.values()].filter(({ share }) => share === null)
  const lags =
    session.parked !== null ||
    [...sourcesOf(readTopics, session)].some(source => source.isLate(session))
  const sequence = lags ? 0 : readTopics.watch(own.map(({ filter }) => filter))
  let sinceMs = session.leftMs ?? 0
  for (const { filter } of own)
    for (const { followed } of readTopics.of(filter))
      sinceMs = Math.min(sinceMs, Math.floor(followed.sinceMs))
  return { gateway, sequence, sinceMs, hasReceived: session.received.size + session.releasing > 0 }
}

/** Returns the broker groups that have messages for sessions whose positions are not stored. */
export function unreadGroups(
  readTopics: ReadTopics<MqttSession>,
  sessions: Iterable<MqttSession>
): string[] {
  const names = new Set<string>()
  for (const session of sessions)
    if (!session.isDurable && session.hasOutbox)
      for (const { source } of session.outbox.backlog)
        if (source) names.add(source.queue.brokerName)
  for (const { sources } of readTopics.all)
    for (const source of sources)
      for (const { isDurable } of source.lateReaders)
        if (!isDurable) names.add(source.queue.brokerName)
  return [...names]
}
