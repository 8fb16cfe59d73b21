import { Admin, ClientError, Producer } from '../../client/index.ts'
import { type Clock, pause } from '../../platform/index.ts'
import { clientOptionsOf, type FastTrySession } from './session.ts'

const TOPIC = 'FastTry'
const GROUP = 'fast_try'
const MESSAGES = 5
const READ_TIMEOUT_MS = 10_000
const ROUTE_TIMEOUT_MS = 60_000
const POLL_MS = 100

/** Sends a few messages, reads them back from their queues, and prints them. */
export async function exchangeMessages(session: FastTrySession): Promise<void> {
  const { platform, print } = session
  const options = { ...clientOptionsOf(session), producerGroup: GROUP }
  const producer = new Producer(options)
  const admin = new Admin(options)
  try {
    await producer.start()
    for (let i = 0; i < MESSAGES; i += 1) {
      const body = `Hello from message ${i}`
      const sent = await onceRouted(platform.clock, () =>
        producer.send({ topic: TOPIC, tag: 'Try', body })
      )
      const { queue, queueOffset } = sent
      const { messages } = await onceRouted(platform.clock, () =>
        admin.messages.pull(queue, queueOffset, {
          maxMessages: 1,
          waitMs: READ_TIMEOUT_MS
        })
      )
      const received = messages[0]?.body.toString()
      if (received !== body) {
        throw new Error(`Sent "${body}" and read back ${JSON.stringify(received)}.`)
      }
      print(`Sent and received "${body}" (queue ${queue.queueId}, offset ${queueOffset}).`)
    }
  } catch (error) {
    if (error instanceof ClientError) {
      throw new Error(`Sending and receiving a message failed: ${error.message}`, { cause: error })
    }
    throw error
  } finally {
    await Promise.all([producer.close(), admin.close()])
  }
}

/**
 * Repeats a request while its topic has no route. Name servers may list a group's first leader
 * before it has committed the template for new topics.
 */
async function onceRouted<T>(clock: Clock, request: () => Promise<T>): Promise<T> {
  const deadlineMs = clock.monotonicMs() + ROUTE_TIMEOUT_MS
  for (;;) {
    try {
      return await request()
    } catch (error) {
      const lacksRoute = error instanceof ClientError && error.code === 'NO_ROUTE'
      if (!lacksRoute || clock.monotonicMs() > deadlineMs) throw error
    }
    await pause(clock, POLL_MS)
  }
}
