import type { OpenTieredStore } from '../store/index.ts'
import { type RequestCounts, RetryingTask } from '../store/parts.ts'
import { Auditor } from './auditor.ts'
import { type Bucket, counted } from './bucket.ts'
import { DownloadLimiter } from './downloadLimiter.ts'
import { OlderMessages } from './olderMessages.ts'
import { Probe } from './probe.ts'
import { TieredReader } from './reader.ts'
import { Remover } from './remover.ts'
import { entryCopies } from './repair/entryCopies.ts'
import { Uploader, type UploadSettings } from './uploader.ts'

export interface TieredStoreOptions extends UploadSettings {
  /** Memory for blocks that were read from the bucket, bytes. */
  readonly cacheBytes: number
  /** Returns the download limit for consumers while producers are active; 0 or absent for none. */
  readBytesPerSecond?: () => number
  /** Called for each opening of the store, which closes the bucket when it stops. */
  openBucket(): Bucket
}

/** Returns the store's `openTieredStore` option. */
export function createTieredStoreOpener(options: TieredStoreOptions): OpenTieredStore {
  return host => {
    const { logger, tables } = host
    const { clock } = host.platform
    const requests = new Map<string, RequestCounts>()
    const bucket = counted(options.openBucket(), requests)
    const limiter = new DownloadLimiter(host, options.readBytesPerSecond ?? (() => 0))
    const reader = new TieredReader(
      host.platform,
      tables.tiered,
      bucket,
      limiter,
      options.cacheBytes
    )
    const untrack = host.platform.memory.shares.caches.track(() => reader.memoryBytes)
    const probe = new Probe(host, bucket, options.group)
    const auditor: Auditor = new Auditor(host, bucket, () => upload.persistentProblem !== null)
    const uploader = new Uploader(host, bucket, options, { probe, auditor })
    const remover = new Remover(host, bucket)
    const older = new OlderMessages(host, bucket)
    const retrying = (name: string, worker: { step(): Promise<boolean> }): RetryingTask =>
      new RetryingTask({ clock, logger }, name, () => worker.step())
    const upload = retrying('Upload to tiered storage', uploader)
    const removal = retrying('Removal of expired objects', remover)
    const probing = retrying('Probe of the object store', probe)
    const audit = retrying('Audit of tiered storage', auditor)
    // The store may be stopped while it starts.
    let isStopped = false
    const tasks = [probing, upload, removal, audit]
    return {
      reader,
      verifier: auditor,
      rangeBefore: before => older.rangeBefore(before),
      copies: (first, end) =>
        entryCopies({ tiered: tables.tiered, bucket, reader, auditor }, { first, end }),
      get status() {
        return {
          behindMs: uploader.behindMs,
          uploadProblem: upload.problem,
          removalProblem: removal.problem,
          indexProblem: host.indexProblem(),
          readProblem: reader.problem ?? auditor.problem,
          probeProblem: probing.persistentProblem,
          lostObjects: auditor.lostObjects,
          requests
        }
      },
      start() {
        if (!isStopped) for (const task of tasks) task.start()
      },
      async stop() {
        isStopped = true
        untrack()
        const stopped = tasks.map(task => task.stop())
        bucket.close()
        await Promise.all(stopped)
      }
    }
  }
}
