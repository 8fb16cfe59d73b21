/**
 * The reference model: which messages each consumer group must, may and must not receive. It knows
 * nothing of logs, offsets or brokers. Times are wall-clock ms.
 */
import type { TopicKind } from '../../../src/protocol/topicKinds.ts'

export type Kind = Exclude<TopicKind, 'internal' | 'static'>

/** Retries before a message is dead-lettered. */
export const RETRIES = 2
/** Consumers commit their offsets within this time, ms. */
const COMMIT_MS = 5_500
export const TICK_PERIOD_MS = 4_000

export interface Message {
  /** Its value, unique within a run. */
  readonly name: string
  readonly key: string
  readonly priority: number
  /** Number of its first attempts that fail. */
  readonly failures: number
  /** Due time of a timer message, else null. */
  readonly timerMs: number | null
  /** It enters its queue at or after `fromMs`, and at or before `byMs`, which may be unknown yet. */
  fromMs: number
  byMs: number
  /** The latest due time. It is after `fromMs` if a delay has begun during a slow send. */
  dueByMs: number
  /** Null until the send has returned, and for ticks. */
  id: string | null
  queueId: number | null
  brokerName: string | null
  /** `open`: a transaction awaits its check. `void`: it never enters a queue. */
  state: 'stored' | 'open' | 'void'
  /** Whether retention or a cancellation may have removed it from its queue. */
  mayBeGone: boolean
  /** Whether a cancellation may have. */
  mayBeCancelled: boolean
  /** Whether a restart may have made the producer store it twice. */
  mayBeTwice: boolean
  deliveries: number
}

/** What a group expects of a message. */
export interface Expectation {
  delivery: 'required' | 'optional' | 'forbidden'
  /** Why a delivery is forbidden. */
  reason: string
  /** Number of the next attempt. */
  attempt: number
  /** Whether at-least-once delivery applies: attempts may repeat, even after a success. */
  mayRepeat: boolean
  /** Whether its repetitions may end in further dead letters. */
  mayDieTwice: boolean
  /** A resent message succeeds, and has lost its position in the order. */
  isResent: boolean
  lastDeliveryMs: number
  /** Number of attempts that a dead consumer may have used up without handling them. */
  lostAttempts: number
  /** Whether a closing consumer may have returned it, so that it waits among the retries. */
  mayBeReturned: boolean
  /** An attempt that a killed leader may have leased without responding. */
  unseenAttempt?: number
  /** Whether it was cancelled while a consumer may have had it. It is then not retried. */
  isRevoked?: boolean
}

export function allowRepeats(expectation: Expectation): void {
  expectation.mayRepeat = true
  expectation.mayDieTwice = true
}

/**
 * Records that the last delivery overlaps a restart. A retry may then be stored twice, but a dead
 * letter is not: the new leader finds it.
 */
export function overlapRestart(expectation: Expectation): void {
  expectation.mayRepeat = true
  expectation.mayDieTwice ||= expectation.attempt <= RETRIES + 1
}

export class Group {
  readonly name: string
  readonly topic: Topic
  readonly isOrderly: boolean
  readonly expected = new Map<Message, Expectation>()
  /** Least and greatest number of unresolved dead letters, by message name. */
  readonly deadLetters = new Map<string, { min: number; max: number }>()
  /** When its consumer started; null while it is stopped. */
  startedMs: number | null = null
  hasSeenRestart = false

  constructor(name: string, topic: Topic, isOrderly: boolean) {
    this.name = name
    this.topic = topic
    this.isOrderly = isOrderly
  }

  /** Whether it reads whole queues in order. Such a consumer counts attempts in memory. */
  get ordersByQueue(): boolean {
    return this.isOrderly && (this.topic.kind === 'ordinary' || this.topic.kind === 'compacted')
  }

  expect(message: Message, delivery: 'required' | 'optional', mayRepeat: boolean): Expectation {
    const fresh = {
      reason: '',
      attempt: 1,
      isResent: false,
      lastDeliveryMs: 0,
      lostAttempts: 0,
      mayBeReturned: false
    }
    const expectation = { ...fresh, delivery, mayRepeat, mayDieTwice: mayRepeat }
    this.expected.set(message, expectation)
    return expectation
  }

  forbid(message: Message, reason: string): void {
    Object.assign(this.expected.get(message)!, { delivery: 'forbidden', reason, mayRepeat: false })
  }

  /** Makes a required delivery optional. */
  excuse(message: Message): void {
    const expectation = this.expected.get(message)!
    if (expectation.delivery === 'required') expectation.delivery = 'optional'
  }

  /** Records that its consumer has closed. */
  closed(nowMs: number): void {
    this.startedMs = null
    for (const [{ fromMs }, each] of this.expected) {
      if (this.ordersByQueue) each.attempt = 1
      each.mayBeReturned ||= fromMs <= nowMs && each.delivery !== 'forbidden'
    }
  }

  /** Records that its consumer has died with whatever it had fetched or not yet committed. */
  died(nowMs: number): void {
    this.startedMs = null
    for (const [message, each] of this.expected) {
      const isHeld = each.delivery !== 'forbidden' && message.fromMs <= nowMs
      if (!isHeld && each.lastDeliveryMs < nowMs - COMMIT_MS) continue
      allowRepeats(each)
      each.lostAttempts += 1
      if (message.failures + each.lostAttempts <= RETRIES) continue
      this.excuse(message)
      const { min = 0 } = this.deadLetters.get(message.name) ?? {}
      this.deadLetters.set(message.name, { min, max: Number.POSITIVE_INFINITY })
    }
  }

  /** Records that the leader is killed now, perhaps between the commit of a lease and its response. */
  leaderStops(nowMs: number): void {
    if (this.startedMs === null) return
    for (const [{ fromMs }, each] of this.expected)
      if (fromMs <= nowMs) each.unseenAttempt = each.attempt
  }

  /** Returns whether it must still receive the message from its topic, and not as a retry. */
  awaitsOriginal(message: Message): boolean {
    const { delivery, attempt, isResent, mayRepeat, mayBeReturned } = this.expected.get(message)!
    return delivery === 'required' && attempt === 1 && !isResent && !mayRepeat && !mayBeReturned
  }

  /** Returns the messages that it must still receive. */
  required(): Message[] {
    return [...this.expected].flatMap(([message, { delivery }]) =>
      delivery === 'required' ? [message] : []
    )
  }

  /** Records a delivery, and returns whether its handler fails. Throws if it violates the model. */
  receive(name: string, attempt: number, nowMs: number, isDisturbed: boolean): boolean {
    const message = this.topic.messages.get(name)
    const violation = (text: string): Error =>
      new Error(`${this.name} received ${name}, attempt ${attempt}, ${text}`)
    if (message === undefined) throw violation('which is not a message of its topic')
    const expectation = this.expected.get(message)!
    const { delivery, mayRepeat, isResent } = expectation
    if (delivery === 'forbidden' && !mayRepeat) throw violation(`which was ${expectation.reason}`)
    if (nowMs < message.fromMs) throw violation(`${message.fromMs - nowMs} ms early`)
    if (message.state === 'open') throw violation('before its transaction was committed')
    const followsUnseen =
      expectation.unseenAttempt === expectation.attempt && attempt === expectation.attempt + 1
    if (attempt !== expectation.attempt && !mayRepeat && !followsUnseen)
      throw violation(`instead of attempt ${expectation.attempt}`)
    const overtaken = delivery === 'forbidden' || isResent ? undefined : this.#overtaken(message)
    if (overtaken !== undefined) throw violation(`before ${overtaken.name}`)

    message.deliveries += 1
    expectation.lastDeliveryMs = nowMs
    if (delivery !== 'forbidden') expectation.attempt = attempt + 1
    if (isDisturbed) overlapRestart(expectation)
    const fails = !isResent && attempt <= message.failures
    if (fails && attempt > RETRIES) {
      const count = this.deadLetters.get(name) ?? { min: 0, max: 0 }
      // A new leader does not repeat a dead letter that is still unresolved.
      if (delivery !== 'forbidden') count.min = this.hasSeenRestart ? 1 : count.min + 1
      if (expectation.mayDieTwice) count.max = Number.POSITIVE_INFINITY
      else if (delivery !== 'forbidden') count.max += 1
      this.deadLetters.set(name, count)
    }
    if (delivery === 'forbidden') return fails
    expectation.delivery = fails && attempt <= RETRIES ? 'required' : 'forbidden'
    if (expectation.isRevoked === true) this.excuse(message)
    expectation.reason = fails ? 'dead-lettered' : 'acknowledged'
    return fails
  }

  /** Returns a message that must be delivered before this one, and was not. */
  #overtaken(message: Message): Message | undefined {
    const { kind } = this.topic
    return this.required().find(other => {
      const { isResent, attempt, mayRepeat, mayBeReturned } = this.expected.get(other)!
      if (other === message || isResent || other.mayBeTwice) return false
      // Each broker group orders only its own messages.
      const isKnown = other.brokerName !== null && message.brokerName !== null
      if (isKnown ? other.brokerName !== message.brokerName : this.topic.haveKeysMoved) return false
      if (kind === 'priority') {
        const own = this.expected.get(message)!
        // Retries ignore priorities, and a running consumer may have fetched the lower one before.
        const areFirst = attempt === 1 && own.attempt === 1 && !mayRepeat && !own.mayRepeat
        const isOvertaken = areFirst && !own.mayBeReturned && !mayBeReturned
        return isOvertaken && other.priority > message.priority && other.byMs < this.startedMs!
      }
      if (!this.isOrderly || !precedes(other, message)) return false
      if (!this.ordersByQueue) return other.key === message.key
      return other.queueId !== null && other.queueId === message.queueId
    })
  }
}

export interface RecurringJob {
  readonly name: string
  readonly key: string
  nextMs: number
}

/** A message that was stored with a deduplication key, and when it was sent. */
export interface KeyHolder {
  readonly message: Message
  readonly fromMs: number
  readonly byMs: number
  /** The window of its send, for which its key is owed. */
  readonly withinMs: number
  /** `Environment.wraps` at that time. After the window, a wrap deletes the key. */
  readonly wraps: number
}

export class Topic {
  readonly name: string
  readonly kind: Kind
  readonly groups: readonly Group[]
  readonly messages = new Map<string, Message>()
  /** By their keys. */
  readonly jobs = new Map<string, RecurringJob>()
  /** The newest holder of each deduplication key. */
  readonly deduplicated = new Map<string, KeyHolder>()
  /** The same within each broker group, by the key and then the group's name. */
  readonly holdersByGroup = new Map<string, Map<string, KeyHolder>>()
  queues = 0
  /** Whether messages of one key may be in different broker groups. */
  haveKeysMoved: boolean = false

  constructor(kind: Kind) {
    this.name = kind
    this.kind = kind
    this.groups = [
      new Group(`${kind}-0`, this, kind === 'lite'),
      new Group(`${kind}-1`, this, kind !== 'priority')
    ]
  }

  /** Adds a message that all groups must receive. */
  add(fields: Pick<Message, 'name' | 'key' | 'fromMs'> & Partial<Message>): Message {
    const message: Message = {
      priority: 0,
      failures: 0,
      timerMs: null,
      byMs: Number.POSITIVE_INFINITY,
      dueByMs: 0,
      id: null,
      queueId: null,
      brokerName: null,
      state: 'stored',
      mayBeGone: false,
      mayBeCancelled: false,
      mayBeTwice: false,
      deliveries: 0,
      ...fields
    }
    // It may replace a value that retention has left as the last of its key.
    if (this.kind === 'compacted')
      for (const old of this.messages.values())
        if (old.key === message.key && old.mayBeGone)
          for (const group of this.groups) group.excuse(old)
    this.messages.set(message.name, message)
    for (const group of this.groups) group.expect(message, 'required', false)
    return message
  }

  /** Records that no group may receive the message from now on. */
  remove(message: Message, reason: string): void {
    message.state = 'void'
    for (const group of this.groups) group.forbid(message, reason)
  }

  /** Adds the ticks of its recurring jobs up to this time. */
  tick(nowMs: number): void {
    for (const job of this.jobs.values())
      for (; job.nextMs <= nowMs; job.nextMs += TICK_PERIOD_MS)
        this.add({ name: `${job.name}@${job.nextMs}`, key: job.key, fromMs: job.nextMs })
  }

  /** Returns the messages that have entered their queues by now, or may have. */
  queued(nowMs: number): Message[] {
    return [...this.messages.values()].filter(
      ({ state, fromMs }) => state === 'stored' && fromMs <= nowMs
    )
  }
}

/** Returns whether `a` certainly enters its queue before `b`. */
export function precedes(a: Message, b: Message): boolean {
  if (a.byMs < b.fromMs) return true
  if (a.timerMs === null || b.timerMs === null) return false
  // Names count the sends.
  return (a.timerMs - b.timerMs || Number(a.name.slice(1)) - Number(b.name.slice(1))) < 0
}
