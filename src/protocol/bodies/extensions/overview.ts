import { bean } from '../../json/bean.ts'
import { boolean, double, integer, mapOf, type Of, optional } from '../../json/schema.ts'

const topicOverview = bean('TopicOverview', {
  /** Size of its messages on the disk; absent until it is measured. */
  bytes: optional(integer()),
  /** Whether `bytes` is extrapolated. */
  isEstimate: boolean(),
  /** Messages that can be read, also from tiered storage. */
  messages: integer(),
  /** Size of its owed messages; absent on a follower, and until it is measured. */
  owedBytes: optional(integer()),
  /** Store time of its oldest message; absent without one, and until it is measured. */
  oldestMs: optional(integer()),
  /** 0: no limit. */
  retentionMs: integer(),
  /** Messages stored per second, over the last minute. */
  putTps: double()
})
/** @internal */
export type TopicOverview = Of<typeof topicOverview>

const backlog = bean('Backlog', {
  /** Messages that wait, are being processed or await a retry. */
  lag: integer(),
  /** Age of the oldest of them in a queue; absent until it is measured. */
  ageMs: optional(integer()),
  /** Messages read per second, over the last minute. */
  getTps: double()
})
/** @internal */
export type Backlog = Of<typeof backlog>

/**
 * The figures of all topics and consumer groups of a broker group.
 * @internal
 */
export const Overview = bean('Overview', {
  /** Size of the local log and of the moved messages. */
  logBytes: integer(),
  topics: mapOf(topicOverview),
  /** By group, then by topic. */
  backlogs: mapOf(mapOf(backlog)),
  /** Number of members of each connected group. */
  members: mapOf(integer())
})
/** @internal */
export type Overview = Of<typeof Overview>
