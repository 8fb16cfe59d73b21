// tier: default
import t from 'tap'
import {
  type Entry,
  entryHeaderCrc,
  type FlushMode,
  isEntryValid
} from '../../../src/raft/log/index.ts'
import { generator } from '../../helpers/generator.ts'
import { MemoryDisk } from '../../helpers/memoryDisk.ts'
import { sized } from '../../helpers/needs.ts'
import { isClearBehind, Process, readAll, SEGMENT_BYTES } from './harness.ts'

const SEEDS = Number(process.env['CRASH_SEEDS'] ?? sized(2, 6))
const FIRST_SEED = Number(process.env['CRASH_SEED'] ?? 1)
const LIVES = 6

/** Everything that one log promised over its lives. */
class Invariants {
  /** Everything that was ever appended, by index and header CRC. */
  readonly history = new Map<string, Entry>()
  /** The log as it is in memory now. */
  current: Entry[] = []
  acknowledged = 0
  synced = 0
  first = 1
  term = 1

  cut(fromIndex: number): void {
    this.current.length = fromIndex - 1
    this.acknowledged = Math.min(this.acknowledged, fromIndex - 1)
    this.synced = Math.min(this.synced, fromIndex - 1)
  }
}

const key = (entry: Entry): string => `${entry.index}/${entryHeaderCrc(entry.bytes)}`

/**
 * Randomly appends, truncates, commits, releases, trims and waits, until the disk dies or `steps`
 * are done.
 */
async function live(
  process: Process,
  invariants: Invariants,
  random: () => number,
  steps: number,
  dead: () => boolean
) {
  const { log, told } = process
  for (let step = 0; step < steps && !dead(); step++) {
    const what = random()
    if (what < 0.5) {
      for (let i = Math.floor(random() * 4); i >= 0; i--) {
        const size = random() < 0.1 ? 3000 + random() * 4000 : 1 + random() * 600
        const entry = process.append(Math.floor(size), { term: invariants.term })
        invariants.history.set(key(entry), entry)
        invariants.current[entry.index - 1] = entry
      }
    } else if (what < 0.6 && log.lastIndex > log.firstIndex) {
      const lowest = Math.max(committed(process) + 1, log.firstIndex)
      const from = Math.max(lowest, log.lastIndex - Math.floor(random() * 12))
      if (from <= log.lastIndex) {
        process.cut(from)
        invariants.cut(from)
        invariants.term += 1
      }
    } else if (what < 0.7) {
      const commit = Math.max(committed(process), Math.floor(log.writtenIndex - random() * 4))
      log.commitTo(Math.min(commit, log.lastIndex))
      log.release(committed(process))
    } else if (what < 0.75) {
      void log.saveHardState({ term: invariants.term, vote: 'n1' }).catch(() => {})
    } else if (what < 0.78) {
      const [, second] = log.segments()
      if (second?.sealed && second.firstIndex > 0 && second.firstIndex <= committed(process)) {
        const trim = log.trimPrefix(second.firstIndex, second.firstPosition)
        trim.then(
          () => {
            invariants.first = second.firstIndex
          },
          () => {}
        )
      }
    } else {
      for (let i = Math.floor(random() * 8); i >= 0 && !dead(); i--) await process.rest(1)
    }
    if (dead()) break
    invariants.acknowledged = Math.min(log.writtenIndex, log.lastIndex)
    invariants.synced = Math.min(log.syncedIndex, log.lastIndex)
    if (told.failures.length > 0) throw new Error(`the log failed: ${told.failures.join()}`)
  }
}

const committed = (process: Process): number => {
  // The interface reports only the position; the committer tracks the index.
  const { log } = process
  let index = log.lastIndex
  while (index >= log.firstIndex) {
    const entry = log.entryAt(index)
    if (entry === null || entry.position + entry.bytes.length <= log.committedPosition) break
    index -= 1
  }
  return Math.max(index, log.firstIndex - 1)
}

async function check(
  process: Process,
  disk: MemoryDisk,
  invariants: Invariants,
  promised: number,
  segmentBytes: number
): Promise<string | null> {
  const { log } = process
  if (log.faults.size > 0) return `faults ${JSON.stringify([...log.faults.values()][0])}`
  if (log.lastIndex < promised) return `ends with ${log.lastIndex}, promised ${promised}`
  if (log.firstIndex > 1 && log.firstIndex < invariants.first)
    return `begins with ${log.firstIndex} again`
  if (!isClearBehind(disk, log.endPosition, segmentBytes)) return 'something stands behind the end'
  const entries = await readAll(process)
  let crc = log.hardState.start.headerCrc
  for (const entry of entries) {
    if (!isEntryValid(entry.bytes)) return `entry ${entry.index} is damaged`
    const known = invariants.history.get(key(entry))
    if (known === undefined || !known.bytes.equals(entry.bytes))
      return `entry ${entry.index} is not ours`
    if (entry.bytes.readUInt32BE(44) !== crc) return `entry ${entry.index} breaks the chain`
    crc = entryHeaderCrc(entry.bytes)
    if (entry.index <= promised && key(invariants.current[entry.index - 1]!) !== key(entry)) {
      return `entry ${entry.index} was acknowledged with other bytes`
    }
  }
  if (entries.length !== log.lastIndex - log.firstIndex + 1) return 'entries are missing'
  for (const entry of entries) invariants.current[entry.index - 1] = entry
  invariants.current.length = log.lastIndex
  invariants.term = Math.max(invariants.term, log.lastTerm) + 1
  return null
}

async function run(seed: number, flushMode: FlushMode, power: boolean): Promise<string | null> {
  const random = generator(seed)
  const disk = new MemoryDisk({ seed, killedAt: 'page' })
  const invariants = new Invariants()
  // Larger ones have space for the contents of a trimmed segment.
  const segmentBytes = seed % 2 === 0 ? SEGMENT_BYTES : 4 * SEGMENT_BYTES
  let boot = 1
  for (let life = 0; life < LIVES; life++) {
    const options = {
      segmentBytes,
      flushMode,
      bootId: `boot-${boot}`,
      tailCacheBytes: random() < 0.3 ? 3000 : 100_000
    }
    const process = await Process.start(disk, options)
    const found = await check(
      process,
      disk,
      invariants,
      flushMode === 'async' && power ? invariants.synced : invariants.acknowledged,
      segmentBytes
    )
    const { recovery, hardState } = process.log
    if (found !== null) return `life ${life}: ${found}`
    if (hardState.incarnation !== life + 1)
      return `life ${life}: incarnation ${hardState.incarnation}`
    // Before the first entry nothing can have been acknowledged.
    const tookIn = process.log.lastIndex > 0 || invariants.acknowledged > 0
    const mustRecover = power && flushMode === 'async' && life > 0 && tookIn
    if (mustRecover !== (recovery.recovering !== null) && (mustRecover || !power)) {
      return `life ${life}: recovering is ${recovery.recovering}`
    }
    invariants.first = process.log.firstIndex
    if (recovery.recovering !== null) await process.wait(process.log.markIntact())
    let killed = false
    const kill = (): void => {
      killed = true
    }
    disk.killAt(1 + Math.floor(random() * 150), kill)
    await live(process, invariants, random, 80, () => killed)
    if (power) {
      disk.powerLoss('random')
      boot += 1
    } else {
      disk.kill()
    }
  }
  return null
}

for (const mode of ['sync', 'async'] as const) {
  t.test(
    `kill -9 at any operation loses nothing that was acknowledged (${mode}, ${SEEDS} seeds)`,
    async t => {
      for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
        const wrong = await run(seed, mode, false).catch(error => (error as Error).stack)
        if (wrong !== null) t.fail(`CRASH_SEED=${seed}: ${wrong}`)
      }
      t.pass('all seeds')
    }
  )
  t.test(
    `a power loss at any operation keeps what was synced (${mode}, ${SEEDS} seeds)`,
    async t => {
      for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
        const wrong = await run(seed, mode, true).catch(error => (error as Error).stack)
        if (wrong !== null) t.fail(`CRASH_SEED=${seed}: ${wrong}`)
      }
      t.pass('all seeds')
    }
  )
}
