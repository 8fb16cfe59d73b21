import { RetryLater } from '../consume/failures.ts'
import type { PushConsumer } from '../consume/pushConsumer.ts'
import type { Delivery, Handler } from './consuming.ts'

interface Waiting<Value> {
  readonly delivery: Delivery<Value>
  done(): void
  failed(error: Error): void
}

/**
 * Yields the deliveries of a consumer. A message is acknowledged when the loop requests the next
 * one; those left when the loop exits are redelivered. Ends when the consumer is closed.
 */
export async function* deliveriesOf<Value>(
  start: (handler: Handler<Value>) => Promise<PushConsumer>
): AsyncGenerator<Delivery<Value>, void, undefined> {
  const waiting: Waiting<Value>[] = []
  let wake = (): void => {}
  const consumer = await start(
    (_value, delivery) =>
      new Promise<void>((done, failed) => {
        waiting.push({ delivery, done, failed })
        wake()
      })
  )
  consumer.on('closing', () => wake())
  try {
    while (!consumer.closed) {
      const next = waiting[0]
      if (next === undefined) {
        await new Promise<void>(resolve => {
          wake = resolve
        })
        continue
      }
      yield next.delivery
      waiting.shift()
      next.done()
    }
  } finally {
    const closing = consumer.close()
    for (const { failed } of waiting) failed(new RetryLater({ afterMs: 1 }))
    await closing
  }
}
