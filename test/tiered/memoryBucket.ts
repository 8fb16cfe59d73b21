/** A bucket for brokers that run on real time in the test's process. */
import type { Broker } from '../../src/broker/index.ts'
import { newTopic } from '../../src/broker/metadata/topics/index.ts'
import type { OpenTieredStore } from '../../src/store/index.ts'
import { scatter } from '../../src/tiered/bucket.ts'
import { type Bucket, BucketError, createTieredStoreOpener } from '../../src/tiered/index.ts'
import { type Settings, until } from '../broker/helpers.ts'
import { message, send } from '../store/helpers.ts'
import { SEGMENT_BYTES } from './onCluster.ts'

export const SMALL_TIERED_STORE: Settings = {
  objectStoreBucket: 's3://unused',
  mappedFileSizeCommitLog: String(SEGMENT_BYTES)
}

export class MemoryBucket {
  readonly objects = new Map<string, Buffer>()
  /** Whether reads fail, and how many have. */
  isAway = false
  failedReads = 0

  /** Returns the names in a folder, ascending. */
  names(folder: string): string[] {
    return [...this.objects.keys()]
      .filter(name => name.startsWith(`${folder}/`))
      .map(name => name.slice(folder.length + 1))
      .sort((a, b) => (a < b ? -1 : 1))
  }

  /** Returns a broker's `openTieredStore`, without a cache. It notes the names which it changes. */
  history(changed: string[] = []): OpenTieredStore {
    const settings = { group: 'g', description: '', pointIntervalMs: () => 3_600_000 }
    return createTieredStoreOpener({
      ...settings,
      cacheBytes: 0,
      openBucket: () => this.open(changed)
    })
  }

  open(changed: string[] = []): Bucket {
    const { objects } = this
    const bucket: Bucket = {
      list: async (folder, page) =>
        this.names(folder)
          .filter(name => name > (page?.after ?? ''))
          .slice(0, page?.max),
      read: async name => {
        if (this.isAway) throw new BucketError(`the bucket is away (${++this.failedReads})`, 0)
        const object = objects.get(name)
        if (object === undefined) throw new BucketError(`${name} is missing`, 404)
        return object
      },
      readInto: async (name, at, buffers) =>
        scatter((await bucket.read(name)).subarray(at), buffers),
      async write(name, bytes) {
        changed.push(name)
        objects.set(name, bytes)
      },
      async remove(name) {
        changed.push(name)
        objects.delete(name)
      },
      close() {}
    }
    return bucket
  }
}

/** Resolves when only the bucket has what the leader has stored so far. Later messages stay. */
export async function toBucket({ store, topics }: Broker): Promise<void> {
  const end = store.runtime().logEndPosition
  await topics.ensure(newTopic('Filler', 1))
  for (let i = 0; i < 5; i++) await send(store, message('Filler', 0, ''.padEnd(SEGMENT_BYTES / 4)))
  await until(() => (store.tables.tiered.head?.stored ?? 0) >= end)
  store.configure({ fileReservedMs: 0 })
  await until(() => {
    if (store.tables.trim.position < end) store.cleanExpired().catch(() => {})
    return store.runtime().logStartPosition >= end
  })
  store.configure({ fileReservedMs: Number.POSITIVE_INFINITY })
}
