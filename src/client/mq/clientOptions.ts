import type { Message } from '../message/outgoing.ts'
import type { ProducerOptions } from '../send/producerOptions.ts'
import type { SendOptions } from '../send/producerParts.ts'
import type { RequestOptions } from '../send/requesting.ts'

/** Options of `connect`. All are optional. */
export interface ConnectOptions extends Partial<ProducerOptions> {
  /** Aborts the connection attempt. */
  signal?: AbortSignal
}

/** Options of one message. */
export interface ValueOptions extends Omit<Message, 'topic' | 'body'>, SendOptions {
  /**
   * Messages with the same key go to the same queue, unless `queue` or `selectQueue` is given. An
   * `orderly` consumer handles them one after the other.
   */
  readonly shardingKey?: string
}

/** Options of `send`. Those declared here require LedgerMQ brokers. */
export interface JobOptions extends ValueOptions {
  /**
   * From 0, the default, to one below the topic's number of queues; higher ones are consumed first.
   * Rejected unless the topic has `priorities`.
   */
  readonly priority?: number
  /**
   * Up to 512 characters. If the topic received a message with this key within
   * `deduplicationWindowMs`, nothing is stored, and the result is that of the first message.
   */
  readonly deduplicationKey?: string
  /**
   * Deduplication window, ms: at most the brokers' `deduplicationReservedTime`. Default one hour.
   * Rejected without a `deduplicationKey`.
   */
  readonly deduplicationWindowMs?: number
  /**
   * With a `deduplicationKey`, instead of a window: nothing is stored as long as the key's last
   * message is delayed or has not begun. Default false.
   */
  readonly uniqueWhileWaiting?: boolean
  /**
   * With a `deduplicationKey`, instead of a window: delays the message by this time, ms, and
   * cancels the key's last message if that is still delayed.
   */
  readonly debounceMs?: number
}

/** A fixed interval as the schedule of a recurring job. */
export interface Interval {
  /** Time between ticks, at least 100 ms. They count from `startDate`, or else from 1970. */
  readonly everyMs: number
}

/** Options of `every`. The message options apply to each tick. */
export interface EveryOptions
  extends Pick<JobOptions, 'tag' | 'keys' | 'properties' | 'shardingKey' | 'priority'> {
  /**
   * Identifies the job within its topic, up to 512 characters. Another call with the same name
   * updates the job. Defaults to a hash of schedule, time zone and value, so changing any of them
   * adds a job.
   */
  readonly name?: string
  /** Zone of the schedule, such as `Europe/Berlin`. Default UTC. */
  readonly timeZone?: string
  /** No tick comes before this time: a date, or ms since 1970. */
  readonly startDate?: Date | number
  /** No tick comes after this time, and the job is removed with its last tick. */
  readonly endDate?: Date | number
  /**
   * Which missed ticks are sent after an outage. `all`: the first 100. `once`: the first one.
   * `skip`: none that is more than a minute late, or whose successor is due. Default `all`.
   */
  readonly missedTicks?: 'all' | 'once' | 'skip'
}

/** Options of `request`. */
export interface RequestValueOptions extends ValueOptions, RequestOptions {}
