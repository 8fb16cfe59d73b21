/** The drain of a broker group (docs/operating/scaling.md). */

import {
  decodeGroupState,
  ENCODED_STATES,
  encodeGroupState,
  type GroupState
} from '../../groupRecords.ts'
import { bean } from '../../json/bean.ts'
import {
  boolean,
  enumeration,
  integer,
  type JsonCodec,
  list,
  mapOf,
  type Of,
  text
} from '../../json/schema.ts'
import { TopicConfig } from '../topics.ts'

/** The kind of the pending items that are conditions of a drain instead of data. */
export const PRECONDITIONS = 'preconditions'

/** The pending items that an operator can give up with `drainBrokerGroup --discard`. */
export const DISCARDABLE = ['keys', 'lmq', 'ordered'] as const
export type Discardable = (typeof DISCARDABLE)[number]

/** Something that would be lost if the group were removed now. */
export const PendingItem = bean('PendingItem', {
  /** A plural, such as `dead letters`. */
  kind: text(),
  /** A topic, `topic@group`, or empty. */
  subject: text(),
  count: integer(),
  /** With `refuse`, the drain cannot continue until an operator has acted. */
  action: enumeration(['move', 'wait', 'refuse'], 'wait'),
  /** The cause or the remedy; may be empty. */
  reason: text()
})
export type PendingItem = Of<typeof PendingItem>

const encodedState = enumeration(ENCODED_STATES, 'active')
const groupState: JsonCodec<GroupState> = {
  read: (value, path) => decodeGroupState(encodedState.read(value, path))!,
  write: state => encodedState.write(encodeGroupState(state))
}

/** The progress of a drain, as the leader of that group sees it. */
export const DrainStatus = bean(
  'DrainStatus',
  {
    /** These two are those of the group's record. */
    state: groupState,
    version: integer(),
    /** The groups that take over. */
    targets: list(text()),
    /** The largest items of each kind, and one for the sum of the others. */
    pending: list(PendingItem),
    /** Why a step could not count or move. The next round tries again. */
    problems: list(text()),
    /** Numbers that other groups have committed in all drains of this one, by kind. */
    moved: mapOf(integer()),
    /** Numbers of the messages that end with the group, by topic; '' for all smaller topics. */
    history: mapOf(integer()),
    /** Whether the history extends into tiered storage. */
    isTiered: boolean(),
    /** Whether the group has an audit trail, which ends with it too. */
    hasAuditEvents: boolean()
  },
  { pending: 'debts' }
)
export type DrainStatus = Of<typeof DrainStatus>

/** Consumer groups by topic. */
export const TopicReaders = bean('TopicReaders', { groups: mapOf(list(text())) })
export type TopicReaders = Of<typeof TopicReaders>

/** The accounts against whose quotas topics or consumer groups count, by their names. */
export const OwnedNames = bean('OwnedNames', {
  kind: enumeration(['topics', 'groups'], 'topics'),
  owners: mapOf(text())
})

/** A topic of a draining group, with the consumer groups that read it. */
export const TopicOffer = bean('TopicOffer', { config: TopicConfig, groups: list(text()) })

/**
 * Property of a drain's copy of a message. Subscribers without a consumer group skip it, because
 * they get the original. It has the topic and born time, so it is void in a forwarded message.
 */
export const DRAINED_FROM = 'DRAINED_FROM'

export function markDrainCopy(message: {
  topic: string
  bornTimestamp: number
  properties: Map<string, string>
}): void {
  message.properties.set(DRAINED_FROM, `${message.topic} ${message.bornTimestamp}`)
}

export function isDrainCopy(
  topic: string,
  bornTimestamp: number,
  properties: Pick<ReadonlyMap<string, string>, 'get'>
): boolean {
  const mark = properties.get(DRAINED_FROM)
  return mark !== undefined && mark === `${topic} ${bornTimestamp}`
}
