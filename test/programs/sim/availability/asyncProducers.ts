import type { MessageQueue } from '../../../../src/client/index.ts'
import { sendCommand, TEMPLATE_TOPIC } from '../../../../src/client/send/sendRequest.ts'
import { silentLogger } from '../../../../src/platform/index.ts'
import {
  LanguageCode,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  requestOf,
  TopicPerm,
  TopicRouteData
} from '../../../../src/protocol/index.ts'
import { RemotingClient, RemotingError } from '../../../../src/remoting/index.ts'
import type { SeededRandom } from '../../../helpers/seededRandom.ts'
import type { FailedSend, Sent } from './checker.ts'
import { type Host, QUEUES } from './host.ts'

/** The defaults of RocketMQ's Java client. */
const ROUTE_POLL_MS = 30_000
const TIMEOUT_MS = 3_000
const ATTEMPTS = 3
const SENDER = { group: 'shop', newTopicQueues: QUEUES, binaryHeaders: true }
/** The producers' polls are so far apart, ms. */
const POLL_GAP_MS = 2_000

interface Target {
  readonly brokerName: string
  readonly address: string
  readonly queues: number
}

type Outcome =
  Pick<Sent, 'brokerName' | 'queueId'> | Pick<FailedSend, 'reason' | 'unreachable' | 'rejectedAt'>

/** Returns the request that sends one message, without a send id. */
export function sendOf(queue: MessageQueue, body: Buffer, propertiesText: string): RemotingCommand {
  const parts = {
    ...{ topic: queue.topic, body, uniqueKeys: '', sysFlag: 0, flag: 0, batch: false },
    ...{ reply: false, bornTimestamp: 0, reconsumeTimes: 0, maxReconsumeTimes: null },
    propertiesText
  }
  return sendCommand(parts, SENDER, queue)
}

/**
 * Many producers of one topic that send as Java's asynchronous ones do. Each keeps its route for
 * 30 s, tries another group after a failed connection, and retries no response. They therefore show
 * each rejection, which our client would hide by its retries.
 */
export class AsyncProducers {
  readonly #host: Host
  readonly #topic: string
  readonly #random: SeededRandom
  readonly #client: RemotingClient
  /** The route of each producer, the oldest first. */
  #routes: { readonly polledMs: number; readonly targets: readonly Target[] }[] = []

  constructor(host: Host, topic: string, random: SeededRandom) {
    this.#host = host
    this.#topic = topic
    this.#random = random
    this.#client = new RemotingClient({ ...host.spawn(`java-${topic}`), logger: silentLogger })
  }

  close(): Promise<void> {
    return this.#client.close()
  }

  /** Sends with the route of any producer; to `brokerName` alone with the newest route. */
  async send(tag: string, body: Buffer, brokerName: string | null): Promise<Outcome> {
    const { nowMs } = this.#host.scheduler
    this.#routes = this.#routes.filter(({ polledMs }) => polledMs > nowMs - ROUTE_POLL_MS)
    if ((this.#routes.at(-1)?.polledMs ?? -POLL_GAP_MS) <= nowMs - POLL_GAP_MS) await this.#poll()
    const route = brokerName === null ? this.#random.pick(this.#routes) : this.#routes.at(-1)!
    const isWanted = (target: Target): boolean =>
      target.brokerName === (brokerName ?? target.brokerName)
    let targets = route.targets.filter(isWanted)
    // A producer without queues asks again at each send.
    if (targets.length === 0) targets = (await this.#poll()).filter(isWanted)
    if (targets.length === 0) return { reason: `${this.#topic} has no route` }
    const first = this.#random.below(targets.length)
    const unreachable: string[] = []
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      const target = targets[(first + attempt) % targets.length]!
      const { address } = target
      const queueId = this.#random.below(target.queues)
      try {
        const queue = { topic: this.#topic, brokerName: target.brokerName, queueId }
        const command = sendOf(queue, body, `TAGS\u0001${tag}\u0002`)
        const { code, remark } = await this.#invoke(address, command)
        if (code !== ResponseCode.SUCCESS)
          return { reason: `${address}: code ${code}, ${remark}`, rejectedAt: address }
        return { brokerName: this.#host.brokerNameAt(address), queueId }
      } catch (error) {
        if (!(error instanceof RemotingError)) throw error
        // All attempts share the timeout.
        if (error.code === 'LMQ_REQUEST_TIMEOUT') return { reason: error.message }
        unreachable.push(address)
      }
    }
    return { reason: `no connection to ${unreachable.join(', ')}`, unreachable }
  }

  async #poll(): Promise<readonly Target[]> {
    const targets = (await this.#lookUp(this.#topic)) ?? (await this.#lookUp(TEMPLATE_TOPIC)) ?? []
    this.#routes.push({ polledMs: this.#host.scheduler.nowMs, targets })
    return targets
  }

  /** Resolves to null if the topic has no route. */
  async #lookUp(topic: string): Promise<Target[] | null> {
    const request = requestOf(RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic })
    const { code, body } = await this.#invoke(this.#random.pick(this.#host.nameServers), request)
    if (code !== ResponseCode.SUCCESS) return null
    const { queueDatas, brokerDatas } = TopicRouteData.decode(body)
    return queueDatas.flatMap(({ brokerName, perm, writeQueueNums }) => {
      const address = brokerDatas.find(each => each.brokerName === brokerName)?.brokerAddrs.get(0)
      const queues = Math.min(writeQueueNums, QUEUES)
      const isWritable = address !== undefined && queues > 0 && (perm & TopicPerm.write) !== 0
      return isWritable ? { brokerName, address, queues } : []
    })
  }

  #invoke(address: string, command: RemotingCommand): Promise<RemotingCommand> {
    return this.#client.invoke(address, { ...command, language: LanguageCode.JAVA }, TIMEOUT_MS)
  }
}
