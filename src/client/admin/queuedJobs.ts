/** The lists of a group's waiting and running messages. */
import { parseOffsetMessageId, type QueuedEntry } from '../../protocol/index.ts'
import { badArgument } from '../errors.ts'
import { parseProgress } from '../read/reports.ts'
import { type PendingMessage, pendingMessageOf } from './jobStates.ts'

/** A message that waits for a handler of a group, or is in one. */
export interface QueuedMessage extends Omit<PendingMessage, 'dueAtMs'> {
  /** When this copy was stored, ms since 1970. A retry is a new copy. */
  readonly storedAtMs: number
  /** Client id of the member that runs it; null if it waits, or the brokers do not know. */
  readonly worker: string | null
  /** The value that its handler passed to `progress` last; null if there is none. */
  readonly progress: unknown
}

/** Selects a part of a list of waiting or running messages. */
export interface QueuedOptions {
  /** Maximum number of messages, 1 to 1000. Default 100. */
  readonly limit?: number
  /** Continues after this entry of an earlier list. */
  readonly after?: Pick<QueuedMessage, 'brokerName' | 'offsetMessageId'> | undefined
}

/** Returns the log position of a list's entry. Throws BAD_ARGUMENT for anything else. */
export function positionOfEntry(after: NonNullable<QueuedOptions['after']>): number {
  const { brokerName, offsetMessageId: id } = { ...after }
  const parsed = typeof id === 'string' ? parseOffsetMessageId(id) : null
  if (parsed !== null && typeof brokerName === 'string') return parsed.physicalOffset
  throw badArgument('after must be an entry of the previous list')
}

export function queuedMessageOf(
  { clientId, progress, ...entry }: QueuedEntry,
  topic: string,
  brokerName: string
): QueuedMessage {
  const { dueAtMs, ...message } = pendingMessageOf(entry, topic, brokerName)
  return {
    ...message,
    storedAtMs: dueAtMs,
    worker: clientId || null,
    progress: parseProgress(progress)
  }
}
