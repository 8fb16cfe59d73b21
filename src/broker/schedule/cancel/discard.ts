import {
  DISCARDED_MAX,
  decodeStoredMessage,
  dlqTopic,
  type RemotingCommand,
  type RequestOf,
  ResponseCode,
  response
} from '../../../protocol/index.ts'
import type { Store } from '../../../store/index.ts'
import type { CancelMarks } from './cancelMarks.ts'
import type { Copy } from './copies.ts'

const NO_BODY = Buffer.alloc(0)

/**
 * DISCARD_DEAD_LETTERS. A group's offset cannot resolve a dead letter that follows an unresolved
 * one, so these are hidden like cancelled messages.
 */
export async function discardDeadLetters(
  { header }: RequestOf<'DISCARD_DEAD_LETTERS'>,
  store: Store,
  marks: CancelMarks
): Promise<RemotingCommand> {
  const topic = dlqTopic(header.group)
  const positions = header.positions.split(' ').map(Number)
  if (positions.length > DISCARDED_MAX || !positions.every(Number.isSafeInteger))
    return response(ResponseCode.INVALID_PARAMETER, `pass 1 to ${DISCARDED_MAX} log positions`)
  const copies: Copy[] = []
  for (const physicalOffset of new Set(positions)) {
    const bytes = await store.lookups.messageAtOrThrow(physicalOffset)
    const stored = bytes === null ? null : { ...decodeStoredMessage(bytes), body: NO_BODY }
    if (stored?.topic !== topic)
      return response(
        ResponseCode.INVALID_PARAMETER,
        `${topic} has no message at ${physicalOffset}`
      )
    const { storeTimestamp } = stored
    copies.push({ messageId: '', topic, group: '', physicalOffset, storeTimestamp, stored })
  }
  await marks.hide(copies)
  return response(ResponseCode.SUCCESS)
}
