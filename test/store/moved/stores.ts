/** Real stores with moved messages, for tests of the tools that copy and check them. */
import { readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { StoreOptions, WritableStore } from '../../../src/store/index.ts'
import { MOVED_DIRECTORY } from '../../../src/store/moved/movedFiles.ts'
import { bodies, message, openReal, pull, raftOptions, send } from '../helpers.ts'

export const SEGMENT_BYTES = 64 * 1024

export function openSmall(directory: string, more: Partial<StoreOptions> = {}) {
  return openReal(directory, { raft: { ...raftOptions(0), segmentBytes: SEGMENT_BYTES }, ...more })
}

/** Sends payments, each followed by a click of 10 KB. Resolves to their bodies. */
export async function sendPayments(store: WritableStore, count: number): Promise<string[]> {
  const first = store.queues.maxOffset('Payments', 0)
  const sent = Array.from({ length: count }, (_, n) => `payment ${first + n}`)
  for (const body of sent)
    await Promise.all([
      send(store, message('Payments', 0, body, { KEYS: body.replace(' ', '-') })),
      send(store, message('Clicks', 0, 'c'.repeat(10_000)))
    ])
  return sent
}

export async function payments(store: Pick<WritableStore, 'queues' | 'reader'>): Promise<string[]> {
  const all: string[] = []
  for (let offset = store.queues.minOffset('Payments', 0); ; ) {
    const result = await pull(store as WritableStore, { topic: 'Payments', offset })
    if (result.nextBeginOffset === offset) return all
    all.push(...bodies(result))
    offset = result.nextBeginOffset
  }
}

/** Resolves to the paths of a store's files of moved messages, in log order. */
export async function movedPaths(directory: string): Promise<string[]> {
  const folder = join(directory, MOVED_DIRECTORY)
  return (await readdir(folder)).map(name => join(folder, name))
}

export async function flipByte(path: string, at: number): Promise<void> {
  const bytes = await readFile(path)
  bytes[at]! ^= 1
  await writeFile(path, bytes)
}
