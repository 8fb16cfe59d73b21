import type { Message } from '../message/outgoing.ts'
import type { RequestOptions, SendOptions } from '../send/producer.ts'
import type { ProducerOptions } from '../send/producerOptions.ts'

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

/** Options of `request`. */
export interface QuestionOptions extends ValueOptions, RequestOptions {}
