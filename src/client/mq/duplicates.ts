import { BoundedMap } from '../../platform/index.ts'
import {
  type CodeOf,
  compareText,
  type FieldTexts,
  ResponseCode,
  requestFromTexts
} from '../../protocol/index.ts'
import { withFailoverRetries } from '../cluster/failoverRetries.ts'
import type { ClientInstance } from '../cluster/instance.ts'
import type { MessageQueue } from '../cluster/queue.ts'
import { publishGroups, subscribeQueues } from '../cluster/route.ts'
import { ClientError } from '../errors.ts'
import { readSendResponse, type SendResult } from '../send/sendRequest.ts'

/** How long a send waits for another broker group, ms. It covers an election. */
const LOOKUP_WITHIN_MS = 3_000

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

/**
 * Resolves to the result of an earlier send with this deduplication key at a broker group other
 * than that of `target`, or to null. A key maps to another group when the topic's queues or groups
 * change. A group that does not respond is skipped, so that it cannot block the others. For a
 * debounced send, the other groups end their message with the key instead.
 */
export async function duplicateElsewhere(
  instance: ClientInstance,
  target: MessageQueue,
  uniqueKeys: string,
  code: CodeOf<'SEND_JOB' | 'SEND_UNIQUE'>,
  fields: FieldTexts<'SEND_JOB' | 'SEND_UNIQUE'>
): Promise<SendResult | null> {
  const { topic } = target
  const route = await instance.routes.get(topic)
  const others = new Map<string, MessageQueue>()
  for (const queue of route === null ? [] : subscribeQueues(route))
    if (queue.brokerName !== target.brokerName) others.set(queue.brokerName, queue)
  const lookUp = async (queue: MessageQueue): Promise<SendResult | null> => {
    const address = await instance.leaderOf(queue)
    // Without properties, a broker that does not know `lookUpOnly` rejects it and stores nothing.
    const texts = { ...fields, b: topic, n: queue.brokerName, lookUpOnly: 'true' }
    const command = requestFromTexts(code, texts, null)
    const response = await instance.caller.invoke(address, command, LOOKUP_WITHIN_MS)
    if (response.code === ResponseCode.QUERY_NOT_FOUND) return null
    return readSendResponse(address, response, { uniqueKeys }, queue)
  }
  const found = await Promise.all(
    Array.from(others.values(), queue =>
      withFailoverRetries(instance, topic, LOOKUP_WITHIN_MS, () => lookUp(queue)).catch(error => {
        if (error instanceof ClientError) return null
        throw error
      })
    )
  )
  return found.find(result => result !== null) ?? null
}
