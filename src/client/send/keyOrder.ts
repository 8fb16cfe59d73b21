import { withFailoverRetries } from '../cluster/failoverRetries.ts'
import { type MessageQueue, queueKey } from '../cluster/queue.ts'
import type { Requester } from '../cluster/requester.ts'
import { ClientError, nullOnCode } from '../errors.ts'
import type { Message, PreparedMessage } from '../message/outgoing.ts'
import { batchBytes, batchParts, resultsOfMembers } from './batch.ts'
import type { SendOptions } from './producerParts.ts'
import {
  isLeaderError,
  isOutOfSequence,
  type QueueChoice,
  type Sender,
  type SendLimits,
  type Sequenced
} from './sender.ts'
import type { SendResult } from './sendRequest.ts'
import { Sequencer } from './sequencer.ts'

/** Limits of one request. The second is the brokers' default `maxMessageSize`. */
const BATCH_MESSAGES_MAX = 1_024
const BATCH_BYTES_MAX = 4 * 1_048_576

/** A send that must not overtake the earlier ones of its key. */
export interface OrderedSend {
  /** Full name. */
  readonly topic: string
  /** Its messages; null if it cannot be part of a batch. */
  readonly messages: readonly PreparedMessage[] | null
  readonly isLite: boolean
  readonly choose: QueueChoice
  readonly options: SendOptions
  /** Sends it in a request of its own, which is the same each time. */
  send(limits: SendLimits, order: Sequenced): Promise<SendResult>
}

type Keyed = Pick<Message, 'liteTopic' | 'shardingKey'>

interface Call extends Sequenced {
  readonly ordered: OrderedSend
  /** Undefined unless the application has chosen it. */
  readonly queue: MessageQueue | undefined
  /** Increases with each call. */
  readonly index: number
  /** Monotonic time, ms; 0 if it is its key's first call, which never waits. */
  readonly calledMs: number
}

interface WaitingCall {
  readonly call: Call
  resolve(result: SendResult | Promise<SendResult>): void
  reject(error: unknown): void
}

/** A key that has unsettled calls. */
interface Key {
  readonly topic: string
  readonly id: string
  /** Number of requests in flight. */
  inFlight: number
  last: Sequenced
  /** The latest error since the last success, or null. */
  failure: unknown
  /** Null until a call has to wait. */
  backlog: Backlog | null
}

/** The calls that wait until their key has no request in flight. */
interface Backlog {
  calls: WaitingCall[]
  /** Calls that must be sent again before `calls`, in the order of their failures. */
  retries: WaitingCall[]
  /** Number of calls that may be sent together. It shrinks with retries, and grows with success. */
  window: number
  /** Monotonic time of the last success, ms. Time limits restart then, or long backlogs fail. */
  storedMs: number
}

/**
 * Returns the key within which a topic's sends keep their order. Returns '' if only the queue
 * selector knows it, and null if there is none.
 */
export function orderKeyOf(
  { liteTopic, shardingKey }: Keyed,
  { selectQueue }: SendOptions
): string | null {
  return liteTopic ?? shardingKey ?? (selectQueue === undefined ? null : '')
}

/** Returns the key for `Sequencer` of a call that is not sent at once. */
export function sequencerKeyOf(topic: string, message: Keyed, options: SendOptions): string | null {
  const key = orderKeyOf(message, options)
  return key === null ? null : `${topic} ${key}`
}

/**
 * Keeps the order of each key's sends. A call is sent at once and names its predecessor in flight,
 * without which the leader rejects it. Only a key's first request retries by itself. Calls wait if
 * an attempt has failed or the broker cannot check, and then follow as a batch where possible.
 */
export class KeyOrder {
  readonly #instance: Requester
  readonly #sender: Sender
  readonly #retryWithinMs: number
  readonly #lookups = new Sequencer()
  /** By topic, the keys with sends in flight. */
  readonly #topics = new Map<string, Map<string, Key>>()
  #calls = 0

  constructor(instance: Requester, sender: Sender, retryWithinMs: number) {
    this.#instance = instance
    this.#sender = sender
    this.#retryWithinMs = retryWithinMs
    // The next connection may reach other software at the same address.
    instance.caller.remoting.onDisconnect(() => sender.checkingLeaders.clear())
  }

  /** Stores the send after the earlier calls of `key`, see `orderKeyOf`. */
  add(key: string, ordered: OrderedSend): Promise<SendResult> {
    const { topic, options } = ordered
    const selects = options.queue === undefined && options.selectQueue !== undefined
    const found = selects ? (this.#sender.knownQueues(topic, true) ?? this.#lookUp(ordered)) : null
    if (this.#lookups.isIdle && !(found instanceof Promise)) return this.#enter(key, ordered, found)
    const calledMs = this.#instance.platform.clock.monotonicMs()
    return this.#lookups.run<readonly MessageQueue[] | null, SendResult>(topic, found, queues =>
      this.#enter(key, ordered, queues, calledMs)
    )
  }

  /** `sinceMs` is the time of a call that has waited for its route. */
  #enter(
    name: string,
    ordered: OrderedSend,
    queues: readonly MessageQueue[] | null,
    sinceMs?: number
  ): Promise<SendResult> {
    const { topic, options, choose } = ordered
    const queue = queues === null ? options.queue : choose(queues, null)
    const id = name === '' && queue !== undefined ? queueKey(queue) : name
    const keys = this.#topics.get(topic) ?? new Map<string, Key>()
    let key = keys.get(id)
    const calledMs = key ? (sinceMs ?? this.#instance.platform.clock.monotonicMs()) : 0
    const index = this.#calls++
    const call = { ordered, queue, index, calledMs, sequence: null, group: null, predecessor: null }
    if (key === undefined) {
      key = { topic, id, inFlight: 0, last: call, failure: null, backlog: null }
      if (keys.size === 0) this.#topics.set(topic, keys)
      keys.set(id, key)
    } else if (hasWaitingCalls(key) || key.inFlight === 0 || !this.#canFollow(key.last))
      return waitIn(backlogOf(key).calls, call)
    return this.#send(key, call, sinceMs === undefined ? options : this.#limitsOf(ordered, sinceMs))
  }

  #canFollow({ group }: Sequenced): boolean {
    return group !== null && this.#sender.checkingLeaders.has(group)
  }

  #send(key: Key, call: Call, limits: SendLimits): Promise<SendResult> {
    const isFirstAttempt = call.sequence === null
    call.predecessor = key.inFlight++ > 0 ? key.last : null
    key.last = call
    return call.ordered.send(limits, call).then(
      result => {
        call.predecessor = null
        this.#stored(key, 1)
        return result
      },
      (error: unknown) => {
        const mayRetry = call.predecessor && error instanceof ClientError && error.retryable
        call.predecessor = null
        if (!isOutOfSequence(error)) key.failure = error
        // It is certainly not stored, so it may join a batch, which has another id.
        else if (isFirstAttempt) call.sequence = null
        const retried = mayRetry ? waitIn(backlogOf(key).retries, call) : Promise.reject(error)
        this.#settled(key)
        return retried
      }
    )
  }

  #stored(key: Key, calls: number): void {
    key.failure = null
    if (key.backlog !== null) {
      key.backlog.window += Math.ceil(calls / 4)
      key.backlog.storedMs = this.#instance.platform.clock.monotonicMs()
    }
    this.#settled(key)
  }

  #settled(key: Key): void {
    if (--key.inFlight > 0) return
    if (key.backlog === null) this.#remove(key)
    // The callers that have just got their results add their next messages first.
    else this.#instance.platform.clock.atTickEnd(() => this.#sendBacklog(key))
  }

  #remove({ topic, id }: Key): void {
    const keys = this.#topics.get(topic)!
    keys.delete(id)
    if (keys.size === 0) this.#topics.delete(topic)
  }

  /** Resolves to null if the topic is missing, which the send reports. */
  #lookUp({ topic, options }: OrderedSend): Promise<readonly MessageQueue[] | null> {
    const find = (): Promise<readonly MessageQueue[] | null> =>
      this.#sender.queues(topic, true).catch(nullOnCode('NO_ROUTE'))
    const { retryWithinMs = this.#retryWithinMs, signal } = options
    return withFailoverRetries(this.#instance, topic, retryWithinMs, find, signal)
  }

  #limitsOf({ options }: OrderedSend, sinceMs: number): SendLimits & { retryWithinMs: number } {
    const { retryWithinMs = this.#retryWithinMs, signal } = options
    const leftMs = sinceMs + retryWithinMs - this.#instance.platform.clock.monotonicMs()
    return { retryWithinMs: leftMs, ...(signal && { signal }) }
  }

  /** Sends the first waiting calls, as one batch or as requests that follow each other. */
  #sendBacklog(key: Key): void {
    const { failure } = key
    const backlog = backlogOf(key)
    if (backlog.retries.length > 0) {
      const retries = backlog.retries.splice(0).sort((a, b) => a.call.index - b.call.index)
      backlog.window = Math.max(1, retries.length >> 1)
      backlog.calls = retries.concat(backlog.calls)
    }
    if (failure === null) backlog.storedMs = this.#instance.platform.clock.monotonicMs()
    const { calls, window, storedMs } = backlog
    const limitsOf = ({ ordered, calledMs }: Call) =>
      this.#limitsOf(ordered, Math.max(calledMs, storedMs))
    const hasEnded = (call: Call): boolean =>
      call.ordered.options.signal?.aborted === true ||
      (failure !== null && limitsOf(call).retryWithinMs <= 0)
    while (calls.length > 0 && hasEnded(calls[0]!.call)) calls.shift()!.reject(notSent(failure))
    if (calls.length === 0) return void this.#remove(key)
    // RocketMQ adds no batch to a lite topic.
    const mayBatch = !calls[0]!.call.ordered.isLite || this.#canFollow(key.last)
    const length = mayBatch ? batchLength(calls, window, hasEnded) : 0
    if (length > 1) {
      const { retryWithinMs } = limitsOf(calls[length - 1]!.call)
      return void this.#sendBatch(key, calls.splice(0, length), retryWithinMs)
    }
    for (const { call, resolve } of calls) {
      if (key.inFlight > 0 && hasEnded(call)) break
      resolve(this.#send(key, call, limitsOf(call)))
      // After a failure, one request finds out whether the broker is back.
      if (failure !== null || key.inFlight === window || !this.#canFollow(call)) break
    }
    calls.splice(0, key.inFlight)
  }

  /** Takes no signal: that of one caller must not end the retries of the others. */
  async #sendBatch(key: Key, batch: readonly WaitingCall[], retryWithinMs: number): Promise<void> {
    const { choose } = batch[0]!.call.ordered
    let members = batch.flatMap(({ call }) => call.ordered.messages!)
    // The messages of a batch share the flag for compression.
    if (members.some(({ sysFlag }) => sysFlag !== members[0]!.sysFlag))
      members = members.map(message => ({ ...message, body: message.plainBody, sysFlag: 0 }))
    key.inFlight++
    key.last = { sequence: null, group: null, predecessor: null }
    try {
      const parts = { ...batchParts(members, this.#instance.platform.clock.wallMs()), members }
      const result = await this.#sender.send(parts, choose, { retryWithinMs }, key.last)
      const counts = batch.map(({ call }) => call.ordered.messages!.length)
      for (const [at, each] of resultsOfMembers(result, counts).entries()) batch[at]!.resolve(each)
      this.#stored(key, batch.length)
    } catch (error) {
      key.failure = error
      // One message of a rejected batch may be at fault, or the size of all.
      if (isRejected(error)) backlogOf(key).retries.push(...batch)
      else for (const { reject } of batch) reject(error)
      this.#settled(key)
    }
  }
}

function backlogOf(key: Key): Backlog {
  key.backlog ??= { calls: [], retries: [], window: BATCH_MESSAGES_MAX, storedMs: 0 }
  return key.backlog
}

function hasWaitingCalls({ backlog }: Key): boolean {
  return backlog !== null && backlog.calls.length + backlog.retries.length > 0
}

function waitIn(list: WaitingCall[], call: Call): Promise<SendResult> {
  return new Promise((resolve, reject) => list.push({ call, resolve, reject }))
}

/** Returns how many of the first calls fit into a batch. One that may be stored keeps its id. */
function batchLength(
  calls: readonly WaitingCall[],
  callsMax: number,
  hasEnded: (call: Call) => boolean
): number {
  let [length, count, bytes] = [0, 0, 0]
  for (const { call } of calls) {
    const { messages } = call.ordered
    if (length === callsMax || messages === null || call.sequence !== null) break
    if (hasEnded(call) || !isAlike(call, calls[0]!.call)) break
    count += messages.length
    bytes += batchBytes(messages)
    if (count > BATCH_MESSAGES_MAX || bytes > BATCH_BYTES_MAX) break
    length++
  }
  return length
}

function isAlike({ ordered: a, queue }: Call, { ordered: b, queue: other }: Call): boolean {
  if (queue?.queueId !== other?.queueId || queue?.brokerName !== other?.brokerName) return false
  return a.isLite === b.isLite && a.options.retryWithinMs === b.options.retryWithinMs
}

function isRejected(error: unknown): boolean {
  return error instanceof ClientError && error.code === 'REFUSED' && !isLeaderError(error)
}

/** An aborted call has been rejected before, so only expired ones report this. */
function notSent(failure: unknown): unknown {
  if (failure instanceof ClientError && failure.retryable) return failure
  return new ClientError('TIMEOUT', 'earlier sends of this key took too long', { cause: failure })
}
