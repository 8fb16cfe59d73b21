/** Concurrent senders, none of whose sends may fail. */
import { setTimeout as pause } from 'node:timers/promises'
import { Producer } from '../../../src/client/index.ts'
import { QueueReader } from '../../helpers/readers.ts'
import { asApplication, IS_PRODUCTION } from '../production/environment.ts'

export const SENT_TOPIC = 'Orders'
const SENDERS = 16
/** Saves CPU time while a former leader only waits for its clients. */
const PAUSE_MS = 1000
/** Covers the transfer of the leadership. */
const BURST_MS = IS_PRODUCTION ? 700 : 5000

export class SendLoad {
  /** Bodies of the acknowledged sends. */
  readonly sent: string[] = []
  readonly failures: string[] = []
  readonly #producer: Producer
  #senders: Promise<void>[] = []
  #isSending = true
  #burstEndMs = 0

  constructor(nameServers: string) {
    this.#producer = new Producer({ nameServers, ...asApplication, producerGroup: 'P' })
  }

  async start(): Promise<void> {
    await this.#producer.start()
    this.#senders = Array.from({ length: SENDERS }, (_, sender) => this.#send(sender))
  }

  /** Resolves when the senders have stopped pausing, so that the next step meets sends in flight. */
  burst(): Promise<void> {
    this.#burstEndMs = performance.now() + PAUSE_MS + BURST_MS
    return pause(PAUSE_MS)
  }

  async stop(): Promise<void> {
    this.#isSending = false
    await Promise.all(this.#senders)
    await this.#producer.close()
  }

  async #send(sender: number): Promise<void> {
    for (let at = 0; this.#isSending; at++) {
      const body = `${sender} ${at}`
      await this.#producer.send({ topic: SENT_TOPIC, body }).then(
        () => this.sent.push(body),
        error => this.failures.push(String(error))
      )
      if (performance.now() > this.#burstEndMs) await pause(PAUSE_MS)
    }
  }
}

/** Resolves to the bodies in all queues of a topic, or in those of one broker group. */
export async function storedBodies(
  nameServers: string,
  topic: string,
  brokerName?: string
): Promise<string[]> {
  const reader = new QueueReader({ nameServers, ...asApplication, group: 'auditors' })
  await reader.start()
  const bodies: string[] = []
  const queues = await reader.queues(topic)
  for (const queue of queues.filter(each => each.brokerName === (brokerName ?? each.brokerName)))
    for (let offset = 0, end = await reader.maxOffset(queue); offset < end; ) {
      const { messages, nextOffset } = await reader.fetch(queue, offset)
      bodies.push(...messages.map(({ body }) => body.toString()))
      offset = nextOffset
    }
  await reader.close()
  return bodies
}
