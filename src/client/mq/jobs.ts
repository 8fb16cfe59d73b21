import { createHash } from 'node:crypto'
import { extended } from '../../platform/index.ts'
import {
  CALL_NUMBER,
  DEDUPLICATION_WINDOW_MS_DEFAULT,
  type FieldTexts,
  javaHash,
  MessageProperty,
  RequestCode
} from '../../protocol/index.ts'
import { checkSignal } from '../aborting.ts'
import { explainUnsupported, JobAdmin, type RepeatingJob } from '../admin/adminJobs.ts'
import { withFailoverRetries } from '../cluster/failoverRetries.ts'
import { type MessageQueue, queueOfKey } from '../cluster/queue.ts'
import { badArgument } from '../errors.ts'
import type { Message } from '../message/outgoing.ts'
import { integer } from '../options.ts'
import type { Producer } from '../send/producer.ts'
import type { ProducerParts, SendOptions } from '../send/producerParts.ts'
import type { DuplicateLookup, SendResult } from '../send/sendRequest.ts'
import type { EveryOptions, Interval, JobOptions } from './clientOptions.ts'
import { DebouncedCalls } from './debouncedCalls.ts'
import { GroupChanges, OlderValues, sentElsewhere } from './duplicates.ts'

/** How long a debounced message may still be queued in the group that its key has left, ms. */
const BACKLOG_MS = 3_600_000

/** Sends messages with a priority or a deduplication key, and defines recurring jobs. */
export class Jobs {
  readonly #parts: ProducerParts
  readonly #admin: JobAdmin
  readonly #groupChanges: GroupChanges
  readonly #debounced = new DebouncedCalls()
  /** Identifies this client in `CALL_NUMBER`. */
  readonly #callerId: string
  #calls = 0
  #nextQueue = 0

  constructor(producer: Producer) {
    this.#parts = producer.parts
    this.#admin = new JobAdmin(this.#parts.instance)
    this.#callerId = this.#parts.instance.platform.random.bytes(9).toString('base64url')
    this.#groupChanges = new GroupChanges(this.#parts.instance)
  }

  /** Throws CLOSED if the client was closed. */
  get admin(): JobAdmin {
    this.#parts.checkStarted()
    return this.#admin
  }

  /** Calls `send` when it is the turn of a debounced call. Throws BAD_ARGUMENT or CLOSED. */
  debounce(
    topic: string,
    options: JobOptions,
    encoded: Buffer | Promise<Buffer>,
    send: () => Promise<SendResult>
  ): Promise<SendResult> {
    // It is reported below, unless the options are invalid too.
    if (encoded instanceof Promise) encoded.catch(() => {})
    this.#parts.checkStarted()
    deduplicationFields(options)
    checkSignal(options.signal)
    const key = `${topic} ${options.deduplicationKey}`
    const sent = this.#debounced.add(key, async () => await send(), options.signal)
    // A value that is never sent must match its schema too.
    return encoded instanceof Promise ? Promise.all([sent, encoded]).then(([first]) => first) : sent
  }

  /** Resolves when the debounced calls that wait for their turn have settled. */
  settled(): Promise<void> {
    return this.#debounced.settled()
  }

  /** `options` already select the queue for a `shardingKey`. Throws BAD_ARGUMENT synchronously. */
  send(message: Message, options: JobOptions): Promise<SendResult> {
    const { deduplicationKey: key, debounceMs } = options
    const properties = priorityProperty(options)
    const fields = deduplicationFields(options)
    if (options.priority !== undefined) fields.priority = String(options.priority)
    const code = fields.mode === undefined ? RequestCode.SEND_JOB : RequestCode.SEND_UNIQUE
    const isDebounced = debounceMs !== undefined
    let sending: SendOptions = options
    let findEarlier: DuplicateLookup | undefined
    let older: OlderValues | undefined
    if (key !== undefined) {
      const hasQueue = (options.queue ?? options.selectQueue ?? options.liteTopic) !== undefined
      const selectQueue = (queues: readonly MessageQueue[]): MessageQueue =>
        this.#queueOfKey(queues, key, isDebounced)
      if (!hasQueue) sending = extended(options, { selectQueue })
      const windowMs = isDebounced ? debounceMs + BACKLOG_MS : Number(fields.withinMs)
      const { instance } = this.#parts
      if (
        fields.mode !== 'UNIQUE' &&
        (hasQueue || this.#groupChanges.mayHaveMoved(message.topic, windowMs))
      ) {
        if (isDebounced) older = new OlderValues(instance, fields, debounceMs)
        findEarlier =
          older?.find ??
          (async (target, { uniqueKeys }) =>
            (await sentElsewhere(instance, target, uniqueKeys, code, fields))[0] ?? null)
      }
      if (isDebounced) {
        properties[CALL_NUMBER] = `${this.#callerId} ${++this.#calls}`
        const isChosen = hasQueue ? options.shardingKey === undefined : 'priority' in fields
        if (!isChosen && options.queue === undefined) fields.keepsQueue = 'true'
      }
    }
    const marks = { sysFlag: 0, properties, request: { code, fields } }
    const delayed = isDebounced ? extended(message, { delayMs: debounceMs }) : message
    const sent = this.#parts
      .sendMarked(delayed, sending, marks, findEarlier)
      .then(key === undefined ? undefined : withIsDuplicate, explainUnsupported)
    return older === undefined
      ? sent
      : this.#debounced.track(sent.then(result => older.end(result)))
  }

  #queueOfKey(queues: readonly MessageQueue[], key: string, isFixed: boolean): MessageQueue {
    const brokerName = isOneGroup(queues) ? null : groupOfKey(queues, key)
    const candidates =
      brokerName === null ? queues : queues.filter(each => each.brokerName === brokerName)
    return candidates[(isFixed ? Math.abs(javaHash(key)) : this.#nextQueue++) % candidates.length]!
  }

  /**
   * Adds or replaces a recurring job. It stays on its broker group as long as that group is
   * writable.
   */
  async every(
    schedule: string | Interval,
    message: Message,
    options: EveryOptions
  ): Promise<RepeatingJob> {
    const { instance, sender, prepare, options: producer } = this.#parts
    const { timeZone = 'UTC', shardingKey, missedTicks = 'all' } = options
    const cron = cronOf(schedule)
    const bounds = {
      startAtMs: timeOf('startDate', options.startDate),
      endAtMs: timeOf('endDate', options.endDate),
      missedTicks
    }
    for (const [name, text] of Object.entries({ timeZone, name: options.name ?? '' }))
      if (typeof text !== 'string') throw badArgument(`${name} must be a string`)
    const marks = { sysFlag: 0, properties: priorityProperty(options) }
    const { topic, body, propertiesText } = prepare(message, marks)
    const key = options.name ?? digest(cron, timeZone, body).slice(0, 16)
    const holders = (await this.admin.repeating(message.topic, key)).map(job => job.brokerName)
    const job = await withFailoverRetries(instance, topic, producer.retryWithinMs, async () => {
      const queues = await sender.queues(topic, true)
      const queue = shardingKey === undefined ? null : queueOfKey(queues, shardingKey)
      const brokerName =
        queue?.brokerName ??
        queues.find(each => holders.includes(each.brokerName))?.brokerName ??
        groupOfKey(queues, key)
      const address = await instance.leaderOf(queues.find(each => each.brokerName === brokerName)!)
      const fields = {
        topic,
        key,
        cron,
        timeZone,
        ...bounds,
        properties: propertiesText,
        queueId: queue?.queueId ?? -1,
        newTopicQueues: producer.newTopicQueues,
        bname: brokerName
      }
      const response = await instance.caller
        .request(address, RequestCode.PUT_REPEATING_JOB, fields, { body })
        .catch(explainUnsupported)
      const { nextAtMs, account = '' } = response.header
      return {
        topic: message.topic,
        name: key,
        cron,
        timeZone,
        ...bounds,
        nextAtMs,
        body: `${body}`,
        account,
        isSuspended: false,
        brokerName
      }
    })
    for (const brokerName of holders)
      if (brokerName !== job.brokerName)
        await this.admin.removeRepeating(job.topic, key, brokerName)
    return job
  }
}

/** Returns whether a send needs the brokers' job features. */
export function isJob(options: JobOptions): boolean {
  const { priority, deduplicationKey, uniqueWhileWaiting, debounceMs } = options
  const deduplication = deduplicationKey ?? options.deduplicationWindowMs
  return (priority ?? deduplication ?? uniqueWhileWaiting ?? debounceMs) !== undefined
}

type Writable<T> = { -readonly [Key in keyof T]: T[Key] }

/** Mutates the result, which only this send uses, to avoid the cost of a copy. */
function withIsDuplicate(result: Writable<SendResult>): SendResult {
  result.isDuplicate ??= false
  return result
}

function isOneGroup(queues: readonly MessageQueue[]): boolean {
  return queues.every(({ brokerName }) => brokerName === queues[0]!.brokerName)
}

/** Throws BAD_ARGUMENT for an invalid or contradictory choice. */
function deduplicationFields(options: JobOptions): FieldTexts<'SEND_JOB' | 'SEND_UNIQUE'> {
  const { deduplicationKey: key, uniqueWhileWaiting = false, debounceMs } = options
  const windowMs = options.deduplicationWindowMs
  const isDebounced = debounceMs !== undefined
  if (typeof uniqueWhileWaiting !== 'boolean')
    throw badArgument('uniqueWhileWaiting must be true or false')
  if (key === undefined) {
    if (uniqueWhileWaiting || isDebounced)
      throw badArgument('uniqueWhileWaiting and debounceMs need a deduplicationKey')
    if (windowMs !== undefined) throw badArgument('deduplicationWindowMs needs a deduplicationKey')
    return {}
  }
  if (typeof key !== 'string' || key === '')
    throw badArgument('deduplicationKey must be a non-empty string')
  if ([windowMs !== undefined, uniqueWhileWaiting, isDebounced].filter(Boolean).length > 1)
    throw badArgument(
      'specify only one of deduplicationWindowMs, uniqueWhileWaiting and debounceMs'
    )
  if (uniqueWhileWaiting) return { deduplicationKey: key, mode: 'UNIQUE' }
  if (!isDebounced)
    return {
      deduplicationKey: key,
      withinMs: String(
        integer('deduplicationWindowMs', windowMs, DEDUPLICATION_WINDOW_MS_DEFAULT, 1)
      )
    }
  if (!Number.isFinite(debounceMs) || debounceMs < 0)
    throw badArgument(`debounceMs must be a number from 0 on, not ${debounceMs}`)
  if ((options.delayMs ?? options.deliverAtMs ?? options.delayLevel) !== undefined)
    throw badArgument('debounceMs is the delay of the message: omit the other one')
  return { deduplicationKey: key, mode: 'DEBOUNCE' }
}

/** Returns a schedule in the format that brokers expect. */
function cronOf(schedule: string | Interval): string {
  if (typeof schedule === 'string') return schedule
  if (schedule?.everyMs === undefined)
    throw badArgument('the schedule must be a cron expression, or { everyMs }')
  const { everyMs, ...others } = schedule
  const [other] = Object.keys(others)
  if (other !== undefined)
    throw badArgument(
      `the schedule has only everyMs: pass ${other} in the options, after the value`
    )
  return `@every ${integer('everyMs', everyMs > 0 ? Math.ceil(everyMs) : everyMs, 0, 1)}ms`
}

function timeOf(name: string, date: Date | number | undefined): number | null {
  if (date === undefined) return null
  const ms = typeof date === 'string' ? Number.NaN : Math.round(Number(date))
  if (Number.isSafeInteger(ms) && ms > 0) return ms
  throw badArgument(`${name} must be a Date or ms since 1970, not ${date}`)
}

/** Throws BAD_ARGUMENT if the priority is invalid, or another option would override it. */
export function priorityProperty(options: JobOptions): Record<string, string> {
  if (options.priority === undefined) return {}
  for (const name of ['shardingKey', 'liteTopic', 'queue', 'selectQueue'] as const)
    if (options[name] !== undefined)
      throw badArgument(
        `priority and ${name} both choose the message's queue: specify only one of them`
      )
  return { [MessageProperty.PRIORITY]: String(integer('priority', options.priority, 0, 0)) }
}

/** Uses rendezvous hashing, so adding a broker group only moves the keys that it takes over. */
function groupOfKey(queues: readonly MessageQueue[], key: string): string {
  let best = queues[0]!.brokerName
  let bestScore = ''
  for (const name of new Set(queues.map(({ brokerName }) => brokerName))) {
    // All clients must agree on this function, or they would store a key in different groups.
    const score = digest(name, key)
    if (score > bestScore) [best, bestScore] = [name, score]
  }
  return best
}

function digest(...parts: readonly (string | Buffer)[]): string {
  const sum = createHash('sha256')
  for (const part of parts) sum.update(part).update('\0')
  return sum.digest('hex')
}
