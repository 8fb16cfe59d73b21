/**
 * Verifies a LevelDB before it is opened: the manifest is readable, each of its tables exists and
 * has valid blocks, and the logs have no gap. LevelDB itself would use a damaged block, and skip a
 * gap. Batches after the gap would then apply while those in it would not, producing a state that
 * never existed.
 */
import { join } from 'node:path'
import snappy from 'snappyjs'
import { type Disk, reasonOf } from '../../platform/index.ts'
import { isShortage } from '../../raft/index.ts'
import { crc32c, maskedCrc, readLevelLog, VarintReader } from './levelFormat.ts'

const FOOTER_BYTES = 48
const TRAILER_BYTES = 5
/** A file that marks a database in which a compaction has copied damage. */
export const DAMAGE_NAME = 'DAMAGED'
/** Matches the names of LevelDB's write-ahead logs. */
export const LOG_NAME = /^\d+\.log$/
/** The last bytes of a complete table. */
export const TABLE_MAGIC = Buffer.from('57fb808b247547db', 'hex')
const SNAPPY = 1
const BATCH_HEADER_BYTES = 12
const EditTag = {
  comparator: 1,
  logNumber: 2,
  nextFile: 3,
  lastSequence: 4,
  compactPointer: 5,
  deletedFile: 6,
  newFile: 7,
  previousLog: 9
} as const
const NUMBER_TAGS: number[] = [
  EditTag.logNumber,
  EditTag.nextFile,
  EditTag.lastSequence,
  EditTag.previousLog
]

/** The position at which to truncate a log so that the remainder is a state that once existed. */
export interface LevelTruncation {
  readonly name: string
  readonly atBytes: number
  /** Later logs, to be deleted. */
  readonly behind: readonly string[]
}

export interface LevelReport {
  /** The directory has no database. */
  readonly isEmpty: boolean
  /** Damage that makes the whole database unusable; empty if there is none. */
  readonly faults: readonly string[]
  readonly cut: LevelTruncation | null
  readonly tables: number
  readonly bytes: number
}

/** Verifies all files. Rejects with the disk's error only if that indicates no damage. */
export async function checkLevel(disk: Disk, directory: string): Promise<LevelReport> {
  const files = new Map((await disk.list(directory)).map(info => [info.name, info.bytes]))
  const report = { isEmpty: !files.has('CURRENT') && !hasData(files), tables: 0, bytes: 0 }
  const faults = files.has(DAMAGE_NAME) ? ['a compaction has copied a damaged table'] : []
  let cut: LevelTruncation | null = null
  if (!report.isEmpty) {
    try {
      const version = await readVersion(disk, directory)
      for (const [number, bytes] of version.tables) {
        const fault = await tableFault(disk, directory, files, number, bytes)
        if (fault !== null) faults.push(fault)
        report.tables += 1
        report.bytes += bytes
      }
      cut = await findTruncation(disk, directory, files, version)
    } catch (error) {
      faults.push(damageOf(error))
    }
  }
  return { ...report, faults, cut }
}

/**
 * Verifies the tables of an open database, and resolves to the first damage, or to null. Its logs
 * are not read before the next opening. Rejects if descriptors or memory are short.
 */
export async function checkOpenLevel(
  disk: Disk,
  directory: string,
  onRead: (bytes: number, table: number) => Promise<void>
): Promise<string | null> {
  const liveTables = (): Promise<Version['tables'] | string> =>
    readVersion(disk, directory).then(({ tables }) => tables, damageOf)
  const tables = await liveTables()
  if (typeof tables === 'string') return tables
  const files = new Map((await disk.list(directory)).map(info => [info.name, info.bytes]))
  let live = tables
  for (const [number, bytes] of tables) {
    if (!live.has(number)) continue
    const fault = await tableFault(disk, directory, files, number, bytes)
    if (fault !== null) {
      // A compaction may have deleted the table meanwhile.
      const now = await liveTables()
      if (typeof now === 'string' || now.has(number)) return fault
      live = now
    } else await onRead(bytes, number)
  }
  return null
}

/** Describes why a file is unusable. Throws the error if it says nothing about the file. */
function damageOf(error: unknown): string {
  if (isShortage((error as Error).cause ?? error)) throw error
  return reasonOf(error)
}

/** A log counts too: LevelDB would apply it to a new database, without the tables before it. */
function hasData(files: ReadonlyMap<string, number>): boolean {
  return [...files.keys()].some(name => /\.(ldb|sst|log)$|^MANIFEST-/.test(name))
}

interface Version {
  readonly tables: ReadonlyMap<number, number>
  /** The log that continues the tables. */
  readonly logNumber: number
  /** The last change before the manifest's last edit. It may be in a log, and not in a table. */
  readonly lastSequence: number
}

/** Reads the manifest. Throws a descriptive error if there is no usable one. */
async function readVersion(disk: Disk, directory: string): Promise<Version> {
  const current = (await read(disk, join(directory, 'CURRENT'))).toString('latin1')
  if (!/^MANIFEST-\d+\n$/.test(current)) throw new Error('CURRENT does not name a manifest')
  const name = current.trim()
  const manifest = readLevelLog(await read(disk, join(directory, name)))
  if (manifest.badAt !== -1) throw new Error(`${name} is damaged at byte ${manifest.badAt}`)
  if (manifest.records.length === 0) throw new Error(`${name} is empty`)
  const tables = new Map<number, number>()
  const numbers = new Map<number, number>()
  for (const { parts } of manifest.records) {
    const reader = new VarintReader(Buffer.concat(parts))
    while (!reader.isAtEnd) {
      const tag = reader.number()
      if (tag === EditTag.comparator) reader.slice()
      else if (tag === EditTag.compactPointer) {
        reader.number()
        reader.slice()
      } else if (tag === EditTag.deletedFile) {
        reader.number()
        tables.delete(reader.number())
      } else if (tag === EditTag.newFile) {
        reader.number()
        const number = reader.number()
        tables.set(number, reader.number())
        reader.slice()
        reader.slice()
      } else if (NUMBER_TAGS.includes(tag)) numbers.set(tag, reader.number())
      else throw new Error(`${name} has an edit of unknown kind ${tag}`)
    }
  }
  const logNumber = numbers.get(EditTag.logNumber) ?? 0
  return { tables, logNumber, lastSequence: numbers.get(EditTag.lastSequence) ?? 0 }
}

async function tableFault(
  disk: Disk,
  directory: string,
  files: ReadonlyMap<string, number>,
  number: number,
  bytes: number
): Promise<string | null> {
  const digits = String(number).padStart(6, '0')
  const name = [`${digits}.ldb`, `${digits}.sst`].find(candidate => files.has(candidate))
  if (name === undefined) return `${digits}.ldb is missing`
  const has = files.get(name)
  if (has !== bytes) return `${name} has ${has} bytes, not ${bytes}`
  return await verifyTable(name, () => read(disk, join(directory, name)))
}

/** Resolves to a table's first damage, or to null. Rejects if descriptors or memory are short. */
export async function verifyTable(
  name: string,
  load: () => Promise<Buffer>
): Promise<string | null> {
  try {
    const badAt = badBlock(await load())
    return badAt === -1 ? null : `${name} is damaged at byte ${badAt}`
  } catch (error) {
    return error instanceof RangeError ? `${name} is damaged` : `${name}: ${damageOf(error)}`
  }
}

/** Returns the start of the first damaged block; -1 if there is none. */
function badBlock(table: Buffer): number {
  const footerAt = table.length - FOOTER_BYTES
  if (footerAt < 0 || !table.subarray(table.length - 8).equals(TABLE_MAGIC)) {
    return Math.max(footerAt, 0)
  }
  const footer = new VarintReader(table, footerAt)
  const metaindex = { at: footer.number(), bytes: footer.number() }
  const index = { at: footer.number(), bytes: footer.number() }
  if (!isValidBlock(table, metaindex.at, metaindex.bytes)) return metaindex.at
  if (!isValidBlock(table, index.at, index.bytes)) return index.at
  const end = index.at + index.bytes
  const raw = table.subarray(index.at, end)
  const entries = table[end] === SNAPPY ? snappy.uncompress(raw) : raw
  const restarts = entries.readUInt32LE(entries.length - 4)
  const reader = new VarintReader(entries.subarray(0, entries.length - 4 - restarts * 4))
  let next = 0
  while (!reader.isAtEnd) {
    reader.number() // bytes that the key has in common with the one before
    const keyBytes = reader.number()
    reader.number() // of the value
    reader.at += keyBytes
    const at = reader.number()
    const bytes = reader.number()
    if (at !== next || !isValidBlock(table, at, bytes)) return next
    next = at + bytes + TRAILER_BYTES
  }
  // A damaged Bloom filter would hide records from lookups.
  const filterBytes = metaindex.at - next - TRAILER_BYTES
  return filterBytes < 0 || isValidBlock(table, next, filterBytes) ? -1 : next
}

function isValidBlock(table: Buffer, at: number, bytes: number): boolean {
  const end = at + bytes
  if (end + TRAILER_BYTES > table.length) return false
  return maskedCrc(crc32c(table, at, end + 1)) === table.readUInt32LE(end + 1)
}

/**
 * Finds where the logs must be truncated. Batches are numbered across all logs, so nothing after a
 * damaged record or a gap may count.
 */
async function findTruncation(
  disk: Disk,
  directory: string,
  files: ReadonlyMap<string, number>,
  version: Version
): Promise<LevelTruncation | null> {
  const names = [...files.keys()]
    .filter(name => LOG_NAME.test(name) && Number.parseInt(name, 10) >= version.logNumber)
    .sort((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10))
  let expected: number | null = null
  let end: { name: string; atBytes: number } | null = null
  for (const [i, name] of names.entries()) {
    const log = readLevelLog(await read(disk, join(directory, name)))
    // A log that continues in a later one did not end there.
    if (end !== null && log.records.length > 0) {
      return { ...end, behind: names.slice(names.indexOf(end.name) + 1) }
    }
    const behind = names.slice(i + 1)
    for (const { at, parts } of log.records) {
      // The second fragment fills a block or ends the record, so two contain its header.
      const bytes = Buffer.concat(parts.slice(0, 2))
      const sequence = bytes.length < BATCH_HEADER_BYTES ? -1 : Number(bytes.readBigUInt64LE(0))
      const follows =
        expected === null ? followsTables(version, name, sequence) : sequence === expected
      if (!follows) return { name, atBytes: at, behind }
      expected = sequence + bytes.readUInt32LE(8)
    }
    if (log.badAt === -1) continue
    if (log.hasLaterRecords) return { name, atBytes: log.badAt, behind }
    end ??= { name, atBytes: log.badAt }
  }
  return end === null ? null : { ...end, behind: [] }
}

/**
 * Returns whether the first batch that was found is known to continue the tables.
 *
 * LevelDB does not sync a log that it closes, so a power loss can empty it and keep the next one.
 * The sequence alone does not show that, because the manifest's may count the lost batches. If the
 * log was empty all along, the later batches are dropped needlessly, and replayed from the Raft
 * log.
 */
function followsTables(version: Version, logName: string, sequence: number): boolean {
  const isFirstLog = Number.parseInt(logName, 10) === version.logNumber
  return isFirstLog && sequence > 0 && sequence <= version.lastSequence + 1
}

async function read(disk: Disk, path: string): Promise<Buffer> {
  try {
    return await disk.readFile(path)
  } catch (error) {
    throw new Error(`${path} cannot be read: ${reasonOf(error)}`, { cause: error })
  }
}
