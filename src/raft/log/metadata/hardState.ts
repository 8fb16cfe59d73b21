import type { Clock, Disk } from '../../../platform/index.ts'
import { getUint64, putUint64 } from '../entry.ts'
import { UnusableLogError } from '../errors.ts'
import { Latency } from '../latency.ts'
import { isShortage, RETRY_SHORTAGE_MS } from '../shortage.ts'
import type { BootstrapMember, HardState, HardStatePatch } from '../types.ts'
import { SlotFile, type SlotFormat } from './slotFile.ts'

/**
 * The hard state is stored in two files (SlotFile). With a single one, damage to the newest slot
 * would restore the previous state, and the node could vote twice. The payload encodes numbers as
 * u64 and strings as u16 length + UTF-8, in the order of `encode`.
 */
export const HARD_STATE_NAME = 'hardstate'
const SLOTS: SlotFormat = {
  names: [HARD_STATE_NAME, 'hardstate.copy'],
  slotBytes: 4096,
  magic: 0x4c444853
}
const PAYLOAD_BYTES_MAX = 4000
const PAYLOAD_VERSION = 3

/** The hard state, plus the segment size, which must not change. */
export interface StoredState extends HardState {
  readonly segmentBytes: number
}

class PayloadWriter {
  readonly buffer = Buffer.alloc(SLOTS.slotBytes)
  at = 0
  number(value: number): void {
    putUint64(this.buffer, value, this.at)
    this.at += 8
  }
  string(value: string): void {
    const bytes = Buffer.byteLength(value)
    if (this.at + 2 + bytes > PAYLOAD_BYTES_MAX) {
      throw new RangeError('the hard state does not fit into its slot of 4096 bytes')
    }
    this.buffer.writeUInt16BE(bytes, this.at)
    this.buffer.write(value, this.at + 2)
    this.at += 2 + bytes
  }
}

class PayloadReader {
  readonly #buffer: Buffer
  #at = 0
  constructor(buffer: Buffer) {
    this.#buffer = buffer
  }
  number(): number {
    this.#at += 8
    return getUint64(this.#buffer, this.#at - 8)
  }
  string(): string {
    const bytes = this.#buffer.readUInt16BE(this.#at)
    const from = this.#at + 2
    this.#at = from + bytes
    return this.#buffer.toString('utf8', from, this.#at)
  }
}

/** Throws RangeError if the strings are too long for a slot. */
function encode(state: StoredState): Buffer {
  const w = new PayloadWriter()
  w.number(PAYLOAD_VERSION)
  w.number(state.segmentBytes)
  w.number(state.term)
  w.number(state.incarnation)
  w.number(state.watermark)
  w.number(state.commit)
  w.number(state.start.index)
  w.number(state.start.term)
  w.number(state.start.headerCrc)
  w.number(state.start.position)
  w.number(
    (state.clean ? 1 : 0) | (state.recovering ? 2 : 0) | (state.weakestMode === 'async' ? 4 : 0)
  )
  w.number(state.founders.length)
  w.string(state.vote)
  w.string(state.uid)
  w.string(state.clusterId)
  w.string(state.bootId)
  for (const member of state.founders) {
    w.string(member.id)
    w.string(member.uid)
  }
  w.string(state.install)
  w.string(state.fileIdentity)
  return w.buffer.subarray(0, w.at)
}

/** Throws UnusableLogError if it has another layout. */
function decode(payload: Buffer): StoredState {
  const r = new PayloadReader(payload)
  const version = r.number()
  if (version !== PAYLOAD_VERSION) {
    const layouts = `(layout ${version}, this one supports ${PAYLOAD_VERSION})`
    throw new UnusableLogError(
      version > PAYLOAD_VERSION
        ? `the log was written by a newer version ${layouts}: start the newer version`
        : `the log was written by a build from before the first release ${layouts}: use an empty directory`
    )
  }
  const segmentBytes = r.number()
  const term = r.number()
  const incarnation = r.number()
  const watermark = r.number()
  const commit = r.number()
  const start = { index: r.number(), term: r.number(), headerCrc: r.number(), position: r.number() }
  const flags = r.number()
  const memberCount = r.number()
  const vote = r.string()
  const uid = r.string()
  const clusterId = r.string()
  const bootId = r.string()
  const founders: BootstrapMember[] = []
  for (let i = 0; i < memberCount; i++) founders.push({ id: r.string(), uid: r.string() })
  const install = r.string()
  const fileIdentity = r.string()
  return {
    segmentBytes,
    term,
    vote,
    incarnation,
    uid,
    clusterId,
    founders,
    bootId,
    clean: (flags & 1) !== 0,
    recovering: (flags & 2) !== 0,
    watermark,
    weakestMode: (flags & 4) !== 0 ? 'async' : 'sync',
    start,
    commit,
    install,
    fileIdentity
  }
}

/** Throws if the patch lowers the term, or changes a vote within its term. */
export function assertKeepsVote(saved: HardState, patch: HardStatePatch): void {
  const { term = saved.term, vote = saved.vote } = patch
  if (term > saved.term) return
  if (term < saved.term) throw new Error(`invariant violated: term ${saved.term} never decreases`)
  if (saved.vote !== '' && vote !== saved.vote)
    throw new Error(`invariant violated: a member votes once in term ${term}`)
}

interface Waiter {
  resolve(): void
  reject(error: Error): void
}

/** Persists the hard state. Pending saves are merged into one write (R-D1). */
export class HardStateFile {
  /** The state that the next save writes; null before the first. */
  state: StoredState | null
  readonly latency: Latency
  onFailure: (error: Error) => void = () => {}
  readonly #file: SlotFile
  #waiting: Waiter[] = []
  #saving: Promise<void> | null = null
  #failure: Error | null = null
  /** Whether a save is retried after a shortage, which may never end. */
  retriesShortage = true
  readonly #clock: Clock

  private constructor(file: SlotFile, clock: Clock, state: StoredState | null) {
    this.#file = file
    this.state = state
    this.#clock = clock
    this.latency = new Latency(clock)
  }

  /**
   * Opens or creates the files. `state` is null if nothing was ever saved. Rejects with
   * UnusableLogError if all slots are damaged: the node no longer knows its identity and its vote.
   */
  static async open(disk: Disk, clock: Clock, directory: string): Promise<HardStateFile> {
    const file = await SlotFile.open(disk, directory, SLOTS)
    try {
      if (file.payload !== null) return new HardStateFile(file, clock, decode(file.payload))
      if (file.damagedSlots > 0) {
        throw new UnusableLogError(
          `${directory}/${HARD_STATE_NAME} and its copy are damaged in all of their slots: term and vote are lost, so this node must not vote. Move the whole directory away and let the node rejoin as a new member`
        )
      }
      await file.clear()
      await disk.syncDirectory(directory)
      return new HardStateFile(file, clock, null)
    } catch (error) {
      await file.close()
      throw error
    }
  }

  get damagedSlots(): number {
    return this.#file.damagedSlots
  }

  /** Changes the state; resolves once it is on disk. */
  update(patch: Partial<StoredState>): Promise<void> {
    if (this.#failure !== null) return Promise.reject(this.#failure)
    this.state = { ...(this.state as StoredState), ...patch }
    return new Promise((resolve, reject) => {
      this.#waiting.push({ resolve, reject })
      if (this.#saving === null) this.#saving = this.#saveAll()
    })
  }

  async #saveAll(): Promise<void> {
    while (this.#waiting.length > 0) {
      const waiting = this.#waiting
      this.#waiting = []
      try {
        await this.#save()
      } catch (error) {
        if (isShortage(error) && this.retriesShortage) {
          this.#waiting = [...waiting, ...this.#waiting]
          await new Promise<void>(resolve => this.#clock.after(RETRY_SHORTAGE_MS, resolve))
          continue
        }
        this.#failure = error as Error
        for (const waiter of [...waiting, ...this.#waiting]) waiter.reject(error as Error)
        this.#waiting = []
        this.onFailure(error as Error)
        break
      }
      for (const waiter of waiting) waiter.resolve()
    }
    this.#saving = null
  }

  async #save(): Promise<void> {
    const payload = encode(this.state as StoredState)
    this.latency.begin()
    try {
      await this.#file.save(payload)
    } finally {
      this.latency.end()
    }
  }

  hasName(): Promise<boolean> {
    return this.#file.hasName()
  }

  async close(): Promise<void> {
    this.retriesShortage = false
    await this.#saving
    await this.#file.close()
  }
}
