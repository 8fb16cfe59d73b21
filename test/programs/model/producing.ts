/** Commands of producers. */
import fc from 'fast-check'
import type { JobOptions, TransactionalSend } from '../../../src/client/index.ts'
import { SeededRandom } from '../../helpers/seededRandom.ts'
import { lostCalls } from '../sim/calls.ts'
import { Resends } from '../sim/resends.ts'
import { HABITS, STEP_TOPICS } from './chains.ts'
import { NAME_SERVER, SENDS_PER_SECOND } from './cluster.ts'
import { check, command, index, pick, topicAt } from './command.ts'
import { DRAFT_TOPICS, type DraftTopic } from './debounce.ts'
import { type Environment, KEYS } from './environment.ts'
import {
  allowRepeats,
  type KeyHolder,
  type Message,
  RETRIES,
  TICK_PERIOD_MS,
  type Topic
} from './model.ts'

/** Longer than the rest of a run, so that retention meets waiting messages. */
export const LONG_DELAY_MS = 3_600_000
/** Due times are multiples of this, so that messages share them, ms. */
const DUE_STEP_MS = 2_000
const DELAY_LEVEL_2_MS = 5_000
/** Mean pause of the resending clients, and how long they go on after a fault, ms. */
const RESEND_PAUSE_MS = 20
const RESEND_MS = 500

const key = fc.constantFrom(...KEYS)
const failures = fc.constantFrom(0, 0, 0, 1, 2, RETRIES + 1)
const senders = new WeakMap<Topic, TransactionalSend<string>>()
/** Messages whose local transaction has failed. */
const rolledBack = new WeakSet<Message>()
/** Messages whose local transaction is still running at its first check, which rolls it back. */
const running = new WeakSet<Message>()

/** Returns the options that route a message of this key. */
function routing({ kind }: Topic, key: string): Pick<JobOptions, 'keys' | 'shardingKey'> {
  if (kind === 'priority') return { keys: key }
  return { keys: key, ...(kind === 'lite' ? { liteTopic: key } : { shardingKey: key }) }
}

function markTwice(topic: Topic, message: Message): void {
  message.mayBeTwice = true
  if (message.state === 'void') return
  for (const group of topic.groups) allowRepeats(group.expected.get(message)!)
}

/** Rethrows the error of a send, unless the only broker is down and has taken the route along. */
function unrouted(environment: Environment, topic: Topic, message: Message, error: unknown): null {
  if (!environment.isUnrouted(error)) throw error
  topic.remove(message, 'not sent')
  return null
}

export const send = command(
  12,
  {
    topic: index,
    key,
    priority: fc.nat(2),
    failures,
    delay: fc.constantFrom('none', 'none', 'none', 'timer', 'level', 'long'),
    deduplication: fc.constantFrom(null, null, null, 'd0', 'd0', 'd1'),
    withinMs: fc.constantFrom(60_000, 3_000)
  },
  async (environment, { key, failures, delay, deduplication, withinMs, ...args }) => {
    const topic = topicAt(environment, args.topic)
    const startMs = environment.nowMs
    const step = delay === 'long' ? LONG_DELAY_MS : DUE_STEP_MS
    const isTimer = delay === 'timer' || delay === 'long'
    const timerMs = isTimer ? (Math.floor(startMs / step) + 2) * step : null
    const fromMs = timerMs ?? startMs + (delay === 'level' ? DELAY_LEVEL_2_MS : 0)
    const priority = topic.kind === 'priority' ? args.priority : 0
    const name = environment.nextName()
    const message = topic.add({ name, key, priority, failures, timerMs, fromMs })
    // A deduplication key makes the send idempotent.
    if (environment.isDisturbed && deduplication === null) markTwice(topic, message)
    if (deduplication !== null) environment.count('deduplication keys')
    const sending = environment.mq.send(topic.name, name, {
      ...routing(topic, key),
      ...(topic.kind === 'priority' ? { priority } : {}),
      ...(timerMs === null ? {} : { deliverAtMs: timerMs }),
      ...(delay === 'level' ? { delayLevel: 2 } : {}),
      ...(deduplication === null
        ? {}
        : { deduplicationKey: deduplication, deduplicationWindowMs: withinMs })
    })
    const result = await sending.catch(error => unrouted(environment, topic, message, error))
    if (result === null) return
    const endMs = environment.nowMs
    const first = topic.deduplicated.get(deduplication ?? '')
    if (result.isDuplicate === true) {
      environment.count('duplicates')
      // Each broker group knows only its own newest holder. A longer window than that of the
      // newest send may cover an older one in another group, which is an original just as well.
      const original = topic.holdersByGroup.get(deduplication!)?.get(result.queue.brokerName)
      const isHeld = original !== undefined && original.message.state !== 'void'
      check(isHeld && startMs - original.byMs <= withinMs, `${name} is no duplicate`)
      check(result.messageId === original!.message.id, `${name} has not its original's id`)
      check(message.deliveries === 0, `${name} is a duplicate, and was delivered`)
      topic.remove(message, 'a duplicate')
      return
    }
    // Retention keeps a key only for the window of its first send.
    const isUsed = first !== undefined && endMs - first.fromMs < withinMs
    const isKept = isUsed && keepsKey(environment, first, endMs)
    check(!isKept, `${name} duplicates ${first?.message.name}`)
    if (deduplication !== null) {
      const holder = { message, fromMs: startMs, byMs: endMs, withinMs, wraps: environment.wraps }
      const holders = topic.holdersByGroup.get(deduplication) ?? new Map()
      topic.deduplicated.set(deduplication, holder)
      topic.holdersByGroup.set(deduplication, holders.set(result.queue.brokerName, holder))
    }
    message.id = result.messageId
    message.queueId = result.queue.queueId
    message.brokerName = result.queue.brokerName
    if (delay === 'level') message.dueByMs = endMs + DELAY_LEVEL_2_MS
    if (delay === 'none') message.byMs = endMs
    // A restart has held up the send beyond its due time.
    else if (endMs > fromMs) message.mayBeTwice = true
  }
)

/** Returns whether retention must have kept a deduplication key until this time. */
function keepsKey({ cluster, wraps }: Environment, holder: KeyHolder, nowMs: number): boolean {
  const { message, fromMs, withinMs } = holder
  if (!cluster.layout.hasDefaults) return !message.mayBeGone
  return !message.mayBeCancelled && (wraps === holder.wraps || nowMs - fromMs < withinMs)
}

/** Sends several messages at once. With a quota, some of them are throttled. */
export const burst = command(
  1,
  { topic: index, count: fc.constantFrom(3, 3, 2.5 * SENDS_PER_SECOND), failures },
  async (environment, { topic, count, failures }) => {
    const plain = { topic, delay: 'none', deduplication: null, withinMs: 60_000 } as const
    const length = environment.cluster.layout.hasQuota ? count : 3
    await Promise.all(
      Array.from({ length }, (_, at) =>
        send.run(environment, {
          ...plain,
          key: pick(KEYS, at),
          priority: at % 3,
          failures: at === 0 ? failures : 0
        })
      )
    )
  }
)

/** Sends messages that look like retries through a restart. Each acknowledged call is owed a copy. */
export const sendAgain = command(
  1,
  { seed: fc.nat(999), fault: fc.constantFrom('none', 'kill', 'stop'), afterMs: fc.nat(200) },
  async (environment, { seed, fault, afterMs }) => {
    const { platform, credentials } = environment.cluster
    const topic = `resends-${environment.nextName()}`
    await environment.settle()
    await environment.updateTopic(topic, 1)
    const resends = new Resends({
      client: { nameServers: NAME_SERVER, platform, ...credentials },
      topic,
      random: new SeededRandom(seed),
      pauseMs: RESEND_PAUSE_MS,
      nowMs: () => environment.nowMs
    })
    await resends.start()
    if (fault !== 'none') await environment.beginRestart(fault, afterMs)
    await environment.pause(afterMs + RESEND_MS)
    await resends.finish()
    await environment.untilUndisturbed()
    const [lost] = lostCalls(resends.calls, await resends.copies())
    check(lost === undefined, `lost call: ${lost}`)
    for (const { position } of resends.calls)
      environment.count(position === null ? 'resends failed' : 'resends acknowledged')
    await resends.close()
  }
)

/** Sends debounced values of one key without awaiting them, while something gets in their way. */
export const debounce = command(
  2,
  {
    topic: fc.constantFrom(...(Object.keys(DRAFT_TOPICS) as DraftTopic[])),
    key,
    calls: fc.array(
      fc.record(
        { gapMs: fc.constantFrom(0, 3, 100, 150, 300), fails: fc.boolean() },
        { noNullPrototype: true }
      ),
      { minLength: 2, maxLength: 6 }
    ),
    hasBacklog: fc.boolean(),
    fault: fc.constantFrom('none', 'none', 'addQueue', 'addQueue', 'kill', 'stop')
  },
  async (environment, { topic, key, calls, hasBacklog, fault }) => {
    const { drafts } = environment
    await environment.settle()
    await drafts.prepare(topic)
    if (hasBacklog) await drafts.suspend(topic)
    for (const [at, { gapMs, fails }] of calls.entries()) {
      if (at === 1 && fault === 'addQueue') await drafts.addQueue(topic)
      if (at === 1 && (fault === 'kill' || fault === 'stop'))
        await environment.beginRestart(fault, 2)
      drafts.call(topic, key, fails)
      await environment.pause(gapMs)
    }
    await drafts.resume(topic)
  }
)

export const transaction = command(
  3,
  {
    topic: index,
    key,
    failures,
    end: fc.constantFrom('commit', 'checkCommits', 'checkRollsBack', 'checkTooEarly')
  },
  async (environment, { key, failures, end, ...args }) => {
    const topic = topicAt(environment, args.topic)
    const name = environment.nextName()
    const message = topic.add({ name, key, failures, fromMs: environment.nowMs, state: 'open' })
    if (end === 'checkRollsBack') rolledBack.add(message)
    if (end === 'checkTooEarly') running.add(message)
    if (environment.isDisturbed) markTwice(topic, message)
    const failure = new Error('the local transaction has failed')
    const work = ({ messageId }: { messageId: string }): void => {
      message.id = messageId
      if (end !== 'commit') throw failure
      message.state = 'stored'
      message.fromMs = environment.nowMs
    }
    await senderOf(environment, topic)(name, work, routing(topic, key)).catch((error: unknown) => {
      if (error !== failure) unrouted(environment, topic, message, error)
    })
  }
)

function senderOf(environment: Environment, topic: Topic): TransactionalSend<string> {
  const isCommitted = (name: unknown): boolean => {
    const message = topic.messages.get(String(name))!
    environment.count('transaction checks')
    if (running.delete(message)) return false
    if (message.state === 'open') {
      message.state = 'stored'
      message.fromMs = environment.nowMs
      if (rolledBack.has(message)) topic.remove(message, 'rolled back')
      else if (environment.isDisturbed) markTwice(topic, message)
    }
    return !rolledBack.has(message)
  }
  if (!senders.has(topic))
    senders.set(
      topic,
      environment.mq.transactional(topic.name, isCommitted, { producerGroup: `p-${topic.name}` })
    )
  return senders.get(topic)!
}

export const cancel = command(
  4,
  { topic: index, age: fc.nat(4), by: fc.constantFrom('messageId', 'key', 'deduplicationKey') },
  async (environment, { age, by, ...args }) => {
    const topic = topicAt(environment, args.topic)
    const sent = [...topic.messages.values()].filter(({ id }) => id !== null).reverse()
    if (sent.length === 0) return
    let target = pick(sent, age)
    let selector: Parameters<Environment['mq']['cancel']>[1] = { messageId: target.id! }
    // Ticks have keys too, but no ids that the model knows.
    if (by === 'key' && ![...topic.messages.keys()].some(name => name.includes('@')))
      selector = topic.jobs.size === 0 ? { key: target.key } : selector
    if (by === 'deduplicationKey' && topic.deduplicated.size > 0) {
      const [deduplicationKey, { message }] = pick([...topic.deduplicated], age)
      target = message
      selector = { deduplicationKey }
    }
    const { messages } = await environment.mq.cancel(topic.name, selector).catch(async error => {
      if (!environment.isUnrouted(error)) throw error
      await environment.settle()
      return await environment.mq.cancel(topic.name, selector)
    })
    environment.cluster.log.add('RESULT', 'cancel', target.name, { selector, messages })
    for (const message of sent) {
      const results = messages.filter(({ messageId }) => messageId === message.id)
      const isSelected = message === target || ('key' in selector && message.key === target.key)
      const outcome = results.find(({ group }) => group === null)?.outcome
      // Retention may have deleted a message that an earlier call cancelled.
      if (
        isSelected &&
        message.state === 'stored' &&
        !message.mayBeGone &&
        message.fromMs > environment.nowMs
      )
        check(outcome === 'cancelled', `${message.name} is not due, but its cancel is ${outcome}`)
      if (!isSelected && !('deduplicationKey' in selector))
        check(results.length === 0, `${message.name} was not selected, but cancelled`)
      for (const result of results) applyCancel(environment, topic, message, result)
      // If all known groups have failed it, it is also cancelled for one that has no offsets yet.
      if (results.length > 0 && outcome === undefined)
        for (const group of topic.groups) group.excuse(message)
    }
  }
)

function applyCancel(
  environment: Environment,
  topic: Topic,
  message: Message,
  { group: name, outcome }: { group: string | null; outcome: string }
): void {
  environment.count(`cancels of ${name === null ? 'messages' : 'retries'}: ${outcome}`)
  if (outcome === 'tooLate' || message.state === 'void') return
  if (name === null && outcome === 'cancelled' && !message.mayBeTwice) {
    check(message.deliveries === 0, `${message.name} was delivered, but cancelled in time`)
    topic.remove(message, 'cancelled')
    for (const [key, first] of topic.deduplicated)
      if (first.message === message) topic.deduplicated.delete(key)
    return
  }
  message.mayBeGone = true
  message.mayBeCancelled = true
  for (const group of topic.groups) {
    const { mayRepeat, isResent, attempt } = group.expected.get(message)!
    if (name !== null && name !== group.name) continue
    if (outcome === 'uncertain') group.expected.get(message)!.isRevoked = true
    // The result also lists retries that an earlier call has cancelled.
    const isRetry = name !== null && !mayRepeat && !isResent && attempt > 1
    if (isRetry && outcome === 'cancelled') group.forbid(message, 'cancelled')
    else group.excuse(message)
  }
}

/** Defines, replaces or removes the recurring job of a key. */
export const recurringJob = command(
  1,
  { topic: index, key, removes: fc.boolean() },
  async (environment, { key, removes, ...args }) => {
    const topic = topicAt(environment, args.topic)
    if (topic.kind === 'lite') return
    await environment.settle()
    if (removes && topic.jobs.size > 0) {
      const [first] = topic.jobs.keys()
      check(
        await environment.mq.removeRepeatingJob(topic.name, first!),
        `the job ${first} is unknown`
      )
      topic.jobs.delete(first!)
      return
    }
    const name = environment.nextName()
    const cron = `*/${TICK_PERIOD_MS / 1000} * * * * *`
    const options = { name: key, ...routing(topic, key) }
    const { nextAtMs } = await environment.mq.every(cron, topic.name, name, options)
    topic.jobs.set(key, { name, key, nextMs: nextAtMs })
  }
)

/** Starts chains of atomic steps, and lets a fault hit them on their way. */
export const chain = command(
  1,
  {
    habits: fc.array(fc.constantFrom(...HABITS), { minLength: 1, maxLength: 4 }),
    fault: fc.constantFrom(
      'none',
      'killConsumers',
      'killConsumers',
      'kill',
      'kill',
      'stop',
      'replay'
    ),
    afterMs: fc.nat(60)
  },
  async (environment, { habits, fault, afterMs }) => {
    const { chains } = environment
    await chains.prepare()
    await Promise.all(habits.map(habit => chains.begin(habit)))
    if (fault === 'kill' || fault === 'stop') await environment.beginRestart(fault, afterMs)
    if (fault === 'killConsumers')
      await environment.pause(afterMs).then(() => environment.killConsumers())
    if (fault !== 'replay') return
    await environment.settle()
    await chains.replay(afterMs % STEP_TOPICS.length)
  }
)
