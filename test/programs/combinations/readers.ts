/** The consumers of the table: our client and gRPC clients, behind one interface. */
import { type Client, type ConsumeOptions, DeadLetter } from '../../../src/client/index.ts'
import { ClientType, Code } from '../../../src/proxy/wire/index.ts'
import { type Part, RpcClient } from '../../proxy/rpcClient.ts'

/** Every message has one of these keys, as the first letter of its value. */
export const KEYS = ['a', 'b'] as const

/** Handles one message. Resolves to false if it is to be dead-lettered. */
export type Handle = (value: string) => Promise<boolean>

export interface Subscription {
  readonly topic: string
  readonly group: string
  readonly isOrdered: boolean
  readonly isLite: boolean
}

/** A consumer that handles one message at a time. */
export interface Reader {
  pause(): Promise<void>
  resume(): Promise<void>
  /** Resolves when the brokers know what was consumed. */
  commit(): Promise<void>
  close(): Promise<void>
}

export async function clientReader(
  mq: Client,
  { topic, group, isOrdered, isLite }: Subscription,
  handle: Handle
): Promise<Reader> {
  const options: ConsumeOptions = {
    group,
    consumeFrom: 'first',
    concurrency: 1,
    ...(isLite ? { liteTopics: KEYS } : { orderly: isOrdered })
  }
  const consumer = await mq.consume(topic, options, async value => {
    if (!(await handle(String(value)))) throw new DeadLetter('rejected')
  })
  return {
    pause: async () => consumer.pause(),
    resume: async () => consumer.resume(),
    commit: () => consumer.commit(),
    close: () => consumer.close()
  }
}

const seconds = (count: number) => ({ seconds: count, nanos: 0 })
const AFTER_ERROR_MS = 200

/** A SimpleConsumer of the 5.x clients, which polls each broker group of its topic. */
export class GrpcReader implements Reader {
  /** The status of the last request that failed. */
  problem = ''
  readonly #client: RpcClient
  readonly #subscription: Subscription
  readonly #handle: Handle
  readonly #names: { group: { name: string }; topic: { name: string } }
  readonly #brokers: () => Promise<string[]>
  readonly #loops = new Map<string, Promise<void>>()
  #isPaused = false
  #poll = new AbortController()

  constructor(
    port: number,
    subscription: Subscription,
    handle: Handle,
    brokers: () => Promise<string[]>
  ) {
    this.#brokers = brokers
    this.#client = new RpcClient(port, subscription.group)
    this.#subscription = subscription
    this.#handle = handle
    this.#names = { group: { name: subscription.group }, topic: { name: subscription.topic } }
  }

  async start(): Promise<this> {
    const { group, topic } = this.#names
    const { isLite } = this.#subscription
    await this.#client.settle({
      clientType: isLite ? ClientType.LITE_SIMPLE_CONSUMER : ClientType.SIMPLE_CONSUMER,
      requestTimeout: seconds(30),
      subscription: { group, subscriptions: [{ topic, expression: { type: 1, expression: '*' } }] }
    })
    await this.resume()
    return this
  }

  async pause(): Promise<void> {
    this.#isPaused = true
    this.#poll.abort()
    await Promise.all(this.#loops.values())
    this.#loops.clear()
    this.#poll = new AbortController()
  }

  /** Also looks for new broker groups and renews its lite topics, as clients do periodically. */
  async resume(): Promise<void> {
    this.#isPaused = false
    await this.#subscribe()
    for (const name of await this.#brokers())
      if (!this.#loops.has(name)) this.#loops.set(name, this.#run(name))
  }

  async commit(): Promise<void> {}

  async close(): Promise<void> {
    await this.pause()
    this.#client.close()
  }

  async #subscribe(): Promise<void> {
    if (!this.#subscription.isLite) return
    const request = { ...this.#names, action: 0, liteTopicSet: [...KEYS] }
    await this.#client.call('SyncLiteSubscription', request)
  }

  async #run(broker: string): Promise<void> {
    while (!this.#isPaused)
      await this.#round(broker).catch(async (error: Error) => {
        if (this.#isPaused) return
        this.problem = error.message
        await new Promise(resolve => setTimeout(resolve, AFTER_ERROR_MS))
      })
  }

  async #round(name: string): Promise<void> {
    const { group, topic } = this.#names
    const request = {
      group,
      messageQueue: { topic, broker: { name } },
      batchSize: 1,
      invisibleDuration: seconds(600),
      longPollingTimeout: seconds(5)
    }
    const parts = await this.#client.receive(request, { gone: this.#poll.signal })
    const message = parts.find(part => part.message !== undefined)?.message
    if (message === undefined) check(parts[0]?.status)
    else await this.#consume(message)
  }

  async #consume({ body, systemProperties }: NonNullable<Part['message']>): Promise<void> {
    const { messageId, receiptHandle = '', liteTopic } = systemProperties!
    const entry = { messageId, receiptHandle, ...(liteTopic ? { liteTopic } : {}) }
    const { status } = (await this.#handle(JSON.parse(Buffer.from(body).toString())))
      ? await this.#client.call('AckMessage', { ...this.#names, entries: [entry] })
      : await this.#client.call('ForwardMessageToDeadLetterQueue', { ...this.#names, ...entry })
    check(status)
  }
}

function check(status: { code: number; message: string } | undefined): void {
  if (status?.code !== Code.OK && status?.code !== Code.MESSAGE_NOT_FOUND)
    throw new Error(`${status?.code} ${status?.message}`)
}
