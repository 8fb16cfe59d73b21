import { join } from 'node:path'
import type { Disk, DiskFile } from '../../platform/index.ts'
import { getInt32, getInt64, type VerifyReport } from '../../protocol/index.ts'
import { QUEUE_FILE_NAME, UNIT_BYTES } from '../../store/parts.ts'
import type { ImportOptions } from '../files/importOptions.ts'
import { SourceLog } from '../files/sourceLog.ts'
import { clientGroupOffsets } from '../live/settingsChanges.ts'
import { type QueueRange, queueIdsOf } from '../queueRanges.ts'
import { compareMessages } from './compareMessages.ts'
import { compareState } from './compareState.ts'
import { Findings } from './findings.ts'
import { type ReadableStore, type Snapshot, storeReader, storeSnapshot } from './side.ts'
import { TIMERS_NOTE } from './verifyCopy.ts'

/** Size limit of one read, unless its first message is larger. */
const READ_BYTES_MAX = 1024 * 1024
/** Size in the units with which RocketMQ fills the beginning of a queue's first file. */
const FILLER_SIZE = 0x7fff_ffff

/**
 * Compares an imported store with what the stopped RocketMQ broker would serve. The import reads
 * that broker's log; this reads its consume queues.
 */
export async function verifyImport(
  options: ImportOptions,
  store: ReadableStore
): Promise<VerifyReport> {
  const { platform, root, logDirectory, directory, plan, depth = 'sample' } = options
  const { disk, clock } = platform
  const { settings, scan } = plan
  const findings = new Findings({ source: root, target: directory, timeMs: clock.wallMs(), depth })
  const files = new QueueFiles(disk, root, await SourceLog.open(disk, root, logDirectory))
  try {
    const target = storeSnapshot(store, Math.max(0, ...settings.delays.keys()))
    const ranges = new Map<string, Map<number, QueueRange>>()
    const later = new Map<string, Map<number, QueueRange>>()
    const idsOf = (topic: string) => settings.queueEnds.get(topic)?.keys() ?? []
    const hasQueues = settings.queuedTo > 0
    if (!hasQueues) findings.note('Messages were not compared: the store has no consume queues')
    for (const [topic, ids] of hasQueues ? queueIdsOf(settings, idsOf) : []) {
      ranges.set(topic, new Map())
      later.set(topic, new Map())
      for (const queueId of ids) {
        const end = settings.queueEnds.get(topic)?.get(queueId) ?? 0
        const first = await files.firstOffset(topic, queueId, end)
        ranges.get(topic)!.set(queueId, { first, end })
        // After a crash, RocketMQ would first adjust its queues to its log.
        const logged = settings.wasAborted ? scan.queues.get(topic)?.get(queueId)?.next : end
        later.get(topic)!.set(queueId, { first, end: logged ?? end })
      }
    }
    const before: Snapshot = { ...settings, ranges }
    // Groups are rewound to the messages that they had in flight.
    const offsets = clientGroupOffsets(settings.offsets, scan.popped)
    const after: Snapshot = { ...settings, offsets, ranges: later }
    const spans = compareState({ before, target, after }, findings)
    const { size } = store.tables.transactions
    findings.counts.openTransactions = scan.halves.size
    if (size !== scan.halves.size)
      findings.differ('pending', 'transactions', `the copy has ${size}, not ${scan.halves.size}`)
    if (scan.timers.size > 0) findings.note(TIMERS_NOTE)
    await compareMessages(spans, {
      source: (topic, queueId, offset, count) => files.read(topic, queueId, offset, count),
      target: storeReader(store),
      depth,
      findings,
      progress: (done, total) => options.progress('verifying', (100 * done) / total)
    })
  } finally {
    await files.close()
  }
  return findings.report(clock.wallMs())
}

/** Reads the messages of a stopped RocketMQ broker through its consume queues. */
class QueueFiles {
  readonly #disk: Disk
  readonly #root: string
  readonly #log: SourceLog
  /** Files of the log by path. */
  readonly #open = new Map<string, Promise<DiskFile>>()

  constructor(disk: Disk, root: string, log: SourceLog) {
    this.#disk = disk
    this.#root = root
    this.#log = log
  }

  /** Returns the first offset whose message is still in the log, or else `end`. */
  async firstOffset(topic: string, queueId: number, end: number): Promise<number> {
    let [low, high] = [0, end]
    while (low < high) {
      const middle = Math.floor((low + high) / 2)
      const unit = await this.#units(topic, queueId, middle, 1)
      const isInLog =
        unit.length > 0 &&
        getInt32(unit, 8) !== FILLER_SIZE &&
        getInt64(unit, 0) >= this.#log.firstPosition
      if (isInLog) high = middle
      else low = middle + 1
    }
    return low
  }

  async read(topic: string, queueId: number, offset: number, count: number): Promise<Buffer> {
    const units = await this.#units(topic, queueId, offset, count)
    const reads: Promise<Buffer | null>[] = []
    for (let at = 0, bytes = 0; at < units.length && bytes < READ_BYTES_MAX; at += UNIT_BYTES) {
      const size = getInt32(units, at + 8)
      reads.push(this.#message(getInt64(units, at), size))
      bytes += size
    }
    const messages = await Promise.all(reads)
    const missing = messages.indexOf(null)
    return Buffer.concat((missing < 0 ? messages : messages.slice(0, missing)) as Buffer[])
  }

  async close(): Promise<void> {
    for (const file of this.#open.values()) await (await file).close()
  }

  async #message(position: number, size: number): Promise<Buffer | null> {
    const found = this.#log.fileAt(position)
    if (found === null || size <= 0 || size > found.bytes) return null
    if (!this.#open.has(found.path)) this.#open.set(found.path, this.#disk.open(found.path))
    const file = await this.#open.get(found.path)!
    const bytes = Buffer.allocUnsafe(size)
    const count = await file.read(bytes, 0, size, position - found.firstPosition)
    return count === size && getInt32(bytes, 0) === size ? bytes : null
  }

  /** Returns up to `count` units. A file is named after the byte of its first unit. */
  async #units(topic: string, queueId: number, offset: number, count: number): Promise<Buffer> {
    const directory = join(this.#root, 'consumequeue', topic, String(queueId))
    const start = offset * UNIT_BYTES
    const found = (await this.#disk.list(directory)).find(
      ({ name, bytes }) =>
        QUEUE_FILE_NAME.test(name) && start >= Number(name) && start < Number(name) + bytes
    )
    if (found === undefined) return Buffer.alloc(0)
    const file = await this.#disk.open(join(directory, found.name))
    try {
      const units = Buffer.allocUnsafe(count * UNIT_BYTES)
      return units.subarray(0, await file.read(units, 0, units.length, start - Number(found.name)))
    } finally {
      await file.close()
    }
  }
}
