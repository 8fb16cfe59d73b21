import type { Event, Raft, SnapshotFacts } from '../../core/index.ts'
import type { Manifest, RaftLog } from '../../log/index.ts'
import type { RaftOptions, SnapshotProgress, StateMachine } from '../../types.ts'
import {
  type FileRange,
  type Frame,
  FrameType,
  fileRangeCodec,
  fileRangeReplyCodec
} from '../../wire/index.ts'
import type { Transport } from '../transport/transport.ts'
import { planInstall } from './installPlan.ts'
import { MovedFetcher } from './movedFetcher.ts'
import { SnapshotReceiver } from './snapshotReceiver.ts'
import { type SenderHost, SnapshotSender } from './snapshotSender.ts'

const BYTES_PER_SECOND = 64 * 1024 * 1024
const NOTHING = Buffer.alloc(0)

export interface SnapshotsHost {
  deliver(event: Event): void
  readonly transport: Pick<Transport, 'sendRequest' | 'sendResponse' | 'flush'>
  commitsAreSlow(): boolean
  discard(manifest: Manifest): void
  readonly machine: Pick<StateMachine, 'derivedBytes'> & Partial<Pick<SenderHost, 'saveState'>>
}

/** Sends and receives snapshots as the core requests (R-S). */
export class Snapshots {
  readonly #core: Raft
  readonly sender: SnapshotSender
  readonly receiver: SnapshotReceiver
  readonly fetcher: MovedFetcher
  /** Payload of the newest offer. */
  #offered: { snapshotId: string; payload: Buffer } = { snapshotId: '', payload: NOTHING }

  constructor(options: RaftOptions, core: Raft, log: RaftLog, host: SnapshotsHost) {
    const { transport, machine } = host
    const derivedBytes = async (): Promise<number> => (await machine.derivedBytes?.()) ?? 0
    this.#core = core
    const { platform, logger, directory, segmentBytes, selfId } = options
    const { clock, disk } = platform
    const common = { clock, disk, logger, directory, segmentBytes }
    this.sender = new SnapshotSender({
      ...common,
      log,
      movedSource: options.movedSource,
      bytesPerSecond: options.snapshotBytesPerSecond ?? BYTES_PER_SECOND,
      name: `${selfId}-${log.hardState.incarnation}`,
      configurationAt: index => core.configurationAt(index),
      saveState: (path, isUrgent, forBackup) =>
        machine.saveState?.(path, isUrgent, forBackup) ??
        Promise.reject(new Error('there is no derived state to send')),
      ready: (peer, { snapshotId, index, indexTerm, headerCrc }) => {
        const snapshot: SnapshotFacts = { snapshotId, index, indexTerm, headerCrc }
        host.deliver({ kind: 'snapshotReady', peer, snapshot })
      },
      failed: (peer, reason) => host.deliver({ kind: 'snapshotFailed', peer, reason }),
      reply: (peer, { snapshotId, name: file, offset }, crc, bytes, fileBytes) => {
        const gone = bytes === null
        const reply = { snapshotId, name: file, offset, crc, gone, fileBytes }
        const header = fileRangeReplyCodec.encode(reply)
        transport.sendResponse(peer, FrameType.fileRangeReply, header, bytes ?? NOTHING)
        transport.flush()
      },
      commitsAreSlow: () => host.commitsAreSlow()
    })
    const requestChunk = (source: string, range: FileRange): void => {
      transport.sendRequest(source, FrameType.fileRange, fileRangeCodec.encode(range))
      transport.flush()
    }
    this.fetcher = new MovedFetcher({ clock, logger, requestChunk })
    this.receiver = new SnapshotReceiver({
      ...common,
      plan: manifest => planInstall({ disk, directory, log, core, derivedBytes }, manifest),
      discard: manifest => host.discard(manifest),
      hasEntry: index => Math.min(core.commitIndex, log.syncedIndex) >= index,
      requestChunk,
      copied: snapshot => host.deliver({ kind: 'snapshotCopied', snapshot }),
      abandoned: (snapshotId, reason) =>
        host.deliver({ kind: 'snapshotAbandoned', snapshotId, reason })
    })
  }

  request(peer: string): void {
    const peers = this.#core.peerStatuses()
    const getsAppends = peers.some(
      ({ id, state }) => id === peer && (state === 'replicate' || state === 'probe')
    )
    const voters = peers.filter(({ voter }) => voter)
    const working = voters.filter(({ active, state }) => active && state === 'replicate')
    const lacksMajority = 2 * (working.length + 1) <= voters.length + 1
    this.sender.request(peer, getsAppends, lacksMajority && !getsAppends)
  }

  install(from: string, snapshot: SnapshotFacts): void {
    const { snapshotId, payload } = this.#offered
    if (snapshotId === snapshot.snapshotId) this.receiver.begin(from, snapshot, payload)
  }

  /** Returns true if the frame belonged to a snapshot. Throws WireError if it cannot be decoded. */
  frame(from: string, frame: Frame): boolean {
    if (frame.type === FrameType.fileRange) {
      this.sender.pull(from, fileRangeCodec.decode(frame.header))
      return true
    }
    if (frame.type !== FrameType.fileRangeReply) return false
    const reply = fileRangeReplyCodec.decode(frame.header)
    this.receiver.reply(from, reply, frame.payload)
    this.fetcher.reply(from, reply, frame.payload)
    return true
  }

  /** Keeps an offer's manifest until the core has evaluated the offer. */
  offered(snapshotId: string, payload: Buffer): void {
    if (this.#offered.snapshotId !== snapshotId)
      this.#offered = { snapshotId, payload: Buffer.from(payload) }
  }

  committed(index: number): void {
    // A node that lacks its state needs the copy, whatever is committed.
    if (!this.#core.lacksState) this.receiver.committed(index)
  }

  get progress(): SnapshotProgress[] {
    return [...this.sender.progress, ...this.receiver.progress]
  }

  stop(): Promise<void> {
    this.sender.stop()
    this.fetcher.stop()
    return this.receiver.stop()
  }
}
