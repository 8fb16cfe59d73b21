import { type Bean, bean, parseJson } from '../json/bean.ts'
import { bad, entriesOf, integer, type JsonCodec, text } from '../json/schema.ts'
import type { JsonValue } from '../json/value.ts'

/** One queue of a topic in one broker group. */
export interface MessageQueue {
  readonly topic: string
  readonly brokerName: string
  readonly queueId: number
}
/** @internal */
export const MessageQueue: Bean<MessageQueue> = bean('MessageQueue', {
  brokerName: text(),
  queueId: integer(),
  topic: text()
})

/** One value for each queue. */
export type QueueTable<T> = [queue: MessageQueue, value: T][]

/**
 * A map keyed by queues. Written as fastjson does, with bare objects as keys:
 * `{{"brokerName":"b","queueId":0,"topic":"T"}:3}` is the only form that both Java and Go clients
 * read. Keys that are such objects as text, and gson's list of pairs, are read too.
 */
export function queueTableOf<T>(item: JsonCodec<T>): JsonCodec<QueueTable<T>> {
  return {
    read(value, path) {
      return pairsOf(value, path).map(([key, entry]): [MessageQueue, T] => {
        const ofKey = path && `a key of ${path}`
        const queue = typeof key === 'string' ? parseJson(key, ofKey) : key
        return [MessageQueue.read(queue, ofKey), item.read(entry, path && `a value of ${path}`)]
      })
    },
    write(table) {
      const parts: string[] = []
      for (const [queue, entry] of table)
        parts.push(`${MessageQueue.write(queue)}:${item.write(entry) ?? 'null'}`)
      return `{${parts.join(',')}}`
    }
  }
}

function pairsOf(value: JsonValue | undefined, path: string): [JsonValue, JsonValue][] {
  if (!Array.isArray(value)) return entriesOf(value, path)
  return value.map((pair): [JsonValue, JsonValue] => {
    if (!Array.isArray(pair) || pair.length !== 2) throw bad(path, 'a list of pairs')
    return [pair[0]!, pair[1]!]
  })
}
