import { decodeStoredMessages, type StoredMessage } from '../../protocol/index.ts'
import { type QueueRef, REPAIR_TIMEOUT_MS, type Store } from '../../store/index.ts'

const READ_MESSAGES = 32

/** Returns the messages of a queue from `first` to before `end`, without cancelled ones. */
export async function* storedMessages(
  { reader }: Store,
  { topic, queueId }: QueueRef,
  first: number,
  end: number
): AsyncGenerator<StoredMessage, undefined> {
  for (let offset = first; offset < end; ) {
    const pull = reader.pull({
      topic,
      queueId,
      offset,
      maxMessages: READ_MESSAGES,
      tagHashes: null,
      repairTimeoutMs: REPAIR_TIMEOUT_MS
    })
    const { chunks, nextBeginOffset, status } = pull instanceof Promise ? await pull : pull
    for (const message of decodeStoredMessages(Buffer.concat(chunks)))
      if (message.queueOffset < end) yield message
    if (nextBeginOffset <= offset) {
      if (status === 'OFFSET_OVERFLOW_ONE') return
      throw new Error(`${topic}/${queueId} cannot be read at offset ${offset}: ${status}`)
    }
    offset = nextBeginOffset
  }
}
