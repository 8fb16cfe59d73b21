/**
 * Checks that a healthy cluster serves: each valid send succeeds, each consumer advances, and no
 * condition is raised without its cause. The model and the cluster simulation share it.
 *
 * A run declares what it does to the cluster with `begin`. Nothing else excuses a failure: least of
 * all a broker's error or condition, because a wrong guard would then excuse itself.
 */
import type { Scheduler } from '../scheduler.ts'
import type { LogRecorder } from '../simLogger.ts'
import { AFTERMATH_MS, CAUSES_OF, type Cause, PAST_CAUSES_OF } from './causes.ts'

/** A consumer gets a message, or a later one of its queue, within this time, ms. */
export const ADVANCE_MS = 20_000
/** A condition clears within this time after the effects of its cause, ms. */
const CLEAR_MS = 15_000

interface Period {
  readonly fromMs: number
  readonly cause: Cause
  /** A broker group, an address or a consumer group; empty for the whole cluster. */
  readonly subject: string
  /** Includes the aftermath. */
  untilMs: number
}

export interface Sent {
  /** Unique in the run. */
  readonly id: number
  readonly topic: string
  readonly tag: string
  readonly brokerName: string
  readonly queueId: number
}

export interface FailedSend {
  readonly callMs: number
  /** The broker groups that could have stored it. */
  readonly brokerNames: readonly string[]
  /** The addresses that it tried, if it could not connect to any of them. */
  readonly unreachable?: readonly string[]
  /** The address that has responded with an error. */
  readonly rejectedAt?: string
  /** `topic group`, if its topic fills the disks, and the error names the group's backlog there. */
  readonly debt?: string
  readonly reason: string
}

/** The messages that one running consumer has yet to pass. */
export class Progress {
  readonly group: string
  /** Returns whether the consumer subscribes to a message. */
  readonly selects: (message: Sent) => boolean
  /** The ids of the messages that it has received. */
  readonly received = new Set<number>()
  pending: (Sent & { readonly acknowledgedMs: number })[] = []

  constructor(group: string, selects: (message: Sent) => boolean) {
    this.group = group
    this.selects = selects
  }

  /** Drops the pending messages up to the newest one that it has received from each queue. */
  advance(): void {
    const received = this.pending.filter(({ id }) => this.received.has(id))
    const newest = new Map(received.map(message => [queueOf(message), message.acknowledgedMs]))
    this.pending = this.pending.filter(
      message => message.acknowledgedMs > (newest.get(queueOf(message)) ?? -1)
    )
  }
}

export class Availability {
  /** How often each cause, excuse and condition occurred. */
  readonly counts = new Map<string, number>()
  readonly #scheduler: Pick<Scheduler, 'nowMs'>
  readonly #fail: (text: string) => void
  readonly #periods: Period[] = []
  readonly #consumers = new Set<Progress>()
  /** All groups that have had such a consumer. */
  readonly #groups = new Set<string>()

  constructor(scheduler: Pick<Scheduler, 'nowMs'>, fail: (text: string) => void) {
    this.#scheduler = scheduler
    this.#fail = fail
  }

  count(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1)
  }

  /** Declares a cause. Returns the function that ends it. */
  begin(cause: Cause, subject = ''): () => void {
    const fromMs = this.#scheduler.nowMs
    const period = { cause, subject, fromMs, untilMs: Number.POSITIVE_INFINITY }
    this.#periods.push(period)
    return () => {
      period.untilMs = Math.min(period.untilMs, this.#scheduler.nowMs + AFTERMATH_MS[cause])
    }
  }

  /** Declares a cause that has no duration. */
  happened(cause: Cause, subject = ''): void {
    this.begin(cause, subject)()
  }

  /** Judges the conditions that brokers log. That adds no event, so it changes no run. */
  watchLog(log: LogRecorder): void {
    log.listeners.push((name, line, { condition, details = '' }) => {
      if (typeof condition === 'string' && line.startsWith('LMQ'))
        this.raised(name, condition, String(details))
    })
  }

  /** Judges a condition that is active at a broker. */
  raised(broker: string, condition: string, details: string): void {
    const { nowMs } = this.#scheduler
    const isPast = condition in PAST_CAUSES_OF
    const causes = PAST_CAUSES_OF[condition] ?? CAUSES_OF[condition] ?? []
    const found = this.#periods.filter(
      each => causes.includes(each.cause) && (isPast || nowMs <= this.#lastMs(each) + CLEAR_MS)
    )
    const blameless = details
      .split(/[^\w-]+/)
      .filter(word => this.#groups.has(word))
      .find(group => !found.some(({ subject }) => subject === '' || subject === group))
    this.counts.set(`condition ${condition}`, 1)
    if (found.length === 0) this.#fail(`${broker} raises ${condition} without a cause: ${details}`)
    else if (blameless !== undefined)
      this.#fail(`${broker} raises ${condition} for ${blameless} without a cause: ${details}`)
  }

  acknowledged(message: Sent): void {
    const acknowledgedMs = this.#scheduler.nowMs
    for (const { selects, pending } of this.#consumers)
      if (selects(message)) pending.push({ ...message, acknowledgedMs })
  }

  /** Judges a valid send that has failed. */
  failed(send: FailedSend): void {
    const { callMs, brokerNames, unreachable = [], rejectedAt = '', debt = '', reason } = send
    const had = (cause: Cause) => (subject: string) => this.#endOf(cause, subject) >= callMs
    if (brokerNames.every(had('outage'))) this.count('send failed in an outage')
    else if (brokerNames.some(had('failover'))) this.count('send failed in a failover')
    else if (unreachable.length > 0 && unreachable.every(had('memberDown')))
      this.count('send failed at a dead address')
    else if (had('deposed')(rejectedAt)) this.count('send failed at a deposed leader')
    else if (rejectedAt !== '' && had('memberWiped')(rejectedAt))
      this.count('send failed at a wiped member')
    else if (had('debt')(debt)) this.count("send failed for its topic's backlog")
    else this.#fail(`a valid send fails, although a majority is healthy: ${reason}`)
  }

  /** Expects a consumer to pass the messages that are acknowledged from now on, until `release`. */
  expect(consumer: Progress): void {
    this.#consumers.add(consumer)
    this.#groups.add(consumer.group)
  }

  release(consumer: Progress): void {
    this.#consumers.delete(consumer)
  }

  /** Expects no more of the messages that a group has acknowledged so far. */
  forget(brokerName: string): void {
    for (const consumer of this.#consumers)
      consumer.pending = consumer.pending.filter(message => message.brokerName !== brokerName)
  }

  /** Judges the progress of all consumers. */
  checkConsumers(): void {
    const { nowMs } = this.#scheduler
    for (const consumer of this.#consumers) {
      const { group } = consumer
      consumer.advance()
      const late = consumer.pending.find(({ acknowledgedMs, brokerName }) => {
        const killedMs = this.#endOf('consumerKilled', group)
        return nowMs > Math.max(acknowledgedMs, this.recoveredMs(brokerName), killedMs) + ADVANCE_MS
      })
      if (late === undefined) continue
      const since = Math.round(late.acknowledgedMs)
      this.#fail(
        `${group} does not advance in ${queueOf(late)}: ${late.id} waits since ${since} ms`
      )
    }
  }

  /** Returns whether a broker group has lacked its majority since then, without the aftermath. */
  hadOutage(sinceMs: number): boolean {
    return this.#periods.some(
      ({ cause, untilMs }) => cause === 'outage' && untilMs - AFTERMATH_MS.outage >= sinceMs
    )
  }

  /** Returns the time from which a broker group must serve again. */
  recoveredMs(brokerName: string): number {
    return Math.max(this.#endOf('outage', brokerName), this.#endOf('failover', brokerName))
  }

  /** Returns when a period ends. An outage keeps a consumer from reading its backlog. */
  #lastMs({ cause, untilMs }: Period): number {
    if (cause !== 'backlog') return untilMs
    const outages = this.#periods.filter(each => each.cause === 'outage' && each.fromMs <= untilMs)
    return Math.max(untilMs, ...outages.map(each => each.untilMs))
  }

  /** Returns when the effects of a cause end; -Infinity if it has never occurred. */
  #endOf(cause: Cause, subject: string): number {
    const periods = this.#periods.filter(each => each.cause === cause && each.subject === subject)
    return Math.max(...periods.map(({ untilMs }) => untilMs))
  }
}

function queueOf({ topic, brokerName, queueId }: Sent): string {
  return `${topic}/${brokerName}/${queueId}`
}
