import { LinkedSet, pause, type Timer } from '../../platform/index.ts'
import { NOT_COMMITTED_REMARK, ResponseCode } from '../../protocol/index.ts'
import { SLOW_MS, WATCH_INTERVAL_MS } from '../cluster/leaderWatch.ts'
import type { Namespace } from '../cluster/namespace.ts'
import type { MessageQueue } from '../cluster/queue.ts'
import { type Backend, ITSELF, type Requester } from '../cluster/requester.ts'
import { leaderAddress, publishQueues, type TopicRoute } from '../cluster/route.ts'
import { isThrottled, pauseForQuota } from '../cluster/throttling.ts'
import { badArgument, ClientError, closedError, isRejection, rejectionError } from '../errors.ts'
import type { LatencyFaults } from './latency.ts'
import { type AttemptContext, SendAttempt, type SendWatcher } from './sendAttempt.ts'
import { type SendParts, type SendResult, sendCommand, TEMPLATE_TOPIC } from './sendRequest.ts'

/** Pauses between attempts while a broker group has no leader, ms. The last one repeats. */
const PAUSES_MS = [10, 20, 50, 100, 200] as const

export interface SenderOptions {
  readonly group: string
  readonly sendTimeoutMs: number
  readonly retryWithinMs: number
  readonly retries: number
  /** Queues of a topic that a send creates; with 0, a send to a missing topic is rejected. */
  readonly newTopicQueues: number
  readonly binaryHeaders: boolean
  /** Notified of each successful attempt. */
  readonly watcher?: SendWatcher | null
  /** Notified of each attempt's duration. */
  readonly faults?: LatencyFaults | null
  /** The topics that sends must not create, with the functions that do. */
  readonly declaredTopics?: ReadonlyMap<string, () => Promise<void>>
}

export interface SendLimits {
  retryWithinMs?: number
  signal?: AbortSignal
}

/** A request among those of its key. The sender sets `sequence` and `group`. */
export interface Sequenced {
  /** Null until it is sent. It keeps the number when it is sent again. */
  sequence: number | null
  /** Broker group of its latest attempt; null if there is none, or that has failed. */
  group: string | null
  /** The request that must be stored first. With one, the sender makes a single attempt. */
  predecessor: Sequenced | null
}

/** Chooses the queue of an attempt from the topic's current queues. */
export interface QueueChoice {
  (queues: readonly MessageQueue[], avoidBroker: string | null): MessageQueue
  /**
   * Whether `queues` includes those of broker groups that are electing a leader, so that a key
   * keeps its queue. The send then waits for the leader.
   */
  isFromAll?: boolean
}

/**
 * Sends one prepared message across leader changes. It retries until `retryWithinMs` has elapsed,
 * and refreshes the route after each failure. All attempts of a call have the same `SendId`, so a
 * broker group stores it once.
 */
export class Sender<Instance extends Backend = Requester> {
  /** By broker group, the address whose latest response said that it checks predecessors. */
  readonly checkingLeaders = new Map<string, string>()
  readonly #instance: Instance
  readonly #options: SenderOptions
  readonly #attempts = new LinkedSet<SendAttempt>()
  /** Queues of groups with a leader, and of all groups. */
  readonly #queuesByRoute = [
    new WeakMap<TopicRoute, readonly MessageQueue[]>(),
    new WeakMap<TopicRoute, readonly MessageQueue[]>()
  ] as const
  readonly #watch: Timer
  readonly #context: AttemptContext
  /** The producer id and its separator. */
  readonly #sendIdPrefix: string
  #sequence = 0
  /**
   * Number of sends waiting for a route. Later sends take the same path, so that they do not
   * overtake them.
   */
  #lookingUp = 0

  constructor(instance: Instance, options: SenderOptions) {
    this.#instance = instance
    this.#options = options
    this.#sendIdPrefix = `${instance.platform.random.bytes(6).readUIntBE(0, 6) || 1}:`
    const { checkingLeaders } = this
    this.#context = { ...options, instance, flights: this.#attempts, checkingLeaders }
    this.#watch = instance.platform.clock.every(WATCH_INTERVAL_MS, () => this.#watchSlow())
    instance.routes.onChange(route => this.#abortAttemptsAtOldLeaders(route))
  }

  close(): void {
    this.#watch.cancel()
    const error = closedError()
    for (const flight of this.#attempts) flight.failed(error)
  }

  /**
   * Sends a message. The result has the queue's plain name. Rejects with the last attempt's error.
   * `retryWithinMs` overrides the producer's; there are no attempts after `signal` has fired.
   */
  send(
    this: Sender,
    parts: SendParts,
    choose: QueueChoice,
    limits?: SendLimits,
    order?: Sequenced
  ): Promise<SendResult> {
    return this.sendFor(ITSELF, parts, choose, limits, order)
  }

  /** Like `send`, for a user of a server. */
  async sendFor(
    user: string,
    parts: SendParts,
    choose: QueueChoice,
    { retryWithinMs, signal }: SendLimits = {},
    order?: Sequenced
  ): Promise<SendResult> {
    const { routes, platform } = this.#instance
    const { clock } = platform
    const deadlineMs = clock.monotonicMs() + (retryWithinMs ?? this.#options.retryWithinMs)
    const sequence = order?.sequence ?? this.#sequence++
    let sendId = this.#sendIdPrefix + sequence
    if (order) order.sequence = sequence
    if (order?.predecessor) sendId += `:${order.predecessor.sequence}`
    let rejections = 0
    let isRecreated = false
    let avoidBroker: string | null = null
    for (let attempt = 0; ; attempt++) {
      const leftMs = deadlineMs - clock.monotonicMs()
      try {
        // Avoid awaiting if possible, or thousands of concurrent sends would each retain extra
        // promises.
        const known = this.knownQueues(parts.topic, choose.isFromAll)
        let queue: MessageQueue | null = known && choose(known, avoidBroker)
        let address = queue && leaderAddress(routes.broker(routes.groupOf(queue)))
        if (queue === null || address === null) {
          this.#lookingUp++
          try {
            queue ??= choose(await this.queues(parts.topic, choose.isFromAll), avoidBroker)
            avoidBroker = queue.brokerName
            address = await this.#instance.leaderOf(queue)
          } finally {
            this.#lookingUp--
          }
        }
        avoidBroker = queue.brokerName
        if (order) order.group = routes.groupOf(queue)
        if (parts.findEarlier !== undefined) {
          const earlier = await parts.findEarlier(queue, parts)
          if (earlier !== null) return earlier
        }
        if (order?.predecessor && this.checkingLeaders.get(order.group!) !== address)
          throw rejectionError(address, ResponseCode.SYSTEM_ERROR, 'sendId must be checked')
        const timeoutMs = Math.min(this.#options.sendTimeoutMs, leftMs)
        return await this.#attempt(user, parts, sendId, queue, address, timeoutMs)
      } catch (thrown) {
        if (order) order.group = null
        if (this.#instance.closed) throw closedError(thrown)
        if (signal?.aborted === true || order?.predecessor) throw thrown
        if (!(thrown instanceof ClientError) || !thrown.retryable) throw thrown
        if (isThrottled(thrown)) {
          // The account is ahead of its rate. That says nothing about the route, and passes.
          if (!(await pauseForQuota(platform, attempt, deadlineMs)) || isAborted(signal))
            throw thrown
          continue
        }
        const recreate = this.#options.declaredTopics?.get(parts.topic)
        if (
          recreate !== undefined &&
          !isRecreated &&
          isRejection(thrown, ResponseCode.TOPIC_NOT_EXIST)
        ) {
          isRecreated = true
          await recreate()
          continue
        }
        if (!isLeaderError(thrown) && ++rejections > this.#options.retries) throw thrown
        const pauseMs =
          thrown.code === 'MOVED' ? 0 : PAUSES_MS[Math.min(attempt, PAUSES_MS.length - 1)]!
        if (clock.monotonicMs() + pauseMs >= deadlineMs) throw thrown
        if (pauseMs > 0) await pause(clock, pauseMs)
        await this.#refresh(parts.topic, thrown)
        // Another attempt would have no time to get a response.
        if (clock.monotonicMs() >= deadlineMs) throw thrown
      }
    }
  }

  /** Writes the message to a connection without waiting for a response. */
  async sendOneway(this: Sender, parts: SendParts, choose: QueueChoice): Promise<void> {
    const queue = choose(await this.queues(parts.topic, choose.isFromAll), null)
    const address = await this.#instance.leaderOf(queue)
    const command = sendCommand(parts, this.#options, queue)
    await this.#instance.caller.sendOneway(address, command).catch((error: unknown) => {
      void this.#refresh(parts.topic, error)
      throw error
    })
  }

  /**
   * Returns the writable queues; with `all`, also those of groups that are electing a leader. A
   * missing topic gets queues on the brokers of its template.
   */
  async queues(topic: string, all = false): Promise<readonly MessageQueue[]> {
    const { routes } = this.#instance
    routes.watchWhileUsed(topic)
    let route = await routes.get(topic)
    if (route !== null && this.queuesOf(route, all).length === 0)
      route = await routes.refresh(topic)
    if (route === null && this.#options.newTopicQueues > 0) route = await this.#templateRoute(topic)
    if (route === null) {
      throw new ClientError('NO_ROUTE', `no route exists for the topic ${topic}`, {
        responseCode: ResponseCode.TOPIC_NOT_EXIST
      })
    }
    const queues = this.queuesOf(route, all)
    if (queues.length === 0) {
      throw new ClientError('NO_LEADER', `no queue of ${topic} can be written to at present`)
    }
    return queues
  }

  /** Returns the queues of a route as `queues` does, computed once for each route. */
  queuesOf(route: TopicRoute, all: boolean): readonly MessageQueue[] {
    const byRoute = this.#queuesByRoute[all ? 1 : 0]
    let queues = byRoute.get(route)
    if (queues === undefined) {
      queues = publishQueues(route, all)
      byRoute.set(route, queues)
    }
    return queues
  }

  /** Refreshes the route. If no name server is reachable, the cached one is kept. */
  async #refresh(topic: string, failure?: unknown): Promise<void> {
    const { routes } = this.#instance
    const route = await routes.refresh(topic).catch(() => routes.known(topic))
    // A missing topic is created on the brokers of its template.
    if (route === null) await routes.refresh(TEMPLATE_TOPIC).catch(() => null)
    else if (failure instanceof ClientError && failure.code !== 'REFUSED')
      await routes.evictIfDead(topic, failure.address ?? '').catch(() => null)
  }

  async #templateRoute(topic: string): Promise<TopicRoute | null> {
    const template = await this.#instance.routes.get(TEMPLATE_TOPIC)
    if (template === null) return null
    return {
      ...template,
      topic,
      orderConf: null,
      queues: template.queues.map(data => {
        const count = Math.min(this.#options.newTopicQueues, data.readQueueNums)
        return { ...data, readQueueNums: count, writeQueueNums: count }
      })
    }
  }

  /** Returns the queues as `queues` does if that needs no request; else null. */
  knownQueues(topic: string, all = false): readonly MessageQueue[] | null {
    const { routes } = this.#instance
    const route = this.#lookingUp === 0 ? routes.known(topic) : null
    if (route === null) return null
    routes.watchWhileUsed(topic)
    const queues = this.queuesOf(route, all)
    return queues.length === 0 ? null : queues
  }

  #attempt(
    user: string,
    parts: SendParts,
    sendId: string,
    queue: MessageQueue,
    address: string,
    timeoutMs: number
  ): Promise<SendResult> {
    return new Promise((resolve, reject) => {
      const flight = new SendAttempt(this.#context, parts, queue, address, resolve, reject)
      const command = sendCommand(parts, this.#options, queue, sendId)
      this.#attempts.add(flight)
      try {
        this.#instance
          .actingFor(user)
          .caller.start(address, command, Math.max(1, timeoutMs), flight)
      } catch (error) {
        flight.failed(error)
      }
    })
  }

  /** Moves sends that wait too long to the new leader if one is known, else refreshes the route. */
  #watchSlow(): void {
    const topics = new Set<string>()
    for (const flight of this.#slowAttempts()) {
      const route = this.#instance.routes.known(flight.topic)
      if (route === null || !this.#abortIfLeaderChanged(flight, route)) topics.add(flight.topic)
    }
    for (const topic of topics) void this.#refresh(topic)
  }

  /**
   * Moves slow pending sends away from former leaders. A live former leader forwards sends and
   * responds quickly, so those need no retry. One that has been
   * silent for long may never respond.
   */
  #abortAttemptsAtOldLeaders(route: TopicRoute): void {
    for (const flight of this.#slowAttempts()) this.#abortIfLeaderChanged(flight, route)
  }

  #slowAttempts(): SendAttempt[] {
    const nowMs = this.#instance.platform.clock.monotonicMs()
    return [...this.#attempts].filter(flight => nowMs - flight.sentMs >= SLOW_MS)
  }

  /** Returns false if the route names no other leader. */
  #abortIfLeaderChanged(flight: SendAttempt, route: TopicRoute): boolean {
    const leader = leaderAddress(route.brokers.find(one => one.brokerName === flight.brokerName))
    if (leader === null || leader === flight.address) return false
    flight.failed(
      new ClientError('MOVED', `${flight.brokerName} is led by ${leader} now`, {
        address: flight.address
      })
    )
    return true
  }
}

/**
 * Chooses queues round robin. After a failure, another broker group is preferred. With `faults`,
 * groups that were not slow recently come first, then reachable ones.
 */
export function roundRobin(start: number, faults: LatencyFaults | null = null): QueueChoice {
  let next = start
  const oneOf = (
    queues: readonly MessageQueue[],
    isAvailable: (brokerName: string) => boolean
  ): MessageQueue | null => {
    for (let tried = 0; tried < queues.length; tried++) {
      const queue = queues[next++ % queues.length]!
      if (isAvailable(queue.brokerName)) return queue
    }
    return null
  }
  return (queues, avoidBroker) => {
    const isOther = (brokerName: string): boolean => brokerName !== avoidBroker
    const best =
      faults === null
        ? oneOf(queues, isOther)
        : (oneOf(queues, name => isOther(name) && faults.isAvailable(name)) ??
          oneOf(queues, name => isOther(name) && faults.isReachable(name)))
    return best ?? queues[next++ % queues.length]!
  }
}

/** Always chooses this queue, wherever its leader is. Rejects while the topic has no such queue. */
export function fixedQueue({ topic, brokerName, queueId }: MessageQueue): QueueChoice {
  return queues => {
    const queue = queues.find(
      q => q.queueId === queueId && q.brokerName === brokerName && q.topic === topic
    )
    if (queue !== undefined) return queue
    if (queues.some(q => q.brokerName === brokerName))
      throw badArgument(`${topic} has no queue ${queueId} at ${brokerName} that can be written to`)
    throw new ClientError(
      'NO_LEADER',
      `the queue ${queueId} of ${topic} at ${brokerName} cannot be written to at present`
    )
  }
}

/** Lets the application choose by plain names, once: a retry must not move the message. */
export function selectedQueue(
  namespace: Namespace,
  select: (queues: readonly MessageQueue[]) => MessageQueue
): QueueChoice {
  let chosen: MessageQueue | null = null
  let found: MessageQueue | null = null
  let first: readonly MessageQueue[] | null = null
  const choose: QueueChoice = (queues, avoidBroker) => {
    if (queues === first && found !== null) return found
    first ??= queues
    chosen ??= namespace.fullQueue(select(queues.map(queue => namespace.plainQueue(queue))))
    const { brokerName, queueId } = chosen
    // The successor of a drained group takes its place in the list.
    const isReplaced =
      queues !== first &&
      queues.length === first.length &&
      queues.every(q => q.brokerName !== brokerName)
    const at = isReplaced
      ? first.findIndex(q => q.brokerName === brokerName && q.queueId === queueId)
      : -1
    const queue = at < 0 ? fixedQueue(chosen)(queues, avoidBroker) : queues[at]!
    if (queues === first) found = queue
    return queue
  }
  choose.isFromAll = true
  return choose
}

/**
 * Whether a new leader, a new connection or a slow commit may resolve the failure. All other
 * failures concern the message or the broker.
 */
export function isLeaderError(error: ClientError): boolean {
  if (error.code !== 'REFUSED')
    return error.code !== 'NO_ROUTE' && error.code !== 'TOO_MANY_IN_FLIGHT'
  return (
    error.message.includes(NOT_COMMITTED_REMARK) ||
    error.responseCode === ResponseCode.SERVICE_NOT_AVAILABLE ||
    error.responseCode === ResponseCode.SYSTEM_BUSY ||
    error.responseCode === ResponseCode.GO_AWAY
  )
}

/** Whether the broker lacks the send's predecessor, or may be unable to check that. */
export function isOutOfSequence(error: unknown): boolean {
  return isRejection(error, ResponseCode.SYSTEM_ERROR) && error.message.includes('sendId must')
}

function isAborted(signal: AbortSignal | undefined): boolean {
  return signal?.aborted === true
}
