import { KeyedMutex, pause } from '../../../platform/index.ts'
import {
  decodeProperties,
  getPhysicalOffset,
  JobRequestCode,
  MessageProperty,
  offsetMessageId,
  optionalInt,
  optionalText,
  type RemotingCommand,
  ResponseCode,
  requiredLong,
  requiredText,
  response
} from '../../../protocol/index.ts'
import type { Store } from '../../../store/index.ts'
import type { Caller, Handler } from '../../core/handler.ts'
import type { AppendResult } from '../../core/leaderTerm.ts'
import type { ProduceContext } from '../context.ts'
import { recallHandle } from '../intake/recallHandle.ts'
import { type Append, type SendPath, type StoredSend, sendWith, storedSend } from '../send/index.ts'
import { illegal, keyRejection, topicRejection } from './checks.ts'
import { holdLog } from './holdLog.ts'
import { findMarker, markerName, markerRecord, unreadableError, wasCancelled } from './markers.ts'

const MS_PER_HOUR = 3_600_000
/** How long a client may retry its own send, however short its `withinMs` is, in ms. */
const REPEATED_WITHIN_MS = 120_000
/** Interval for polling an entry whose outcome is unknown, in ms. */
const OUTCOME_POLL_MS = 100

/** Creates the handler of SEND_JOB. With `lookUpOnly`, it only looks for a duplicate. */
export function sendJob(path: SendPath): Handler<ProduceContext> {
  /** A send must see what earlier sends with the same key have stored. */
  const mutex = new KeyedMutex()
  return {
    code: JobRequestCode.SEND_JOB,
    needsLeader: true,
    handle(original, caller, broker) {
      const fields = original.extFields
      const topic = requiredText(fields, 'b')
      const priority = optionalInt(fields, 'priority')
      const key = optionalText(fields, 'deduplicationKey')
      const withinMs = key === null ? 0 : requiredLong(fields, 'withinMs')
      const feature = key === null ? null : 'deduplication'
      const rejection =
        topicRejection(topic, broker.topics.find(topic), feature, priority) ??
        (key === null ? null : (keyRejection('deduplicationKey', key) ?? tooLong(withinMs, broker)))
      if (rejection !== null) return path.responses.rejection(rejection, original.version)
      // A delayed message loses its priority, but keeps the queue.
      const queue = priority === null ? {} : { e: String(priority) }
      const request = { ...original, extFields: { ...fields, ...queue, m: 'false' } }
      if (key === null) return sendWith(path, request, caller, broker, null)
      const name = markerName('sent', topic, key)
      if (optionalText(fields, 'lookUpOnly') === 'true')
        return mutex.run(name, async () => {
          const first = await duplicateOf(broker.store, { name, withinMs }, null)
          return first === null
            ? response(ResponseCode.QUERY_NOT_FOUND)
            : responseOf(first, path, broker)
        })
      return mutex.run(name, () => sendOnce(path, request, caller, broker, { name, withinMs }))
    }
  }
}

function tooLong(withinMs: number, { config }: ProduceContext): ReturnType<typeof keyRejection> {
  const { deduplicationReservedTime, fileReservedTime } = config.values
  const maxMs = Math.max(deduplicationReservedTime, fileReservedTime) * MS_PER_HOUR
  if (withinMs >= 1 && withinMs <= maxMs) return null
  return illegal(`withinMs must be 1 to ${maxMs}: see the brokers' deduplicationReservedTime`)
}

/** Resolves to the last message with a deduplication key's marker, or null. */
async function firstOf(store: Store, name: string, sinceMs = 0): Promise<StoredSend | null> {
  const found = await findMarker(store, name, sinceMs)
  return found === null ? null : await sentAfter(store, found)
}

/** Resolves to the message that a deduplication key's marker belongs to. */
export async function sentAfter(store: Store, marker: Buffer): Promise<StoredSend | null> {
  const message = await store.lookups.messageAt(getPhysicalOffset(marker, 0) + marker.length)
  if (message === null) throw unreadableError()
  return storedSend(message, 0)
}

function searchStartMs(store: Store, withinMs: number): number {
  return Math.max(0, store.dates.storeMs() - Math.max(withinMs, REPEATED_WITHIN_MS))
}

/** Resolves to the earlier send that makes the one with the id `ownId` a duplicate, or null. */
async function duplicateOf(
  store: Store,
  { name, withinMs }: { name: string; withinMs: number },
  ownId: string | null
): Promise<StoredSend | null> {
  const nowMs = store.dates.storeMs()
  const first = await firstOf(store, name, searchStartMs(store, withinMs))
  // Markers remain when their topic is deleted.
  if (first === null || store.tables.topicEpochs.isDeleted(first.topic, first.physicalOffset))
    return null
  if (first.key === ownId) return first
  const isRecent = first.storeTimestamp > nowMs - withinMs
  return isRecent && !(await wasCancelled(store, { ...first, messageId: first.key })) ? first : null
}

/**
 * Stores the message after its marker, unless the marker exists. Resolves when the outcome is
 * known.
 */
async function sendOnce(
  path: SendPath,
  request: RemotingCommand,
  caller: Caller,
  broker: ProduceContext,
  { name, withinMs }: { name: string; withinMs: number }
): Promise<RemotingCommand | null> {
  const { store, term, storeHost, platform } = broker
  term.throwIfEnded()
  const properties = decodeProperties(Buffer.from(optionalText(request.extFields, 'i') ?? ''))
  const ownId = properties.get(MessageProperty.UNIQ_KEY)
  if (ownId === undefined)
    return path.responses.rejection(illegal('the message has no UNIQ_KEY'), request.version)
  const first = await duplicateOf(store, { name, withinMs }, ownId)
  if (first !== null) return responseOf(first, path, broker)
  const sinceMs = searchStartMs(store, withinMs)
  await holdLog(store, store.lookups.endPosition, Math.max(withinMs, REPEATED_WITHIN_MS))
  const accepted: [Parameters<Append>[1], Promise<AppendResult>][] = []
  const immediate = await sendWith(path, request, caller, broker, (message, waiter) => {
    // Only in the term of the search: another leader may have stored the key since.
    const result = term.tryAppend([markerRecord(name, storeHost), message], { commands: [] })
    if (typeof result === 'string') return result
    accepted.push([waiter, result])
    return null
  })
  if (accepted[0] === undefined) return immediate
  const [waiter, result] = accepted[0]
  const outcome = await result
  if (outcome.stored) {
    const both = outcome.positions
    waiter.queueOffset = both.queueOffsets[1]!
    waiter.physicalOffset = both.physicalOffsets[1]!
    waiter.storeTimestamp = both.storeTimestamp
    waiter.stored()
    return null
  }
  waiter.failed(outcome.reason)
  // The entry will be committed if this node stays leader, so the next send must wait for it.
  const isStored = async (): Promise<boolean> =>
    (await firstOf(store, name, sinceMs).catch(() => null))?.key === ownId
  while (outcome.reason === 'timeout' && term.isActive && !(await isStored()))
    await pause(platform.clock, OUTCOME_POLL_MS)
  return null
}

function responseOf(first: StoredSend, path: SendPath, broker: ProduceContext): RemotingCommand {
  const { topic, key, dueMs } = first
  const { brokerName } = broker.config.settings
  return path.responses.withFields(ResponseCode.SUCCESS, null, {
    firstId: key,
    msgId: offsetMessageId(broker.storeHost, first.physicalOffset),
    queueId: String(first.queueId),
    queueOffset: String(first.queueOffset),
    ...(dueMs === null
      ? {}
      : { recallHandle: recallHandle({ topic, brokerName, dueMs, uniqueKey: key }) })
  })
}
