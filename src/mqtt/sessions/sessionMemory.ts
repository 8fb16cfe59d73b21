import { OwnedMemory } from '../../gateway/index.ts'
import type { MemoryShare } from '../../platform/index.ts'
import type { Subscription } from '../delivery/subscription.ts'
import type { MqttSession } from './session.ts'
import { lengthOfWill, type Will } from './will.ts'

/** Heap of a session, of a subscription, and of each further level of its filter, bytes. */
const SESSION_BYTES = 1_500
const SUBSCRIPTION_BYTES = 400
const LEVEL_BYTES = 250
/** Heap of a shared subscription's feed and long poll, bytes. Each member may be the only one. */
const FEED_BYTES = 12_000
/** Sessions that have just gone offline stay in a sixteenth of the share, at most this much. */
const OFFLINE_BYTES_MAX = 2 * 1024 * 1024
/** An eviction goes down to this fraction, or else each disconnect would cost a commit. */
const LOW_WATERMARK = 3 / 4
/** Their backlogs get another sixteenth. */
const POSITION_BYTES = 100
/** Sessions that are evicted together. Connecting clients wait until they are stored. */
const EVICTED_BYTES_MAX = 8 * 1024 * 1024

/** Returns the heap that a subscription takes if it shares only its first level with others. */
export function bytesOfSubscription({ filter, share }: Subscription): number {
  const levels = filter.split('/').length - 1
  const sharedBytes = share === null ? 0 : FEED_BYTES + 2 * share.length
  return SUBSCRIPTION_BYTES + levels * LEVEL_BYTES + 2 * filter.length + sharedBytes
}

/** Counts the sessions in memory against the share `state`, by user or else by address. */
export class SessionMemory {
  readonly #share: MemoryShare
  readonly #sessions = new Map<MqttSession, { readonly owner: string; readonly bytes: number }>()
  readonly #owned: OwnedMemory
  /** Sizes of the sessions without a connection, oldest first. */
  readonly #offline = new Map<MqttSession, number>()
  #offlineBytes = 0

  constructor(share: MemoryShare) {
    this.#share = share
    this.#owned = new OwnedMemory(share)
  }

  /** See `OutboxHost`. */
  get offlinePositionsMax(): number {
    return Math.floor(this.#share.limitBytes / 16 / POSITION_BYTES / this.#offline.size)
  }

  /** Counts a session as it is, or with another will. Returns false if its growth does not fit. */
  reserve(session: MqttSession, will: Will | null = session.will): boolean {
    return this.grow(session, this.#growthOf(session, will))
  }

  /** Counts a session that has shrunk, or replaces one for which `reserve` succeeded. */
  recount(session: MqttSession): void {
    this.#resize(session, this.#growthOf(session, session.will))
  }

  /** Counts more bytes for a session. Returns false if they do not fit. */
  grow(session: MqttSession, more: number): boolean {
    if (more > 0 && !this.#owned.fits(session.user || session.address, more)) return false
    this.#resize(session, more)
    return true
  }

  release(session: MqttSession): void {
    this.setOffline(session, false)
    const known = this.#sessions.get(session)
    if (known === undefined) return
    this.#sessions.delete(session)
    this.#owned.add(known.owner, -known.bytes)
  }

  setOffline(session: MqttSession, isOffline: boolean): void {
    this.#offlineBytes -= this.#offline.get(session) ?? 0
    this.#offline.delete(session)
    const known = this.#sessions.get(session)
    if (!isOffline || known === undefined) return
    const outbox = session.hasOutbox ? session.outbox : null
    const positions = outbox === null ? 0 : outbox.backlog.length + outbox.inFlight.size
    const bytes = known.bytes + positions * POSITION_BYTES
    this.#offline.set(session, bytes)
    this.#offlineBytes += bytes
  }

  /** Returns the next offline sessions that should leave the memory, among those that `may`. */
  surplus(may: (session: MqttSession) => boolean): MqttSession[] {
    const kept = Math.min(this.#share.limitBytes / 16, OFFLINE_BYTES_MAX)
    if (this.#offlineBytes <= kept) return []
    let excess = Math.min(this.#offlineBytes - kept * LOW_WATERMARK, EVICTED_BYTES_MAX)
    const sessions: MqttSession[] = []
    for (const [session, bytes] of this.#offline) {
      if (excess <= 0) break
      if (!may(session)) continue
      sessions.push(session)
      excess -= bytes
    }
    return sessions
  }

  #growthOf(session: MqttSession, will: Will | null): number {
    let bytes = SESSION_BYTES + 2 * session.clientId.length + lengthOfWill(will)
    bytes += session.aliasBytes + session.burstBytes
    for (const each of session.restored?.subscriptions ?? session.subscriptions.values())
      bytes += bytesOfSubscription(each)
    return bytes - (this.#sessions.get(session)?.bytes ?? 0)
  }

  #resize(session: MqttSession, more: number): void {
    if (session.isOver) return
    const known = this.#sessions.get(session)
    if (known !== undefined) this.#owned.add(known.owner, -known.bytes)
    const counted = { owner: session.user || session.address, bytes: (known?.bytes ?? 0) + more }
    this.#sessions.set(session, counted)
    this.#owned.add(counted.owner, counted.bytes)
  }
}
