/** The producer and the readers of a run with backlogs. They report each result to the ledger. */
import type { MessageQueue, ReceivedMessage } from '../../../../src/client/index.ts'
import { silentLogger } from '../../../../src/platform/index.ts'
import {
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  responseHeader
} from '../../../../src/protocol/index.ts'
import { RemotingClient, RemotingError } from '../../../../src/remoting/index.ts'
import type { Store } from '../../../../src/store/index.ts'
import { QueueReader } from '../../../helpers/readers.ts'
import { sendOf } from '../availability/asyncProducers.ts'
import { type Host, QUEUES } from '../availability/host.ts'
import { BROKER_PORT } from '../cluster.ts'
import { withRetries } from '../retry.ts'
import { nameOf, padded } from '../workload.ts'
import type { Circumstances, Identity, Ledger, TopicRules } from './ledger.ts'

const RETRY_MS = 200
const SEND_MS = 3_000
/** The group of RocketMQ's tools, which is no reader of the topics. */
const BROWSING_GROUP = 'TOOLS_CONSUMER'
const FOR_SPACE = /disk is full/

export interface Observer {
  readonly ledger: Ledger
  /** The ledger's time, ms. */
  nowMs(): number
  circumstances(): Circumstances
}

/** Returns the store of a member that leads, if there is one. */
export function leadingStore(host: Host): Store | undefined {
  return Array.from(host.running(), ([, { store }]) => store).find(
    ({ raft }) => raft.status().ready
  )
}

export class Clients {
  readonly #host: Host
  readonly #observer: Observer
  readonly #options: { nameServers: readonly string[]; platform: ReturnType<Host['spawn']> }
  readonly #sender: RemotingClient
  readonly #browser: QueueReader
  /** The connected consumers, by group. */
  readonly #readers = new Map<string, QueueReader>()
  /** The groups' next offsets, by `topic queueId`. */
  readonly #offsets = new Map<string, number>()
  #sends = 0

  constructor(host: Host, observer: Observer) {
    this.#host = host
    this.#observer = observer
    this.#options = { nameServers: host.nameServers, platform: host.spawn('backlogs') }
    this.#sender = new RemotingClient({ ...this.#options.platform, logger: silentLogger })
    this.#browser = new QueueReader({ ...this.#options, group: BROWSING_GROUP })
  }

  async start(): Promise<void> {
    await this.#withRetries(() => this.#browser.start())
  }

  /**
   * Sends one request to the leader, because a client's retries would hide a short rejection.
   * `failed`: for another reason than space.
   */
  async send(
    topic: string,
    queueId: number,
    bytes: number
  ): Promise<'stored' | 'rejected' | 'failed'> {
    const { ledger, nowMs } = this.#observer
    const [name, sentMs] = [`m${this.#sends++}`, nowMs()]
    const messageId = this.#sends.toString(16).padStart(32, '0')
    const properties = `UNIQ_KEY\u0001${messageId}\u0002`
    const body = Buffer.from(padded(name, bytes))
    const response = await this.#invoke(sendOf(this.#queueOf(topic, queueId), body, properties))
    if (response === null) return 'failed'
    if (response.code === ResponseCode.SUCCESS) {
      const { queueOffset, msgId = '' } = responseHeader(RequestCode.SEND_MESSAGE_V2, response)
      const identity = { queueId, queueOffset, messageId, offsetMessageId: msgId, name }
      ledger.acknowledged(topic, { ...identity, bytes, sentMs })
      this.#host.availability.count('sends acknowledged')
      return 'stored'
    }
    const remark = response.remark ?? ''
    this.#host.log.add('client', topic, remark)
    if (!FOR_SPACE.test(remark)) return 'failed'
    ledger.rejected(topic, remark)
    return 'rejected'
  }

  /** Resolves to null if no member leads, or none responds. */
  async #invoke(command: RemotingCommand): Promise<RemotingCommand | null> {
    const [leader] = [...this.#host.running()].find(([, { term }]) => term.isActive) ?? []
    if (leader === undefined) return null
    return await this.#sender
      .invoke(`${leader.ip}:${BROKER_PORT}`, command, SEND_MS)
      .catch(error => {
        if (error instanceof RemotingError) return null
        throw error
      })
  }

  /** Lets the topic's group read up to `limit` messages of each queue, and commit. */
  async consume({ topic, group }: TopicRules, limit = Number.POSITIVE_INFINITY): Promise<void> {
    const reader = this.#readers.get(group!) ?? new QueueReader({ ...this.#options, group: group! })
    if (!this.#readers.has(group!)) await this.#withRetries(() => reader.start())
    this.#readers.set(group!, reader)
    for (let queueId = 0; queueId < QUEUES; queueId++) {
      const key = `${topic} ${queueId}`
      const queue = this.#queueOf(topic, queueId)
      const offset = await this.#read(reader, queue, this.#offsets.get(key) ?? 0, limit)
      this.#offsets.set(key, offset)
      const succeeded = this.#observer.ledger.commits(topic, queueId, offset)
      await this.#withRetries(() => reader.commitOffset(queue, offset))
      succeeded()
    }
  }

  /** Closes the consumer of the topic's group. */
  async disconnect({ group }: TopicRules): Promise<void> {
    await this.#readers.get(group!)?.close()
    this.#readers.delete(group!)
  }

  /** Reads up to `limit` messages from an offset on, without a commit. */
  async browse(topic: string, queueId: number, from: number, limit: number): Promise<void> {
    await this.#read(this.#browser, this.#queueOf(topic, queueId), from, limit)
  }

  /** Resolves to the next offset. */
  async #read(
    reader: QueueReader,
    queue: MessageQueue,
    offset: number,
    limit: number
  ): Promise<number> {
    const { topic, queueId } = queue
    const { ledger, circumstances } = this.#observer
    let from = offset
    for (let left = limit; left > 0; ) {
      const options = { maxMessages: Math.min(left, 32) }
      const page = await this.#withRetries(() => reader.fetch(queue, from, options))
      const { messages, nextOffset: to } = page
      if (to <= from) break
      ledger.read(topic, { queueId, from, to }, messages.map(identityOf), circumstances())
      const logStart = leadingStore(this.#host)?.raft.log.startPosition ?? 0
      for (const { commitLogOffset } of messages)
        if (commitLogOffset < logStart) this.#host.availability.count('moved messages read')
      left -= messages.length
      from = to
    }
    return from
  }

  #queueOf(topic: string, queueId: number): MessageQueue {
    return { topic, brokerName: this.#host.brokerNames()[0]!, queueId }
  }

  #withRetries<T>(run: () => Promise<T>): Promise<T> {
    return withRetries(this.#options, RETRY_MS, run, error =>
      this.#host.log.add('client', 'backlogs', error.message)
    )
  }
}

function identityOf(message: ReceivedMessage): Identity {
  const { queue, queueOffset, messageId, offsetMessageId, body } = message
  return { queueId: queue.queueId, queueOffset, messageId, offsetMessageId, name: nameOf(body) }
}
