import { HandledFailure, RetryLater } from '../consume/failures.ts'
import type { MessageListener } from '../consume/listener.ts'
import { asError } from '../errors.ts'
import type { Producer } from '../send/producer.ts'
import { isRequest } from '../send/requests.ts'
import type { Completer } from './completing.ts'
import { type ConsumeOptions, type Delivery, listenerOf, type Running } from './consuming.ts'
import type { StandardSchema } from './standardSchema.ts'
import { type AnyTopic, encodeFor, nameOf, type OutputOf } from './topic.ts'

/** Options of `respond`. */
export interface ResponseOptions<Reply = unknown> extends Omit<ConsumeOptions, 'backoff'> {
  /** Schema that validates replies before they are sent. Default none. */
  replySchema?: StandardSchema<Reply, unknown>
}

/** Handles a request and returns the reply. If it throws, the requester is notified. */
export type Responder<Request, Reply> = (
  request: Request,
  delivery: Delivery<Request>
) => Reply | Promise<Reply>

/**
 * Returns a listener that replies to requests with the handler's return value, or with the reason
 * for its failure. A failed request is not redelivered unless the handler throws `RetryLater`,
 * because the requester no longer waits. Expired requests are dropped.
 */
export function replyingListener<T extends AnyTopic, Reply>(
  producer: Producer,
  topic: T,
  schema: StandardSchema<Reply, unknown> | undefined,
  handler: Responder<OutputOf<T>, Reply>,
  running: Running,
  completer: Completer
): MessageListener {
  const replyTarget = { name: nameOf(topic), schema: schema ?? null }
  const handleRequest = async (
    request: OutputOf<T>,
    delivery: Delivery<OutputOf<T>>
  ): Promise<void> => {
    const reply = await handler(request, delivery)
    const body = await encodeFor(replyTarget, reply ?? null, 'reply')
    if (isRequest(delivery.message)) await producer.reply(delivery.message, body)
  }
  const listener = listenerOf(topic, handleRequest, running, completer)
  return async (messages, context) => {
    const [message] = messages
    if (producer.isAbandoned(message!)) return
    try {
      await listener(messages, context)
    } catch (error) {
      if (error instanceof RetryLater || !isRequest(message!)) throw error
      // If the requester is gone or cannot be notified, fall back to redelivery.
      const { message: reason } = asError(error instanceof HandledFailure ? error.cause : error)
      const isNotified = await producer.reject(message!, reason).catch(() => false)
      throw isNotified ? new HandledFailure(error) : error
    }
  }
}
