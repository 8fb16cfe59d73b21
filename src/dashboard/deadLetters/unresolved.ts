/** Reads the dead letters of a group that were neither resent nor discarded. */
import type { MessageQueue, ReceivedMessage } from '../../client/index.ts'
import { dlqTopic } from '../../protocol/index.ts'
import { TextError } from '../errors.ts'
import { hasKey } from '../messages/keySearch.ts'
import { filterOf, isIn, queuesOf, spanOf } from '../messages/search.ts'
import type { PageQuery } from '../page.ts'
import type { ClusterSource } from '../source.ts'

const PULL_MAX = 256
/** Maximum number of dead letters that one action on a filtered list covers. */
const FOUND_MAX = 100_000

/** Yields those of one queue in chunks, oldest first. Its broker group must have a leader. */
export async function* unresolvedIn(
  { admin }: ClusterSource,
  group: string,
  queue: MessageQueue
): AsyncGenerator<{ messages: readonly ReceivedMessage[]; isLast: boolean }> {
  for (let offset = (await admin.offsets.get(group, queue)) ?? 0; ; ) {
    const options = { maxMessages: PULL_MAX, skipCancelled: true }
    const { messages, nextOffset, maxOffset } = await admin.messages.pull(queue, offset, options)
    const isLast = nextOffset <= offset || nextOffset >= maxOffset
    yield { messages, isLast }
    if (isLast) return
    offset = nextOffset
  }
}

/**
 * Resolves to the broker's ids of those that the fields of a search select, oldest first. Rejects
 * with TextError if there are too many.
 */
export async function unresolvedIds(
  source: ClusterSource,
  group: string,
  query: PageQuery
): Promise<string[]> {
  const reader = source.schemas.reader(Number.POSITIVE_INFINITY)
  const matches = filterOf(query, reader)
  const key = query.of('key').trim()
  const isInSpan = isIn(spanOf(query))
  const isSelected = (message: ReceivedMessage): boolean =>
    isInSpan(message) && (key === '' || hasKey(message, key)) && (matches?.(message) ?? true)
  const ids: string[] = []
  for (const queue of (await queuesOf(source, dlqTopic(group))) ?? [])
    for await (const { messages } of unresolvedIn(source, group, queue)) {
      ids.push(...messages.filter(isSelected).map(message => message.offsetMessageId))
      if (ids.length > FOUND_MAX)
        throw new TextError('More than {0} were found. Narrow the search.', [FOUND_MAX])
      await reader.yieldIfDue()
    }
  return ids
}
