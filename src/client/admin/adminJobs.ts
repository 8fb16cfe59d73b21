import {
  CancelList,
  compareText,
  JobRequestCode,
  type RemotingCommand,
  RepeatingJobList,
  ResponseCode,
  SystemTopic,
  WaitingList
} from '../../protocol/index.ts'
import { readBody } from '../cluster/bodies.ts'
import type { Fields } from '../cluster/caller.ts'
import type { ClientInstance } from '../cluster/instance.ts'
import { LEADER_WITHIN_MS, patiently } from '../cluster/patiently.ts'
import { anyAddress, type BrokerData, withoutReplaced } from '../cluster/route.ts'
import { badArgument, ClientError, isRefusal } from '../errors.ts'
import { checkTopic } from '../options.ts'
import { NameServerAdmin } from './adminNameServer.ts'

const SELECTORS = ['messageId', 'key', 'deduplicationKey']

/** A message that brokers send again and again, by a schedule. */
export interface RepeatingJob {
  readonly topic: string
  /** Names the job within its topic. */
  readonly key: string
  /** The schedule, such as `0 7 * * 1-5`. */
  readonly cron: string
  /** Zone of the schedule, such as `Europe/Berlin`. */
  readonly timeZone: string
  /** Time of the next tick, ms since 1970. */
  readonly nextAtMs: number
  /** Value of each tick, as JSON. */
  readonly body: string
  /** Broker group that sends the ticks. */
  readonly brokerName: string
}

/** Names messages of a topic: by their id, one of their `keys`, or their deduplication key. */
export type MessageSelector =
  | { readonly messageId: string }
  | { readonly key: string }
  | { readonly deduplicationKey: string }

/** A message that waits for its time or its retry, or did so until it was cancelled. */
export interface WaitingMessage {
  readonly messageId: string
  /** Group whose retry it is; null before its first delivery. */
  readonly group: string | null
  /** ms since 1970. */
  readonly dueAtMs: number
  /** Number of the retry; 0 before its first delivery. */
  readonly reconsumeTimes: number
  /** The broker's id of the waiting copy. */
  readonly offsetMessageId: string
  /** Whether it was cancelled or skipped. */
  readonly isCancelled: boolean
}

/** The result of `cancel` for one message. */
export interface Cancellation {
  readonly messageId: string
  /** Group whose retry it is; null for the first delivery, to all groups. */
  readonly group: string | null
  /**
   * `cancelled`: no consumer gets it. `tooLate`: it was or will be delivered. `uncertain`: brokers
   * give it out no more, but a consumer may have fetched it before.
   */
  readonly outcome: 'cancelled' | 'uncertain' | 'tooLate'
}

/** The result of `cancel`. */
export interface CancelResult {
  /** Whether messages were found, and all of them are cancelled. */
  readonly inTime: boolean
  /** Empty if there is no such message. */
  readonly messages: readonly Cancellation[]
}

/** Sends a request to one broker group, and resolves to its answer and address. */
type Ask = (code: number, fields: Fields) => Promise<{ answer: RemotingCommand; address: string }>

/**
 * Repeating jobs, and messages that wait. Each call asks all broker groups of the topic, and waits
 * up to 10 s for their leaders. RocketMQ's brokers reject it with response code 3.
 */
export class JobAdmin {
  readonly #instance: ClientInstance

  constructor(instance: ClientInstance) {
    this.#instance = instance
  }

  /**
   * Returns the repeating jobs of a topic, by key. Without a topic, those of all topics, for which
   * an account needs `List`; with a key, only that one.
   */
  async repeating(topic?: string, key?: string): Promise<RepeatingJob[]> {
    const { namespace } = this.#instance
    const lists = await this.#atAll(topic ?? null, async (ask, brokerName) => {
      const jobs: RepeatingJob[] = []
      for (let after: string | null = null; after !== ''; ) {
        const { answer, address } = await ask(JobRequestCode.LIST_REPEATING_JOBS, { key, after })
        const page: RepeatingJobList = readBody(RepeatingJobList, answer.body, address)
        for (const job of page.jobs)
          if (namespace.full(job.topic) === job.topic)
            jobs.push({ ...job, topic: namespace.plain(job.topic), brokerName })
        after = page.next
      }
      return jobs
    })
    return lists.flat().sort((a, b) => compareText(a.topic, b.topic) || compareText(a.key, b.key))
  }

  /**
   * Removes a repeating job, with `brokerName` only from that broker group. Resolves to false if
   * there was none. Ticks that were sent stay.
   */
  async removeRepeating(topic: string, key: string, brokerName?: string): Promise<boolean> {
    if (typeof key !== 'string') throw badArgument('pass the key of the repeating job')
    return this.#change(topic, JobRequestCode.REMOVE_REPEATING_JOB, { key }, brokerName)
  }

  /** Returns the delayed messages of a topic, and its retries in all groups, that are selected. */
  async waiting(topic: string, selector: MessageSelector): Promise<WaitingMessage[]> {
    const fields = fieldsOf(selector)
    const lists = await this.#atAll(topic, async ask => {
      const { answer, address } = await ask(JobRequestCode.LIST_WAITING_MESSAGES, fields)
      return readBody(WaitingList, answer.body, address).messages
    })
    return lists.flat().map(message => this.#withGroup(message))
  }

  /**
   * Takes messages back that wait for their time, for a retry, or in their queue. May be repeated,
   * and reports them as cancelled again.
   */
  async cancel(topic: string, selector: MessageSelector): Promise<CancelResult> {
    const fields = fieldsOf(selector)
    const lists = await this.#atAll(topic, async ask => {
      const { answer, address } = await ask(JobRequestCode.CANCEL_MESSAGES, fields)
      return readBody(CancelList, answer.body, address).messages
    })
    const messages = lists.flat().map(message => this.#withGroup(message))
    const inTime = messages.length > 0 && messages.every(({ outcome }) => outcome === 'cancelled')
    return { inTime, messages }
  }

  /** Delivers a group's waiting retry now. Resolves to false if none of the message waits. */
  retryNow(topic: string, group: string, messageId: string): Promise<boolean> {
    return this.#changeRetry(topic, group, messageId, 'RETRY')
  }

  /** Drops a group's waiting retry, without a dead letter. Resolves as `retryNow`. */
  skipRetry(topic: string, group: string, messageId: string): Promise<boolean> {
    return this.#changeRetry(topic, group, messageId, 'SKIP')
  }

  #changeRetry(topic: string, group: string, messageId: string, action: string): Promise<boolean> {
    const fields = { group: this.#instance.namespace.full(group), messageId, action }
    return this.#change(topic, JobRequestCode.CHANGE_RETRY, fields)
  }

  async #change(topic: string, code: number, fields: Fields, only?: string): Promise<boolean> {
    const changed = await this.#atAll(topic, async (ask, brokerName) => {
      if (brokerName !== (only ?? brokerName)) return false
      const { answer } = await ask(code, fields)
      return answer.extFields?.['changed'] === 'true'
    })
    return changed.includes(true)
  }

  #withGroup<T extends { group: string }>(each: T): Omit<T, 'group'> & { group: string | null } {
    return { ...each, group: each.group === '' ? null : this.#instance.namespace.plain(each.group) }
  }

  /** Runs `work` for each broker group of the topic, or for all if it is null. */
  async #atAll<T>(
    plain: string | null,
    work: (ask: Ask, brokerName: string) => Promise<T>
  ): Promise<T[]> {
    const instance = this.#instance
    if (plain !== null) checkTopic(plain)
    const topic = plain === null ? null : instance.namespace.full(plain)
    const repeated = <R>(run: () => Promise<R>): Promise<R> =>
      patiently(instance, topic ?? SystemTopic.AUTO_CREATE, LEADER_WITHIN_MS, run)
    const groups = await repeated(() => this.#groups(topic))
    const asking = (first: BrokerData): Ask => {
      const { brokerName } = first
      let known: BrokerData | undefined = first
      return (code, fields) =>
        repeated(async () => {
          // Followers forward the request while there is no leader.
          const address = anyAddress(
            known ?? (await this.#groups(topic)).find(each => each.brokerName === brokerName)
          )
          known = undefined
          if (address === null)
            throw new ClientError('NO_LEADER', `no broker of ${brokerName} is registered`)
          const all = { ...fields, topic, bname: brokerName }
          const answer = await instance.caller.ask(address, code, all).catch(explainUnsupported)
          return { answer, address }
        })
    }
    return Promise.all(groups.map(group => work(asking(group), group.brokerName)))
  }

  /** Takes all groups for a topic without a route: it may have been created a moment ago. */
  async #groups(topic: string | null): Promise<BrokerData[]> {
    const route = topic === null ? null : await this.#instance.routes.refresh(topic)
    if (route !== null) return withoutReplaced(route.brokers)
    const { brokers } = await new NameServerAdmin(this.#instance).clusters()
    if (brokers.size === 0) throw new ClientError('NO_LEADER', 'no broker is registered')
    return withoutReplaced([...brokers.values()])
  }
}

function fieldsOf(selector: MessageSelector): Fields {
  const given = Object.entries(typeof selector === 'object' ? (selector ?? {}) : {}).filter(
    ([name, value]) => SELECTORS.includes(name) && value !== undefined
  )
  const [first] = given
  if (given.length !== 1 || typeof first![1] !== 'string' || first![1] === '')
    throw badArgument('name the message by one of { messageId }, { key } and { deduplicationKey }')
  return Object.fromEntries(given)
}

/** Throws the error again, with the remedy if the broker does not know the request. */
export function explainUnsupported(error: unknown): never {
  if (!isRefusal(error, ResponseCode.REQUEST_CODE_NOT_SUPPORTED)) throw error
  throw new ClientError(
    'REFUSED',
    `${error.address} has no repeating jobs, deduplication, priorities or cancelling: they need LedgerMQ newer than 0.1.0`,
    { responseCode: ResponseCode.REQUEST_CODE_NOT_SUPPORTED, cause: error }
  )
}
