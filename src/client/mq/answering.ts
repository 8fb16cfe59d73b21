import { RetryLater, SettledFailure } from '../consume/failures.ts'
import type { MessageListener } from '../consume/listener.ts'
import { asError } from '../errors.ts'
import type { Producer } from '../send/producer.ts'
import { isRequest } from '../send/requests.ts'
import { type ConsumeOptions, type Delivery, listenerOf, type Running } from './consuming.ts'
import type { StandardSchema } from './standardSchema.ts'
import { type AnyTopic, encodeFor, nameOf, type OutputOf } from './topic.ts'

/** Options of `answer`. */
export interface AnswerOptions<Answer = unknown> extends ConsumeOptions {
  /** Schema that validates replies before they are sent. Default none. */
  answers?: StandardSchema<Answer, unknown>
}

/** Handles a request and returns the reply. If it throws, the requester is notified. */
export type Answerer<Question, Answer> = (
  question: Question,
  delivery: Delivery<Question>
) => Answer | Promise<Answer>

/**
 * Returns a listener that replies to requests with the handler's return value, or with the reason
 * for its failure. A failed request is not redelivered unless the handler throws `RetryLater`,
 * because the requester no longer waits. Expired requests are dropped.
 */
export function answeringListener<T extends AnyTopic, Answer>(
  producer: Producer,
  topic: T,
  schema: StandardSchema<Answer, unknown> | undefined,
  answerer: Answerer<OutputOf<T>, Answer>,
  running: Running
): MessageListener {
  const answers = { name: nameOf(topic), schema: schema ?? null }
  const answered = async (
    question: OutputOf<T>,
    delivery: Delivery<OutputOf<T>>
  ): Promise<void> => {
    const answer = await answerer(question, delivery)
    const body = await encodeFor(answers, answer ?? null, 'reply')
    if (isRequest(delivery.message)) await producer.reply(delivery.message, body)
  }
  const listener = listenerOf(topic, answered, running)
  return async (messages, context) => {
    const [message] = messages
    if (producer.isGivenUp(message!)) return
    try {
      await listener(messages, context)
    } catch (error) {
      if (error instanceof RetryLater || !isRequest(message!)) throw error
      // If the requester is gone or cannot be notified, fall back to redelivery.
      const isTold = await producer.refuse(message!, asError(error).message).catch(() => false)
      throw isTold ? new SettledFailure(error) : error
    }
  }
}
