import { crc32 } from 'node:zlib'
import { addToCount, pause, type Timer } from '../../../platform/index.ts'
import type { Configuration, SnapshotFacts } from '../../core/index.ts'
import {
  encodeManifest,
  logPart,
  type Manifest,
  manifestBytes,
  movedBytes,
  movedEndOf,
  movedNameOf,
  type RaftLog,
  STATE_NAME,
  withMovedFiles
} from '../../log/index.ts'
import type { Chunk, MovedFileSource, SavedState, SnapshotProgress } from '../../types.ts'
import type { FileRange } from '../../wire/index.ts'
import { GrowthCredit } from '../growthCredit.ts'
import type { SnapshotOptions } from './installPlan.ts'
import { MovedSender, SALVAGE_ID } from './movedSender.ts'

/** Subdirectory of the log directory with the derived states being offered. */
const OFFERS_NAME = 'offers'
/**
 * An unused offer is cancelled after this time, so that a dead follower does not block trimming.
 */
const IDLE_MS = 60_000
const SWEEP_MS = 5000
/**
 * After this time a new follower gets a fresh snapshot, so that fewer entries remain to be
 * appended.
 */
const REUSE_MAX_AGE_MS = 600_000
/** A follower still copies files of moved messages if it has requested a chunk this recently. */
const COPYING_FILES_MS = 10_000
/** Number of offers to members that are kept, newest first. Backups have one more. */
const OFFERS_MAX = 2
/** Fraction of the configured rate used while commits are slow. */
const SLOW_FRACTION = 0.25
const RANGE_BYTES_MAX = 1024 * 1024
/**
 * Maximum pending requests. A follower requests one chunk at a time, and again if it seems lost.
 */
const WAITING_MAX = 4
/** Used instead of a member id when the snapshot is for a backup. No member can have this name. */
const BACKUP = 'a backup'

export interface SenderHost extends SnapshotOptions {
  readonly log: RaftLog
  readonly movedSource?: MovedFileSource | undefined
  readonly bytesPerSecond: number
  /** Prefix of the ids of the snapshots. */
  readonly name: string
  /** Returns the members as of an entry. */
  configurationAt(index: number): { index: number; configuration: Configuration } | null
  /** Writes the derived state to a file. With `forBackup`, that file leaves the group. */
  saveState(path: string, isUrgent: boolean, forBackup?: boolean): Promise<SavedState>
  ready(peer: string, snapshot: SnapshotFacts): void
  failed(peer: string, reason: string): void
  /** Sends a chunk to a follower; null if the snapshot is no longer kept. */
  reply(peer: string, range: FileRange, crc: number, bytes: Buffer | null, fileBytes: number): void
  commitsAreSlow(): boolean
}

interface Offer {
  readonly manifest: Manifest
  readonly bytes: Buffer
  readonly statePath: string
  readonly forBackup: boolean
  readonly createdMs: number
  /** Time of the last request, or of the offer itself. */
  usedMs: number
  /** Whether one of its files of moved messages was rewritten, deleted or damaged since. */
  isOutdated: boolean
  readonly pullers: Map<string, Puller>
}

/** The progress of one follower. */
interface Puller {
  /** The first byte of the log that it may still request. */
  readonly position: number
  readonly doneBytes: number
  /** Whether it has requested segments. */
  readonly copiesLog: boolean
  /** Time of its last request, if that was for a file of moved messages. */
  readonly fileRequestMs?: number
}

/**
 * Creates snapshots of this node, keeps their files for a while, and sends chunks at a limited
 * rate.
 */
export class SnapshotSender {
  readonly #directory: string
  readonly #host: SenderHost
  readonly #offers: Offer[] = []
  readonly #waitingPeers = new Set<string>()
  readonly #waitingRanges = new Map<string, number>()
  /**
   * Whether the last offer was never used. The next one then does not block trimming until it is
   * used.
   */
  #lastWasIdle = false
  #isCreating = false
  #verifying: Promise<unknown> | null = null
  /** Backups whose state is being saved. */
  #backups = 0
  #sequence = 0
  #leftoversRemoved: Promise<void> | null = null
  #nextMs = 0
  readonly #growth: GrowthCredit
  readonly #moved: MovedSender
  #timer: Timer | null = null
  #stopped = false

  constructor(host: SenderHost) {
    this.#growth = new GrowthCredit(host.log)
    this.#moved = new MovedSender(host.movedSource)
    this.#directory = `${host.directory}/${OFFERS_NAME}`
    this.#host = host
  }

  /** Prepares a snapshot for this peer, or reuses a recent one. `isUrgent`: commits wait for it. */
  request(peer: string, getsAppends = false, isUrgent = false): void {
    const offer = this.#offers.findLast(known => this.#isUsable(known, peer, getsAppends))
    if (offer !== undefined) {
      this.#host.ready(peer, offer.manifest)
      return
    }
    this.#waitingPeers.add(peer)
    if (this.#isCreating) return
    this.#isCreating = true
    this.#createOffer(false, isUrgent).then(
      offer => this.#onCreated(offer, null),
      (error: Error) => this.#onCreated(null, error)
    )
  }

  /**
   * Creates a snapshot of everything applied before the call, replacing the previous backup
   * snapshot.
   */
  async forBackup(): Promise<Buffer> {
    this.#backups += 1
    let offer: Offer
    try {
      offer = await this.#createForBackup()
    } finally {
      this.#backups -= 1
    }
    if (this.#stopped) throw new Error('the node is stopping')
    this.#keep(offer, [BACKUP])
    return offer.bytes
  }

  /**
   * A state from before a trim may refer to messages that the log no longer contains. A follower
   * gets their relocated copies with later entries; a backup does not. A trim may be in progress
   * during the first attempt. Likewise, the state may list a file that was deleted after it.
   */
  async #createForBackup(): Promise<Offer> {
    for (let tries = 0; tries < 2; tries++) {
      const { startPosition } = this.#host.log
      const before = await this.#moved.list(startPosition)
      if (before.lacking.length > 0)
        throw new Error(`its file of moved messages ${before.lacking[0]} is missing or damaged`)
      const offer = await this.#createOffer(true)
      const { start, moved = [] } = offer.manifest
      if (start.position <= startPosition && moved.length >= before.moved.length) return offer
      await this.#host.disk.remove(offer.statePath)
    }
    throw new Error('its log was trimmed concurrently')
  }

  /** Resolves to a chunk for a backup, or null if the snapshot is no longer kept. */
  async readForBackup(range: FileRange): Promise<Buffer | null> {
    const chunk = await this.#readThrottled(BACKUP, range)
    if (chunk === 'refused') throw new Error('too many requests at a time, or the node is stopping')
    return chunk?.bytes ?? null
  }

  #isUsable(offer: Offer, peer: string, getsAppends: boolean): boolean {
    if (offer.forBackup || offer.isOutdated) return false
    if ((offer.manifest.writtenOffIndex ?? 0) < this.#host.log.index.writtenOffIndex) return false
    const progress = offer.pullers.get(peer)
    // The files outlive a trim. While they are copied, a new offer would only cost another state.
    const fileRequestMs = progress?.fileRequestMs ?? Number.NEGATIVE_INFINITY
    if (this.#host.clock.monotonicMs() - fileRequestMs < COPYING_FILES_MS) return true
    // A follower that took only the state needs all segments after all if a trim has overtaken it.
    const isResumed = progress !== undefined && (progress.copiesLog || getsAppends)
    const needed = isResumed ? progress.position : offer.manifest.start.position
    if (needed < this.#host.log.startPosition) return false
    return (
      progress !== undefined || this.#host.clock.monotonicMs() - offer.createdMs < REUSE_MAX_AGE_MS
    )
  }

  async #createOffer(forBackup: boolean, isUrgent = false): Promise<Offer> {
    this.#sequence += 1
    const snapshotId = `${this.#host.name}-${this.#sequence}`
    const statePath = `${this.#directory}/${snapshotId}`
    // Remove leftovers of earlier processes here, where they delay no start.
    this.#leftoversRemoved ??= this.#host.disk.remove(this.#directory).catch(() => {})
    await this.#leftoversRemoved
    await this.#host.disk.makeDirectory(this.#directory)
    let manifest: Manifest
    let bytes: Buffer
    try {
      const state = await this.#host.saveState(statePath, isUrgent, forBackup)
      const described = await this.describe(snapshotId, state)
      // A segment's file is written before its trim, so this listing leaves no gap before the log.
      manifest = withMovedFiles(described, await this.#moved.list(described.start.position))
      bytes = encodeManifest(manifest)
    } catch (error) {
      // Attempts repeat every few seconds, each with a file of its own.
      await this.#host.disk.remove(statePath).catch(() => {})
      throw error
    }
    const createdMs = this.#host.clock.monotonicMs()
    const pullers: Offer['pullers'] = new Map()
    const times = { createdMs, usedMs: createdMs }
    return { manifest, bytes, statePath, forBackup, ...times, isOutdated: false, pullers }
  }

  /** Returns the manifest of this state and the log up to it. */
  async describe(snapshotId: string, state: SavedState): Promise<Manifest> {
    const part = await logPart(this.#host.log, state.index, this.#host.segmentBytes)
    const { writtenOffIndex } = this.#host.log.index
    const members = this.#host.configurationAt(state.index)
    if (members === null) throw new Error('it does not know the members of the group yet')
    return {
      version: 1,
      snapshotId,
      index: state.index,
      segmentBytes: this.#host.segmentBytes,
      stateBytes: state.bytes,
      stateCrc: state.crc,
      ...(writtenOffIndex > 0 ? { writtenOffIndex } : {}),
      configurationIndex: members.index,
      configuration: members.configuration,
      ...part
    }
  }

  #onCreated(offer: Offer | null, error: Error | null): void {
    this.#isCreating = false
    const peers = [...this.#waitingPeers]
    this.#waitingPeers.clear()
    if (this.#stopped) return
    if (offer === null) {
      for (const peer of peers) this.#host.failed(peer, error!.message)
      return
    }
    this.#keep(offer, peers)
    for (const peer of peers) this.#host.ready(peer, offer.manifest)
  }

  #keep(offer: Offer, peers: readonly string[]): void {
    const sameKind = this.#offers.filter(({ forBackup }) => forBackup === offer.forBackup)
    if (sameKind.length >= (offer.forBackup ? 1 : OFFERS_MAX)) this.#drop(sameKind[0]!)
    this.#offers.push(offer)
    this.#timer ??= this.#host.clock.every(SWEEP_MS, () => this.#sweep())
    const { snapshotId, index, start } = offer.manifest
    this.#host.logger.info('Snapshot ready', {
      snapshotId,
      peers,
      firstIndex: start.index + 1,
      index,
      bytes: manifestBytes(offer.manifest)
    })
  }

  /** Returns the manifest to send with the offer; null if the snapshot is no longer kept. */
  manifestOf(snapshotId: string): Buffer | null {
    return this.#offers.find(offer => offer.manifest.snapshotId === snapshotId)?.bytes ?? null
  }

  /**
   * First byte of the log that an active offer still needs: the log is not trimmed beyond it.
   * Infinite if there is none.
   */
  get floor(): number {
    let floor = this.#backups > 0 ? this.#host.log.startPosition : Number.POSITIVE_INFINITY
    for (const { manifest, pullers } of this.#offers) {
      for (const { position } of pullers.values()) floor = Math.min(floor, position)
      if (pullers.size === 0 && !this.#lastWasIdle) floor = Math.min(floor, manifest.start.position)
    }
    return floor
  }

  get progress(): SnapshotProgress[] {
    return this.#offers.flatMap(({ manifest, pullers }) =>
      [...pullers].map(([peerId, { doneBytes }]) => ({
        direction: 'sending' as const,
        peerId,
        snapshotId: manifest.snapshotId,
        index: manifest.index,
        doneBytes,
        totalBytes: manifestBytes(manifest)
      }))
    )
  }

  /** Returns the position up to which a follower has copied the log; null if it copies none. */
  positionOf(peer: string): number | null {
    const offer = this.#offers.findLast(({ pullers }) => pullers.get(peer)?.copiesLog)
    if (offer === undefined) return null
    const { start, endPosition } = offer.manifest
    const logBytes = offer.pullers.get(peer)!.doneBytes - movedBytes(offer.manifest)
    return Math.min(endPosition, start.position + logBytes)
  }

  /** Responds to a follower's request as soon as the rate limit allows. */
  pull(peer: string, range: FileRange): void {
    void this.#readThrottled(peer, range).then(chunk => {
      if (chunk === 'refused') return
      if (chunk === null) this.#host.reply(peer, range, 0, null, 0)
      else this.#host.reply(peer, range, crc32(chunk.bytes), chunk.bytes, chunk.fileBytes)
    })
  }

  /**
   * Reads a chunk as soon as the rate limit allows. Resolves to null if it is no longer kept, and
   * to `refused` if too many requests are pending or this node is stopping.
   */
  async #readThrottled(peer: string, range: FileRange): Promise<Chunk | null | 'refused'> {
    const waiting = this.#waitingRanges.get(peer) ?? 0
    if (this.#stopped || waiting >= WAITING_MAX) return 'refused'
    this.#waitingRanges.set(peer, waiting + 1)
    const nowMs = this.#host.clock.monotonicMs()
    const atMs = Math.max(nowMs, this.#nextMs)
    const fraction = this.#host.commitsAreSlow() ? SLOW_FRACTION : 1
    const length = Math.min(range.length, RANGE_BYTES_MAX)
    const countedBytes = peer === BACKUP ? length : this.#growth.uncovered(length)
    this.#nextMs = atMs + (countedBytes * 1000) / (this.#host.bytesPerSecond * fraction)
    try {
      if (atMs - nowMs > 1) await pause(this.#host.clock, atMs - nowMs)
      return await this.#chunk(peer, range, length)
    } finally {
      addToCount(this.#waitingRanges, peer, -1)
    }
  }

  async #chunk(peer: string, range: FileRange, length: number): Promise<Chunk | null | 'refused'> {
    if (this.#stopped) return 'refused'
    const offer = this.#offers.find(known => known.manifest.snapshotId === range.snapshotId)
    let chunk: Chunk | null = null
    // A write-off loses the messages of a file that is gone, so that reply must be certain.
    const isSalvage = range.snapshotId === SALVAGE_ID
    const mayComeLater = isSalvage && movedEndOf(range.name) > this.#host.log.startPosition
    try {
      if (offer === undefined) chunk = await this.#moved.readForRepair(peer, { ...range, length })
      else if (movedNameOf(range.name) === null)
        chunk = await this.#read(offer, peer, range, length)
      else chunk = await this.#readMoved(offer, peer, { ...range, length })
    } catch (error) {
      this.#host.logger.warn('LMQ1056: Could not read a chunk of a snapshot', {
        snapshotId: range.snapshotId,
        file: range.name,
        cause: (error as Error).message
      })
      if (isSalvage) return 'refused'
    }
    if (this.#stopped || (chunk === null && mayComeLater)) return 'refused'
    // It may have restarted with another disk and need trimmed segments, so its earlier progress is
    // meaningless.
    if (chunk === null) offer?.pullers.delete(peer)
    return chunk
  }

  async #readMoved(offer: Offer, peer: string, range: FileRange): Promise<Chunk | null> {
    const { moved = [], start } = offer.manifest
    const name = movedNameOf(range.name)
    let before = 0
    const file = moved.find(each => {
      if (each.name !== name) before += each.bytes
      return each.name === name
    })
    if (file === undefined || range.offset >= file.bytes || range.length === 0) return null
    const chunk = await this.#moved.read(peer, { ...range, name: file.name, crc: file.crc })
    if (chunk === null) {
      offer.isOutdated = true
      return null
    }
    this.#record(offer, peer, {
      position: start.position,
      doneBytes: before + range.offset + chunk.bytes.length,
      copiesLog: false,
      fileRequestMs: this.#host.clock.monotonicMs()
    })
    return chunk
  }

  #record(offer: Offer, peer: string, progress: Puller): void {
    offer.usedMs = this.#host.clock.monotonicMs()
    this.#lastWasIdle = false
    offer.pullers.set(peer, progress)
  }

  async #read(offer: Offer, peer: string, range: FileRange, length: number): Promise<Chunk | null> {
    const { manifest } = offer
    const isState = range.name === STATE_NAME
    const position = Number(range.name)
    const segment = manifest.segments.find(known => !isState && known.firstPosition === position)
    const fileBytes = isState ? manifest.stateBytes : (segment?.bytes ?? 0)
    const count = Math.min(length, fileBytes - range.offset)
    if (count <= 0) return null
    const bytes = isState
      ? await this.#readState(offer, range.offset, count)
      : await this.#host.log.readUnchecked(position + range.offset, count)
    // A receiver starts a segment again if its copy was damaged, which the original may be too.
    const puller = offer.pullers.get(peer)
    const isRepeated = range.offset === 0 && puller?.position === position && puller.copiesLog
    if (segment !== undefined && (isRepeated || bytes?.length === 0))
      this.#verifying ??= this.#host.log
        .verify(segment.firstIndex, segment.bytes)
        .catch(() => {})
        .finally(() => {
          this.#verifying = null
        })
    if (bytes === null || bytes.length === 0) return null
    let before = movedBytes(manifest)
    for (const { firstPosition, bytes: size } of manifest.segments)
      if (isState || firstPosition < position) before += size
    this.#record(offer, peer, {
      position: isState ? manifest.endPosition : position,
      doneBytes: before + range.offset + bytes.length,
      copiesLog: !isState || offer.pullers.get(peer)?.copiesLog === true
    })
    return { bytes, fileBytes: 0 }
  }

  async #readState(offer: Offer, offset: number, length: number): Promise<Buffer> {
    const file = await this.#host.disk.open(offer.statePath)
    try {
      const target = Buffer.allocUnsafeSlow(length)
      return target.subarray(0, await file.read(target, 0, length, offset))
    } finally {
      await file.close()
    }
  }

  #sweep(): void {
    const nowMs = this.#host.clock.monotonicMs()
    for (const offer of [...this.#offers]) {
      if (nowMs - offer.usedMs < IDLE_MS) continue
      const { snapshotId } = offer.manifest
      this.#lastWasIdle = offer.pullers.size === 0
      if (this.#lastWasIdle)
        this.#host.logger.warn('LMQ1057: Removed an unused snapshot', { snapshotId })
      this.#drop(offer)
    }
  }

  #drop(offer: Offer): void {
    const at = this.#offers.indexOf(offer)
    if (at >= 0) this.#offers.splice(at, 1)
    if (this.#offers.length === 0) {
      this.#timer?.cancel()
      this.#timer = null
    }
    this.#host.disk.remove(offer.statePath).catch((error: Error) => {
      this.#host.logger.warn('LMQ1058: Could not remove the state of an old snapshot', {
        path: offer.statePath,
        cause: error.message
      })
    })
  }

  stop(): void {
    this.#stopped = true
    for (const offer of [...this.#offers]) this.#drop(offer)
  }
}
