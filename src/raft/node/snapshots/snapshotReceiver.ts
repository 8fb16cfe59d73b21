import { pause } from '../../../platform/index.ts'
import type { Member, SnapshotFacts } from '../../core/index.ts'
import {
  CopyDamagedError,
  decodeManifest,
  LogCopy,
  type Manifest,
  type MissingPart,
  manifestBytes,
  removeCopy,
  UNITS_PER_INDEX_FILE
} from '../../log/index.ts'
import type { SnapshotProgress } from '../../types.ts'
import type { FileRangeReply } from '../../wire/index.ts'
import { CHUNK_BYTES, type ChunkHost, ChunkRequest } from './chunkRequest.ts'
import type { InstallPlan, SnapshotOptions } from './installPlan.ts'

const PROGRESS_MS = 10_000
/** Maximum attempts to fetch a file that fails verification. */
const VERIFY_FAILURES_MAX = 3
/** Interval at which a complete state checks whether the log has reached it. */
const LOG_POLL_MS = 20

export interface ReceiverHost extends SnapshotOptions, Pick<ChunkHost, 'requestChunk'> {
  /** Rejects with the reason if the snapshot cannot be taken. */
  plan(manifest: Manifest): Promise<InstallPlan>
  /** Stops this node to delete what precedes the snapshot (R-S2). */
  discard(manifest: Manifest): void
  /** Whether the entry is committed and synced in this node's log. */
  hasEntry(index: number): boolean
  copied(snapshot: SnapshotFacts): void
  abandoned(snapshotId: string, reason: string): void
}

interface Fetch {
  readonly manifest: Manifest
  source: string
  plan: InstallPlan | null
  copy: LogCopy | null
}

/**
 * Fetches a snapshot chunk by chunk into a copy next to the log. One at a time; a newer offer
 * resumes from the existing copy.
 */
export class SnapshotReceiver {
  readonly #host: ReceiverHost
  #current: Fetch | null = null
  readonly #chunks: ChunkRequest
  /** Fetches run one after another, because two must not write into one directory. */
  #run: Promise<void> = Promise.resolve()
  #stopped = false

  constructor(host: ReceiverHost) {
    this.#host = host
    this.#chunks = new ChunkRequest(host)
  }

  /** Starts to fetch a snapshot that the core needs; `payload` came with the offer. */
  begin(source: string, facts: SnapshotFacts, payload: Buffer): void {
    if (this.#stopped) return
    const { snapshotId } = facts
    if (this.#current?.manifest.snapshotId === snapshotId) {
      this.#current.source = source
      return
    }
    const manifest = decodeManifest(payload)
    if (manifest === null || manifest.snapshotId !== snapshotId || manifest.index !== facts.index) {
      this.#host.abandoned(snapshotId, 'its manifest cannot be understood')
      return
    }
    if (manifest.segmentBytes !== this.#host.segmentBytes) {
      const text = `its segments have ${manifest.segmentBytes} bytes, but ${this.#host.segmentBytes} are configured`
      this.#host.abandoned(snapshotId, text)
      return
    }
    this.#cancel()
    const current: Fetch = { manifest, source, plan: null, copy: null }
    this.#current = current
    this.#run = this.#run.then(() => this.#fetch(current)).catch(() => {})
  }

  get progress(): SnapshotProgress[] {
    if (this.#current === null) return []
    const { manifest, source, copy } = this.#current
    const { snapshotId, index } = manifest
    const doneBytes = copy?.doneBytes ?? 0
    const totalBytes = copy?.totalBytes ?? manifestBytes(manifest)
    return [{ direction: 'receiving', peerId: source, snapshotId, index, doneBytes, totalBytes }]
  }

  /** The member whose snapshot is being copied, by its configuration; null if there is none. */
  get sourceMember(): Member | null {
    if (this.#current === null) return null
    const { source, manifest } = this.#current
    return manifest.configuration.members.find(member => member.id === source) ?? null
  }

  /** Manifest of the copy that was reported as complete. */
  get manifest(): Manifest | null {
    return this.#current?.manifest ?? null
  }

  /** Whether that copy consists of the state only (R-S3). */
  get isStateOnly(): boolean {
    return this.#current?.plan === 'state'
  }

  #isActive(fetch: Fetch): boolean {
    return this.#current === fetch && !this.#stopped
  }

  async #fetch(current: Fetch): Promise<void> {
    if (this.#current !== current) return
    const { manifest } = current
    const { snapshotId, indexTerm, index, headerCrc } = manifest
    let reason: string | null = null
    try {
      current.plan = await this.#host.plan(manifest)
      if (current.plan !== 'discard') reason = await this.#fetchAll(current)
    } catch (error) {
      reason = (error as Error).message
    } finally {
      await current.copy?.close().catch(() => {})
    }
    if (!this.#isActive(current)) return
    if (reason === null) {
      if (current.plan === 'discard') this.#host.discard(manifest)
      else this.#host.copied({ snapshotId, index, indexTerm, headerCrc })
      return
    }
    this.#current = null
    this.#host.logger.warn(`LMQ1052: Copying snapshot ${snapshotId} failed: ${reason}`)
    this.#host.abandoned(snapshotId, reason)
  }

  /** Resolves to null if the copy is complete, else to the reason why it is not. */
  async #fetchAll(current: Fetch): Promise<string | null> {
    const { manifest } = current
    const { snapshotId, index, start } = manifest
    const { clock, disk, directory, logger } = this.#host
    const stateOnly = current.plan === 'state'
    const copy = await LogCopy.open(
      disk,
      clock,
      directory,
      manifest,
      UNITS_PER_INDEX_FILE,
      stateOnly
    )
    current.copy = copy
    logger.info(
      copy.doneBytes === 0
        ? `Started copying snapshot ${snapshotId} from ${current.source}`
        : `Resumed a copy as snapshot ${snapshotId} from ${current.source}`,
      { firstIndex: start.index + 1, index, bytes: copy.totalBytes, haveBytes: copy.doneBytes }
    )
    const beganMs = clock.monotonicMs()
    let loggedMs = beganMs
    let loggedBytes = copy.doneBytes
    let verifyFailures = 0
    while (this.#isActive(current)) {
      let part: MissingPart | null
      try {
        part = await copy.nextMissing(CHUNK_BYTES)
      } catch (error) {
        if (!(error instanceof CopyDamagedError)) throw error
        verifyFailures += 1
        logger.warn('LMQ1053: A snapshot part differs from the offer; fetching it again', {
          snapshotId,
          cause: error.message
        })
        if (verifyFailures >= VERIFY_FAILURES_MAX) return error.message
        continue
      }
      if (part === null && current.plan === 'state' && !this.#host.hasEntry(index)) {
        await pause(clock, LOG_POLL_MS)
        continue
      }
      if (part === null) {
        const seconds = Math.round((clock.monotonicMs() - beganMs) / 1000)
        logger.info(`Snapshot ${snapshotId} copied and verified`, { seconds, index })
        return null
      }
      const bytes = await this.#pull(current, part)
      if (!this.#isActive(current)) break
      if (bytes === null) return `${current.source} no longer keeps it`
      await copy.write(part, bytes)
      const nowMs = clock.monotonicMs()
      if (nowMs - loggedMs < PROGRESS_MS) continue
      const { doneBytes } = copy
      const bytesPerSecond = Math.round(((doneBytes - loggedBytes) * 1000) / (nowMs - loggedMs))
      const percent = Math.floor((doneBytes * 100) / copy.totalBytes)
      logger.info(`Copying snapshot ${snapshotId}: ${percent} %`, {
        doneBytes,
        bytes: copy.totalBytes,
        bytesPerSecond
      })
      loggedMs = nowMs
      loggedBytes = doneBytes
    }
    return 'another one is copied instead'
  }

  async #pull(current: Fetch, part: MissingPart): Promise<Buffer | null> {
    // A fetch that was cancelled while it read the disk would wait for this chunk forever.
    if (!this.#isActive(current)) return null
    const { snapshotId } = current.manifest
    const { file: name, offset, bytes: length } = part
    const chunk = await this.#chunks.fetch(current, { snapshotId, name, offset, length })
    return typeof chunk === 'string' ? null : chunk.bytes
  }

  /** Accepts a chunk, or drops it if it is not awaited. */
  reply(source: string, reply: FileRangeReply, payload: Buffer): void {
    this.#chunks.reply(source, reply, payload)
  }

  #cancel(): void {
    this.#current = null
    this.#chunks.cancel()
  }

  /** Removes a copy that is no longer needed. */
  drop(snapshotId: string): void {
    if (this.#current?.manifest.snapshotId !== snapshotId) return
    this.#cancel()
    this.#run = this.#run
      .then(() => removeCopy(this.#host.disk, this.#host.directory))
      .catch((error: Error) => {
        this.#host.logger.warn('LMQ1055: Could not remove an unneeded snapshot copy', {
          cause: error.message
        })
      })
  }

  /** Drops a copy that ends before `index`, because everything up to there is committed here. */
  committed(index: number): void {
    const manifest = this.#current?.manifest
    if (manifest === undefined || index < manifest.index) return
    this.#host.logger.info(`Snapshot ${manifest.snapshotId} is no longer needed`, { index })
    this.drop(manifest.snapshotId)
  }

  /** Resolves when nothing is being written any more. */
  async stop(): Promise<void> {
    this.#stopped = true
    this.#chunks.cancel()
    await this.#run
  }
}
