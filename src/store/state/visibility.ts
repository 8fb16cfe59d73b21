/**
 * Decides whether a group may still get a message. Tables supply rules (`TableHooks.hides`), and
 * every reader and tracker asks `tables.visibility`. It depends on the log only, so all members
 * decide alike. To hide messages for a new reason, add the reason here and a rule to a table.
 */
import {
  FIRST_POSITION,
  getPhysicalOffset,
  isGroupTopic,
  isHoldingTopic,
  MessageProperty,
  poppedTopicOf,
  RETRY_PREFIX,
  storedPropertyOf,
  storedTopicOf
} from '../../protocol/index.ts'

/** `deleted`: with its topic. Only `completed` differs between groups. */
export type HiddenReason = 'cancelled' | 'completed' | 'deleted' | 'expired'

export interface HidingRule {
  readonly reason: HiddenReason
  /** Hides single messages, by their log positions as text. */
  readonly marks?: ReadonlyMap<string, unknown>
  /** Hides the messages before a log position, which is at these offsets, by queue id. */
  readonly start?: { readonly position: number; readonly offsets: readonly number[] }
  /** Hides messages by their content. Pulls must read each one then, so prefer the others. */
  test?(subject: Subject): boolean
}

/** A stored message, as a group would get it. */
export interface Subject {
  /** Empty for any group. */
  readonly group: string
  /** The topic that contains it, or will once it is due. */
  readonly target: string
  /** The topic that it was sent to. It differs from `target` for a retry. */
  readonly origin: string
  readonly position: number
  /** For a retry, the store time of its original if that is recorded, ms. Otherwise infinite. */
  readonly firstStoreMs: number
  /** For the retry of a dead letter, the dead letter topic. */
  readonly deadLetterTopic?: string | undefined
  /** For a dead letter that 0.6.0 has relocated, the groups that have consumed an earlier copy. */
  readonly consumedBy?: readonly string[]
  /** Whether it is a delayed, timer or half message. */
  readonly isPending: boolean
}

export interface VisibilityView {
  /** Returns what a group, or any group, may get of a topic. `isPending`: as in `Subject`. */
  visibility(topic: string, group?: string, isPending?: boolean): Visibility
}

/** The rules for one topic and group. Valid during one event loop tick. */
export class Visibility {
  /** Hides nothing. It is the only instance that does, so readers compare with it once. */
  static readonly OPEN = new Visibility([])
  readonly rules: readonly HidingRule[]
  /** All messages before this log position are hidden. */
  readonly start: number = 0

  constructor(rules: readonly HidingRule[]) {
    this.rules = rules
    for (const { start } of rules) this.start = Math.max(this.start, start?.position ?? 0)
  }

  /** Returns the offset of `start` in a queue; 0 for a light message queue, which has none. */
  startOffset(queueId: number): number {
    return this.rules.reduce((max, { start }) => Math.max(max, start?.offsets[queueId] ?? 0), 0)
  }

  /** Returns why a message is hidden, or null. Only with its `subject` do all rules apply. */
  reasonAt(position: number, subject?: Subject): HiddenReason | null {
    for (const { reason, marks, start, test } of this.rules)
      if (position < (start?.position ?? 0) || marks?.has(String(position))) return reason
      else if (subject !== undefined && test?.(subject)) return reason
    return null
  }

  /** Returns the positions of the messages that are hidden singly, for counts. */
  marked(): number[] {
    return [...new Set(this.rules.flatMap(({ marks }) => [...(marks?.keys() ?? [])]))].map(Number)
  }
}

/** Returns why the subject's group may not get it any more, or null. */
export function hiddenReason(tables: VisibilityView, subject: Subject): HiddenReason | null {
  const { target, group, isPending, position } = subject
  return tables.visibility(target, group, isPending).reasonAt(position, subject)
}

const { REAL_TOPIC, RETRY_TOPIC } = MessageProperty
const NAMES = new Map([REAL_TOPIC, RETRY_TOPIC, FIRST_POSITION].map(n => [n, Buffer.from(n)]))

interface Decoded {
  readonly topic: string
  readonly physicalOffset: number
  readonly properties: { get(name: string): string | null | undefined }
}

export function subjectOf({ topic, physicalOffset, properties }: Decoded, group = ''): Subject {
  const isPending = isHoldingTopic(topic)
  const target = (isPending ? properties.get(REAL_TOPIC) : null) ?? topic
  let origin = target
  if (target.startsWith(RETRY_PREFIX))
    origin = properties.get(RETRY_TOPIC) || (group === '' ? target : poppedTopicOf(target, group))
  const position = physicalOffset
  const subject = { group, target, origin, position, firstStoreMs: Infinity, isPending }
  const first = isGroupTopic(target) ? properties.get(FIRST_POSITION) : null
  if (!first) return subject
  const [storeMs, , deadLetterTopic, ...consumedBy] = first.split(' ')
  return { ...subject, firstStoreMs: Number(storeMs) || Infinity, deadLetterTopic, consumedBy }
}

/** Like `subjectOf`, for the stored message at `at`. */
export function subjectIn(bytes: Uint8Array, group = '', at = 0): Subject {
  const properties = { get: (name: string) => storedPropertyOf(bytes, NAMES.get(name)!, at) }
  const topic = storedTopicOf(bytes, at)
  return subjectOf({ topic, physicalOffset: getPhysicalOffset(bytes, at), properties }, group)
}
