import type { Message } from '../message/outgoing.ts'
import type { RequestOptions } from '../send/asking.ts'
import type { ProducerOptions } from '../send/producerOptions.ts'
import type { SendOptions } from '../send/producerParts.ts'

/** Options of `connect`. All are optional. */
export interface ConnectOptions extends Partial<ProducerOptions> {
  /** Ends the attempt to connect. */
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

/** Options of `send`. Its own three need LedgerMQ's brokers. */
export interface JobOptions extends ValueOptions {
  /**
   * From 0, the default, to one below the topic's number of queues; higher ones are consumed first.
   * Rejected unless the topic has the attribute `message.type=PRIORITY`.
   */
  readonly priority?: number
  /**
   * Up to 512 characters. If the topic got a message with this key within `withinMs`, nothing is
   * stored, and the result is that of the first message.
   */
  readonly deduplicationKey?: string
  /**
   * With a `deduplicationKey`: time for which the first message counts, ms, at most the brokers'
   * `deduplicationReservedTime`; default one hour. Else: time for all attempts, ms; default
   * `retryWithinMs`.
   */
  readonly withinMs?: number
}

/** Options of `every`. Those of a message hold for each tick. */
export interface EveryOptions
  extends Pick<JobOptions, 'tag' | 'keys' | 'properties' | 'shardingKey' | 'priority'> {
  /**
   * Names the job within its topic, up to 512 characters: another call with it changes the job.
   * Default: a hash of schedule, zone and value, so that changing one of them adds a job.
   */
  readonly key?: string
  /** Zone of the schedule, such as `Europe/Berlin`. Default UTC. */
  readonly timeZone?: string
}

/** Options of `request`. */
export interface QuestionOptions extends ValueOptions, RequestOptions {}
