import type { Broker } from '../../src/broker/index.ts'
import { decodeStoredMessages, RequestCode, type StoredMessage } from '../../src/protocol/index.ts'
import { eventually, type Settings } from './helpers.ts'
import { PopClient } from './popClient.ts'

const SEGMENT_BYTES = 65_536
export const smallSegments: Settings = { mappedFileSizeCommitLog: String(SEGMENT_BYTES) }

/** A client of compacted topics with one queue. */
export class TableClient extends PopClient {
  create(topic: string, more = ''): ReturnType<PopClient['invoke']> {
    const queues = { readQueueNums: 1, writeQueueNums: 1, perm: 6 }
    const attributes = `+cleanup.policy=COMPACTION,${more}`
    return this.invoke(RequestCode.UPDATE_AND_CREATE_TOPIC, { topic, ...queues, attributes })
  }

  /** Sends pairs such as `a=1`; `a=` deletes. Throws if one is rejected. */
  async put(topic: string, pairs: string, more: Record<string, string> = {}): Promise<void> {
    for (const pair of pairs.split(' ')) {
      const [KEYS = '', value = ''] = pair.split('=')
      const { code, remark } = await this.send(topic, value, { props: { KEYS, ...more } })
      if (code !== 0) throw new Error(`${code} ${remark}`)
    }
  }

  /** Pulls up to the end, and returns `offset:key=value` for each message. */
  async table(
    topic: string,
    from = 0,
    given: Parameters<PopClient['pull']>[3] = {}
  ): Promise<string> {
    const messages: StoredMessage[] = []
    for (let offset = from; ; ) {
      const { code, remark, body, extFields } = await this.pull(topic, 0, offset, given)
      if (code === 19) return textOf(messages)
      if (code !== 0 && code !== 20) throw new Error(`${code} ${remark}`)
      if (body !== null) messages.push(...decodeStoredMessages(body))
      offset = Number(extFields!['nextBeginOffset'])
    }
  }

  /**
   * Resolves when the brokers' logs have lost all that they hold now. Later messages stay. The
   * first broker leads.
   */
  async nextTick(...brokers: [Broker, ...Broker[]]): Promise<void> {
    const [{ store }] = brokers
    const end = store.runtime().logEndPosition
    for (let i = 0; i < 3; i++) await this.send('Filler', Buffer.alloc(SEGMENT_BYTES / 2))
    await eventually(async () => {
      await expire(brokers[0])
      return brokers.every(broker => broker.store.runtime().logStartPosition >= end)
    })
    // The leader may still be carrying, which ends with another pass of the retention.
    store.configure({ fileReservedMs: Number.POSITIVE_INFINITY })
  }
}

export function textOf(messages: readonly StoredMessage[]): string {
  return messages
    .map(({ queueOffset, properties, body }) => `${queueOffset}:${properties.get('KEYS')}=${body}`)
    .join(' ')
}

/** Lets all full segments expire, and resolves after a pass of the retention. */
export async function expire({ store }: Broker): Promise<void> {
  store.configure({ fileReservedMs: -1 })
  await store.cleanExpired().catch(() => {})
}
