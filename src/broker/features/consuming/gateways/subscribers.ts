/**
 * A summary of the gateways' stored subscribers, by topic. There may be a million sessions, so
 * similar ones are merged. A merged subscriber needs at least all the messages that its parts need.
 */
import { getOrInsert, pushTo } from '../../../../platform/index.ts'
import {
  beginsWithWildcard,
  progressOf,
  rocketTopicOf,
  type StoredCheckpoint,
  type StoredJmsSubscription,
  type StoredMqttSession,
  SUBSCRIPTION_SLACK_MS
} from '../../../../protocol/index.ts'

/** Stands for all topics, which a filter that begins with a wildcard selects. */
export const ALL_TOPICS = '#'
/** Limits above which sessions lose their filters: subscribers of a topic, and offsets of all. */
const FILTERED_PER_TOPIC_MAX = 256
const FILTERED_OFFSETS_MAX = 50_000
/** Estimated memory of a subscriber, and of each of its offsets, bytes. */
const SUBSCRIBER_BYTES = 400
const OFFSET_BYTES = 100
/** Times are rounded to this, so that the summary of connected sessions seldom changes, ms. */
const TIME_STEP_MS = 20_000
/** Sessions are merged only if their absences differ by less than this factor. */
const ABSENCE_FACTOR = 1.25

/** Other broker groups store it as JSON, so its fields are part of the log's format. */
export interface Subscriber {
  readonly kind: 'session' | 'subscription'
  /** The client id of the session that is furthest behind, or a subscription's consumer group. */
  name: string
  /** The MQTT filter; null if it needs every message from its offsets on. */
  readonly filter: string | null
  /** The wall-clock time at which it was last known to be connected, ms. */
  seenMs: number
  /** The wall-clock time from which it needs the queues without an offset, ms; null for none. */
  sinceMs: number | null
  /** See `GatewayOffsets`. */
  readonly offsets: Record<string, number>
  /** The queues in which `sinceMs` applies too, because some of its parts have no offset there. */
  readonly partial: Record<string, true>
}

/** A gateway's checkpoint with the keys of its queues by topic. */
export interface Checkpoint extends StoredCheckpoint {
  readonly keys: ReadonlyMap<string, readonly string[]>
}

export function withKeys(checkpoint: StoredCheckpoint): Checkpoint {
  const keys = new Map<string, string[]>()
  for (const key of Object.keys(checkpoint.positions)) pushTo(keys, topicOfKey(key), key)
  return { ...checkpoint, keys }
}

export class Subscribers {
  /** By topic or `ALL_TOPICS`, then by what they must share to be merged. */
  readonly byTopic = new Map<string, Map<string, Subscriber>>()
  bytes = 0
  #filteredOffsets = 0
  readonly #nowMs: number

  /** `nowMs` is the wall-clock time. */
  constructor(nowMs: number) {
    this.#nowMs = nowMs
  }

  addSession(name: string, session: StoredMqttSession, checkpoint: Checkpoint | undefined): void {
    const progress = progressOf(session, checkpoint)
    const seenMs = roundedUp(session.leftMs ?? checkpoint?.atMs ?? this.#nowMs)
    const base = { kind: 'session', name, seenMs } as const
    for (const [key, offset] of progress.waiting) {
      const waiting = { filter: null, sinceMs: null, offsets: { [key]: offset }, partial: {} }
      this.#merge(topicOfKey(key), { ...base, ...waiting })
    }
    const known = [...Object.keys(session.positions), ...Object.keys(session.late)]
    for (const filter of progress.filters) {
      const topic = beginsWithWildcard(filter) ? ALL_TOPICS : rocketTopicOf(filter)
      const keys =
        topic === ALL_TOPICS
          ? [...known, ...Object.keys(checkpoint?.positions ?? {})]
          : [
              ...known.filter(key => topicOfKey(key) === topic),
              ...(checkpoint?.keys.get(topic) ?? [])
            ]
      const offsets: Record<string, number> = {}
      for (const key of keys) {
        const offset = progress.offsetOf(key)
        if (offset !== undefined) offsets[key] = offset
      }
      // A gateway advances its own sessions past the messages that they do not select.
      const isAdvanced = session.owner !== '' && session.leftMs === null
      const sinceMs = startOf(progress.sinceMs)
      const own = { filter: isAdvanced ? null : filter, sinceMs, offsets, partial: {} }
      this.#merge(topic, { ...base, ...own })
    }
  }

  addSubscription({ topic, group, sinceMs }: StoredJmsSubscription): void {
    if (group === undefined || sinceMs === undefined) return
    const times = { seenMs: roundedUp(sinceMs), sinceMs: startOf(sinceMs) }
    const rest = { filter: null, offsets: {}, partial: {} }
    this.#put(topic, `@${group}`, { kind: 'subscription', name: group, ...times, ...rest })
  }

  #merge(topic: string, added: Subscriber): void {
    const absenceMs = Math.max(TIME_STEP_MS, this.#nowMs - added.seenMs)
    const age = String(Math.floor(Math.log(absenceMs) / Math.log(ABSENCE_FACTOR)))
    const key = added.filter === null ? age : `${age} ${added.filter}`
    const present = this.byTopic.get(topic)?.get(key)
    if (present !== undefined) {
      this.bytes += OFFSET_BYTES * mergeInto(present, added)
      return
    }
    if (added.filter !== null) {
      const isFull = (this.byTopic.get(topic)?.size ?? 0) >= FILTERED_PER_TOPIC_MAX
      if (isFull || this.#filteredOffsets >= FILTERED_OFFSETS_MAX) {
        this.#merge(topic, { ...added, filter: null })
        return
      }
      this.#filteredOffsets += 1 + Object.keys(added.offsets).length
    }
    this.#put(topic, key, added)
  }

  #put(topic: string, key: string, subscriber: Subscriber): void {
    getOrInsert(this.byTopic, topic, () => new Map<string, Subscriber>()).set(key, subscriber)
    this.bytes += SUBSCRIBER_BYTES + OFFSET_BYTES * Object.keys(subscriber.offsets).length
  }
}

/** Returns the number of offsets that `present` has gained. */
function mergeInto(present: Subscriber, added: Subscriber): number {
  let gained = 0
  if (added.sinceMs !== null)
    for (const key of Object.keys(present.offsets))
      if (!(key in added.offsets)) present.partial[key] = true
  for (const [key, offset] of Object.entries(added.offsets)) {
    const known = present.offsets[key]
    if (known === undefined) {
      gained += 1
      if (present.sinceMs !== null) present.partial[key] = true
    } else if (known <= offset) continue
    present.offsets[key] = offset
    present.name = added.name
  }
  present.seenMs = Math.max(present.seenMs, added.seenMs)
  if (added.sinceMs !== null)
    present.sinceMs = Math.min(present.sinceMs ?? added.sinceMs, added.sinceMs)
  return gained
}

function topicOfKey(key: string): string {
  return key.slice(0, key.indexOf(' '))
}

function roundedUp(timeMs: number): number {
  return Math.ceil(timeMs / TIME_STEP_MS) * TIME_STEP_MS
}

function startOf(sinceMs: number): number {
  return Math.max(0, roundedUp(sinceMs - SUBSCRIPTION_SLACK_MS) - TIME_STEP_MS)
}
