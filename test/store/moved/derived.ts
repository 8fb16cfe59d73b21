/** A single store with moved payments, for tests of what is derived from the files. */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { StoredMessage } from '../../../src/protocol/index.ts'
import type { StoreOptions, WritableStore } from '../../../src/store/index.ts'
import { message, messagesOf, openReal, pull, send } from '../helpers.ts'

export function open(directory: string, more: Partial<StoreOptions> = {}): Promise<WritableStore> {
  return openReal(directory, more)
}

/** Opens a stopped store without its state database, so that it installs its local snapshot. */
export async function openFromSnapshot(
  directory: string,
  more: Partial<StoreOptions> = {}
): Promise<WritableStore> {
  await rm(join(directory, 'state'), { recursive: true })
  return await open(directory, more)
}

/** Sends payments with the keys `p<n>` to two queues; about 33 fit into each segment. */
export async function sendPayments(store: WritableStore, from: number, to: number): Promise<void> {
  for (let n = from; n < to; n++)
    await Promise.all([
      send(store, message('Payments', n % 2, `${n}`, { KEYS: `p${n} all`, TAGS: `t${n % 3}` })),
      send(store, message('Clicks', 0, 'c'.repeat(30_000), { KEYS: `c${n}` }))
    ])
}

export async function readAll(
  store: WritableStore,
  topic: string,
  queueId: number
): Promise<StoredMessage[]> {
  const all: StoredMessage[] = []
  for (let offset = store.queues.minOffset(topic, queueId); ; ) {
    const result = await pull(store, { topic, queueId, offset })
    if (result.nextBeginOffset === offset) return all
    all.push(...messagesOf(result))
    offset = result.nextBeginOffset
  }
}
