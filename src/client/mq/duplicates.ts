import { BoundedMap } from '../../platform/index.ts'
import {
  type CodeOf,
  compareText,
  decodeProperties,
  type FieldTexts,
  MessageProperty,
  propertiesText,
  RequestCode,
  ResponseCode,
  requestFromTexts
} from '../../protocol/index.ts'
import { LEADER_WITHIN_MS, withFailoverRetries } from '../cluster/failoverRetries.ts'
import type { ClientInstance } from '../cluster/instance.ts'
import type { MessageQueue } from '../cluster/queue.ts'
import { publishGroups, subscribeQueues } from '../cluster/route.ts'
import { isThrottled, pauseForQuota } from '../cluster/throttling.ts'
import { ClientError } from '../errors.ts'
import { type DuplicateLookup, readSendResponse, type SendResult } from '../send/sendRequest.ts'

/** How long a send waits for another broker group, ms. It covers an election. */
const LOOKUP_WITHIN_MS = 3_000
/** Least delay of a debounced value whose key has moved, ms. The older ones end meanwhile. */
const MOVED_DELAY_MS = 1_000

/** Maximum number of topics whose broker groups are tracked. */
const TOPICS_MAX = 10_000

/** Tracks for how long each topic has had the same writable broker groups. */
export class GroupChanges {
  readonly #instance: ClientInstance
  readonly #seen = new BoundedMap<string, { groups: string; sinceMs: number }>(TOPICS_MAX)

  constructor(instance: ClientInstance) {
    this.#instance = instance
  }

  /** Returns whether a key may have selected another broker group within the last `withinMs`. */
  mayHaveMoved(topic: string, withinMs: number): boolean {
    const { routes, platform, namespace } = this.#instance
    const route = routes.known(namespace.full(topic))
    if (route === null) return true
    if (route.brokers.length < 2) {
      this.#seen.delete(topic)
      return false
    }
    const groups = publishGroups(route).sort(compareText).join()
    const nowMs = platform.clock.monotonicMs()
    const seen = this.#seen.get(topic)
    if (seen?.groups === groups) return nowMs - seen.sinceMs < withinMs
    this.#seen.set(topic, { groups, sinceMs: nowMs })
    return true
  }
}

type Code = CodeOf<'SEND_JOB' | 'SEND_UNIQUE'>
type Fields = FieldTexts<'SEND_JOB' | 'SEND_UNIQUE'>

/**
 * Resolves to the results of earlier sends with this deduplication key at the broker groups other
 * than that of `target`. A key maps to another group when the topic's queues or groups change. A
 * group that does not respond is skipped, so that it cannot block the others.
 */
export async function sentElsewhere(
  instance: ClientInstance,
  target: MessageQueue,
  uniqueKeys: string,
  code: Code,
  fields: Fields
): Promise<SendResult[]> {
  const route = await instance.routes.get(target.topic)
  const others = new Map<string, MessageQueue>()
  for (const queue of route === null ? [] : subscribeQueues(route))
    if (queue.brokerName !== target.brokerName) others.set(queue.brokerName, queue)
  const found = await Promise.all(
    Array.from(others.values(), queue => lookUp(instance, queue, uniqueKeys, code, fields))
  )
  return found.filter(result => result !== null)
}

/**
 * The values that a debounced send replaces in other broker groups. No entry spans two groups, so
 * there are three steps:
 *
 *   find them ──▶ store the new value ──▶ end those that were found
 *
 * A send that fails therefore cancels nothing, and two concurrent ones cannot end each other.
 */
export class OlderValues {
  readonly #instance: ClientInstance
  /** The fields of the send's next attempts. */
  readonly #sent: Fields
  readonly #fields: Fields
  readonly #debounceMs: number
  #found: readonly SendResult[] | null = null

  constructor(instance: ClientInstance, fields: Fields, debounceMs: number) {
    this.#instance = instance
    this.#sent = fields
    this.#fields = { ...fields }
    this.#debounceMs = debounceMs
  }

  /** Only the first attempt looks: a later one could find a value that has replaced this one. */
  readonly find: DuplicateLookup = async (target, { uniqueKeys, propertiesText: text }) => {
    const code = RequestCode.SEND_UNIQUE
    this.#found ??= await sentElsewhere(this.#instance, target, uniqueKeys, code, this.#fields)
    if (this.#found.length === 0 || this.#debounceMs >= MOVED_DELAY_MS) return null
    const properties = new Map(decodeProperties(Buffer.from(text)))
    properties.set(MessageProperty.TIMER_DELAY_MS, String(MOVED_DELAY_MS))
    this.#sent.i = propertiesText(properties)
    return null
  }

  /** Resolves to `result` when the older values have ended, as far as their groups respond. */
  async end(result: SendResult): Promise<SendResult> {
    const end = ({ queue, messageId: ends }: SendResult) =>
      lookUp(this.#instance, queue, ends, RequestCode.SEND_UNIQUE, { ...this.#fields, ends })
    await Promise.all((this.#found ?? []).map(end))
    return result
  }
}

/** Sends a request with `lookUpOnly`. Resolves to null if it finds nothing, or fails. */
async function lookUp(
  instance: ClientInstance,
  queue: MessageQueue,
  uniqueKeys: string,
  code: Code,
  fields: Fields
): Promise<SendResult | null> {
  const { topic, brokerName } = queue
  const request = async (): Promise<SendResult | null> => {
    const address = await instance.leaderOf(queue)
    // Without properties, a broker that does not know `lookUpOnly` rejects it and stores nothing.
    const texts = { ...fields, b: topic, n: brokerName, lookUpOnly: 'true' }
    const command = requestFromTexts(code, texts, null)
    const response = await instance.caller.invoke(address, command, LOOKUP_WITHIN_MS)
    if (response.code === ResponseCode.QUERY_NOT_FOUND) return null
    return readSendResponse(address, response, { uniqueKeys }, queue)
  }
  const { platform } = instance
  const deadlineMs = platform.clock.monotonicMs() + LEADER_WITHIN_MS
  for (let attempt = 0; ; attempt++)
    try {
      return await withFailoverRetries(instance, topic, LOOKUP_WITHIN_MS, request)
    } catch (error) {
      if (!(error instanceof ClientError)) throw error
      if (!isThrottled(error) || !(await pauseForQuota(platform, attempt, deadlineMs))) return null
    }
}
