/** Checks the rules R-H1 to R-H7 and R-H9 in runs with a bucket. */

import { crc32 } from 'node:zlib'
import { decodeStoredMessage, decodeStoredMessages } from '../../../src/protocol/index.ts'
import { entryHeaderCrc, entrySize, isEntryValid, type Manifest } from '../../../src/raft/index.ts'
import { readStateParts } from '../../../src/store/backup/backupFiles.ts'
import { readPoints } from '../../../src/store/backup/backupPoints.ts'
import { StoredBytes } from '../../../src/store/backup/storedBytes.ts'
import { type BackupTarget, planBackupRestore, type Store } from '../../../src/store/index.ts'
import { BucketError, scatter } from '../../../src/tiered/bucket.ts'
import { attemptAt, partName, partsFolder, sumsName, windowAt } from '../../../src/tiered/layout.ts'
import { type Archived, archived } from './archive.ts'
import type { SimBucket } from './bucket.ts'
import type { SimGroup } from './group.ts'
import { VALUES } from './jobs.ts'
import { RESEND_TOPIC } from './resends.ts'

const CHECK_MS = 250
/** Messages of each queue that are also looked up by id, key and time. */
const SAMPLES = 3

/** Returns a folder of the bucket as `mqadmin restore` reads it, without faults. */
export function targetOf(
  bucket: Pick<SimBucket, 'names' | 'objects'>,
  folder: string
): BackupTarget {
  const reject = (): Promise<void> => Promise.reject(new Error('a restore changes nothing'))
  const read = async (name: string): Promise<Buffer> => {
    const object = bucket.objects.get(`${folder}/${name}`)
    if (object === undefined) throw new BucketError(`there is no ${name}`, 404)
    return object
  }
  return {
    list: async name => bucket.names(`${folder}/${name}`),
    read,
    readInto: async (name, at, buffers) => scatter((await read(name)).subarray(at), buffers),
    write: reject,
    remove: reject
  }
}

export class TieredChecker {
  readonly #group: SimGroup
  readonly #bucket: SimBucket
  /** CRC of everything that was ever written to a part or its checksums. */
  readonly #written = new Map<string, number>()
  /** Highest start of tiered storage that any member has applied. */
  #start = 0

  constructor(group: SimGroup, bucket: SimBucket) {
    this.#group = group
    this.#bucket = bucket
    bucket.onChange = (name, bytes) => {
      this.#check()
      if (bytes === null || !/\/(log|sums|directories|positions)\//.test(name)) return
      if ((this.#written.get(name) ?? crc32(bytes)) !== crc32(bytes))
        group.violation(`R-H3: ${name} is written with other bytes than before`)
      this.#written.set(name, crc32(bytes))
    }
    const again = (): void => {
      this.#check()
      group.scheduler.after(CHECK_MS, null, 'sim', again)
    }
    group.scheduler.after(CHECK_MS, null, 'sim', again)
  }

  #check(): void {
    const group = this.#group
    const stores = [...group.running.values()].map(({ store }) => store)
    for (const { tables } of stores) this.#start = Math.max(this.#start, tables.keptFrom(0))
    for (const { tables, losses } of stores) {
      const { tiered, trim } = tables
      if (tiered.head === null) continue
      if (trim.position > tiered.head.stored)
        group.violation(`R-H2: the log starts at ${trim.position}, beyond what is stored`)
      if (tiered.gapFrom(tables.keptFrom(0)) >= 0 && losses.of('gap') === null)
        group.violation('R-H2: the history has a gap of which nobody was told')
      for (const segment of tiered.segments) {
        const [folder, first] = [partsFolder(segment), segment.firstPosition]
        const attempt = attemptAt(segment, first)
        const part = partName(folder, { first, end: tiered.endOf(segment) }, attempt)
        const { directory, positions } = windowAt(segment, tiered.endOf(segment), first)
        const ofWindow = segment.layout === 'sorted' ? [directory, positions] : []
        for (const name of [part, sumsName(folder, first, attempt), ...ofWindow])
          if (first >= this.#start && !this.#bucket.objects.has(name))
            group.violation(`R-H1, R-H4, R-H9: ${name} is recorded as stored, and missing`)
      }
    }
  }

  /** Returns what is wrong at the end of a run, when all members are equal. */
  async finish(stores: readonly Store[]): Promise<string | null> {
    for (const store of stores) {
      const wrong = await this.#reads(store)
      if (wrong !== null) return `R-H7: ${store.raft.status().selfId}: ${wrong}`
    }
    return await this.#restores(stores[0]!)
  }

  /** Every member serves each message that has not expired, as it was applied. */
  async #reads(store: Store): Promise<string | null> {
    const queues = new Map<string, Archived[]>()
    for (const message of this.#group.archive!.messages) {
      // A compacted topic has holes, and is not read from the bucket. The job client checks it.
      if (message.topic === VALUES) continue
      const key = `${message.topic}/${message.queueId}`
      if (!store.queues.queueIds(message.topic).includes(message.queueId)) continue
      if (queues.has(key)) queues.get(key)!.push(message)
      else queues.set(key, [message])
    }
    for (const [name, all] of queues) {
      const { topic, queueId } = all[0]!
      if (store.tables.keptFrom(0) === 0 && !store.queues.isUntrimmed(topic, queueId))
        return `${name} has lost its start`
      const end = all.at(-1)!.queueOffset + 1
      for (let offset = store.queues.minOffset(topic, queueId), pulls = 0; offset < end; pulls++) {
        const request = { topic, queueId, offset, maxMessages: 32, tagHashes: null }
        const { chunks, nextBeginOffset, status } = await store.reader.pull(request)
        const read = chunks.flatMap(chunk => decodeStoredMessages(Buffer.from(chunk)))
        if (read.length === 0 && this.#group.plan.history!.reservedMs === null)
          return `${name} answers ${status} at ${offset}`
        for (const [i, message] of read.entries()) {
          const at = store.queues.advance(topic, queueId, offset, i)
          const expected = all.find(({ queueOffset }) => queueOffset === at)
          if (expected !== undefined && !expected.body.equals(archived(message).body))
            return `${name} has another message at ${at}`
        }
        const wrong = pulls < SAMPLES && read.length > 0 ? await checkUp(store, read[0]!) : null
        if (wrong !== null) return `${name}: the message at ${offset} is not found by ${wrong}`
        offset = Math.max(offset + 1, nextBeginOffset)
      }
    }
    return null
  }

  /** Each point has all its bytes, and a restore reaches the times between two points. */
  async #restores({ tables }: Store): Promise<string | null> {
    const target = targetOf(this.#bucket, tables.tiered.head!.folder)
    const points = await readPoints(target)
    if (points.length === 0) return 'R-H5: the history has no point'
    const states = await readStateParts(target)
    const lastMs = points.at(-1)!.timeMs
    for (const { timeMs } of points) {
      const untilMs = Math.min(timeMs + 1, lastMs)
      const {
        manifest,
        base,
        points: used,
        timeMs: reachedMs
      } = await planBackupRestore(target, untilMs).catch((error: unknown) => {
        // Points that have expired may still be listed, and be written late.
        if (this.#start === 0) throw error
        return { manifest: null, base: null, points: [], timeMs: untilMs }
      })
      if (manifest === null || manifest.start.position < this.#start) continue
      if (reachedMs !== untilMs) return `R-H5: a restore to ${untilMs} reaches ${reachedMs} only`
      if (base !== null && !states.some(({ point }) => point.index === base.index))
        return `R-H5: point ${base.index} has no state`
      const log = await StoredBytes.ofLog(target, manifest, used)
      if (!(await isWhole(log, manifest))) return `R-H5: the log of ${untilMs} is not whole`
    }
    return null
  }
}

export async function isWhole(log: StoredBytes, { segments }: Manifest): Promise<boolean> {
  for (const { firstPosition, firstIndex, lastIndex, lastHeaderCrc, bytes } of segments) {
    const all = await log.readAll(firstPosition, bytes)
    for (let index = firstIndex, at = 0; index <= lastIndex; index++, at += entrySize(all, at)) {
      if (!isEntryValid(all.subarray(at, at + entrySize(all, at)))) return false
      if (index === lastIndex && entryHeaderCrc(all, at) !== lastHeaderCrc) return false
    }
  }
  return true
}

/** Returns the first way by which a message is not found; null if all find it. */
async function checkUp(
  { lookups, queues }: Store,
  message: ReturnType<typeof decodeStoredMessage>
): Promise<string | null> {
  const { topic, queueId, queueOffset, physicalOffset, storeTimestamp, properties } = message
  const key = properties.get('UNIQ_KEY')
  // A reused message object has more copies of its id than a query returns.
  const isShared = topic === RESEND_TOPIC
  const ways = {
    id: (await lookups.messageAt(physicalOffset)) !== null,
    time:
      (await lookups.offsetByTime(topic, queueId, storeTimestamp)) <= queueOffset &&
      (await lookups.offsetByTime(topic, queueId, storeTimestamp + 1)) > queueOffset,
    key:
      key === undefined ||
      (
        await lookups.query({
          topic,
          key,
          maxMessages: 64,
          beginTimestamp: isShared ? storeTimestamp : 0,
          endTimestamp: isShared ? storeTimestamp : Number.MAX_SAFE_INTEGER,
          includeTiered: true
        })
      ).messages.some(found => decodeStoredMessage(found).physicalOffset === physicalOffset)
  }
  if (lookups.isDeleted(physicalOffset) || queues.minOffset(topic, queueId) > queueOffset)
    return null
  return Object.entries(ways).find(([, isFound]) => !isFound)?.[0] ?? null
}
