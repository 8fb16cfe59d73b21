/**
 * Our files on disks, in backups and in buckets. Their readers report any error with its reason, and
 * then repair the file or stop, so most findings here are stalls and exhausted memory.
 */
import { crc32, deflateRawSync, inflateRawSync } from 'node:zlib'
import { readIds } from '../../../../../src/mqtt/packets/packetIds.ts'
import type { PendingInstall } from '../../../../../src/raft/index.ts'
import { inspectLog } from '../../../../../src/raft/log/recovery/inspect.ts'
import { dumpState, loadState } from '../../../../../src/store/checkpoint/stateDump.ts'
import { checkLevel } from '../../../../../src/store/database/levelCheck.ts'
import { readLevelLog, VarintReader } from '../../../../../src/store/database/levelFormat.ts'
import { RECORD_BYTES } from '../../../../../src/store/keys/indexChunk.ts'
import { RunDamagedError, type RunRecord, scanRun } from '../../../../../src/store/keys/indexRun.ts'
import {
  Directory,
  encodeDirectory,
  nameOf,
  readCatalog,
  StoredMessageView
} from '../../../../../src/store/parts.ts'
import { createTables, RECORD_TYPES } from '../../../../../src/store/tables/tables.ts'
import { MemoryState } from '../../../../../src/testing/memoryState.ts'
import { blocksOf, IndexReader, IndexWriter } from '../../../../../src/tiered/indexBlocks.ts'
import { decodeSums, encodeSums } from '../../../../../src/tiered/layout.ts'
import type { SeededRandom } from '../../../../helpers/seededRandom.ts'
import { filesOf, folderParser, platformWith } from '../damagedFolder.ts'
import { KIB, MIB, type Parser, textParser } from '../parser.ts'
import { JSON_WORDS, leadingCrc, sampleMessage, variedJson } from '../samples.ts'

const store = filesOf('ledgermq-0.6.0.tgz', /^store\/(raft|state|index)\/(?!data\/spare|LO)/)
const below = (folder: string): Map<string, Buffer> =>
  new Map([...store].filter(([path]) => path.startsWith(folder)))
const [keyRun] = below('/store/index/').values()
const BATCH_HEAD_BYTES = 12
const INDEX_HEAD_BYTES = 8

/** The records of that store's state database, all of which are still in LevelDB's log. */
const state = new MemoryState()
for (const { parts } of readLevelLog(store.get('/store/state/000003.log')!).records) {
  const batch = new VarintReader(Buffer.concat(parts), BATCH_HEAD_BYTES)
  while (!batch.isAtEnd) {
    const isPut = batch.number() === 1
    const change = { key: batch.slice(), value: isPut ? batch.slice() : null }
    await state.write([change], { sync: false })
  }
}
const records = Array.from(
  state.pairs,
  ([key, value]) => [Buffer.from(key, 'hex'), value] as const
).filter(([key]) => RECORD_TYPES.get(key.toString('latin1', 0, 1))?.load !== undefined)
const LOADED_KINDS = [...RECORD_TYPES].flatMap(([kind, { load }]) =>
  load === undefined ? [] : kind
)

const { disk } = await platformWith([])
const dumped = await dumpState(disk, state, '/dump')
const dump = await disk.readFile('/dump')
const install = { statePath: '/dump', index: dumped.index, firstIndex: 1, firstPosition: 0 }

/** Returns the rows of a block of a bucket's index, before their compression. */
function indexRows(random: SeededRandom): Buffer {
  let rows = Buffer.alloc(0)
  const writer = new IndexWriter(block => {
    rows = inflateRawSync(block.subarray(INDEX_HEAD_BYTES))
  })
  const view = new StoredMessageView()
  for (const message of random.list(1, 5, () => sampleMessage(random))) {
    view.read(message, 0, message.length)
    view.physicalOffset = 0
    writer.add(view)
  }
  writer.flush()
  return rows
}

function indexBlock(rows: Buffer): Buffer {
  const packed = deflateRawSync(rows, { level: 1 })
  const block = Buffer.concat([Buffer.alloc(INDEX_HEAD_BYTES), packed, Buffer.alloc(KIB)])
  block.writeUInt32BE(packed.length, 0)
  block.writeUInt32BE(KIB, 4)
  return block
}

const CATALOG = Buffer.from('{"log":[[0,900,0,7]],"sorted":[[0,900,0,7]],"state":[[0,100,0,7]]}')

export const parsers: readonly Parser[] = [
  folderParser({
    name: 'raft-log',
    bytesMax: 16 * MIB,
    words: ['LDMQ', 'LDMB', '\x00', '\xff'],
    files: below('/store/raft/'),
    read: platform => inspectLog({ ...platform, directory: '/store/raft', bootId: 'boot' }),
    handled: [Error]
  }),
  folderParser({
    name: 'leveldb',
    bytesMax: 8 * MIB,
    files: below('/store/state/'),
    read: async ({ disk }) => (await checkLevel(disk, '/store/state')).faults.length === 0,
    handled: []
  }),
  {
    name: 'state-dump',
    bytesMax: 16 * MIB,
    sample: () => dump,
    async parse(bytes) {
      const { disk } = await platformWith([['/dump', bytes]])
      await loadState(disk, new MemoryState(), install as PendingInstall, 'boot')
    },
    handled: [Error]
  },
  {
    // The input is the length of the key in one byte, the key and the value.
    name: 'state-records',
    bytesMax: MIB,
    words: JSON_WORDS,
    sample(random) {
      const [key, value] = random.pick(records)
      const bytes = Buffer.concat([Buffer.of(key.length), key, value])
      // This reaches the tables of which the store has no record.
      if (random.chance(1 / 2)) bytes.write(random.pick(LOADED_KINDS), 1)
      return bytes
    },
    parse(bytes) {
      const valueAt = 1 + (bytes[0] ?? 0)
      createTables().load(bytes.subarray(1, valueAt), bytes.subarray(valueAt))
    },
    handled: [Error]
  },
  {
    name: 'key-index',
    bytesMax: 16 * MIB,
    sample: () => keyRun!,
    async parse(bytes) {
      const { disk } = await platformWith([['/run', bytes]])
      const run = { sequence: 1, records: Math.floor(keyRun!.length / RECORD_BYTES) } as RunRecord
      await scanRun(await disk.open('/run'), run, () => {})
    },
    handled: [RunDamagedError]
  },
  {
    name: 'bucket-index',
    bytesMax: 64 * MIB,
    sample: indexRows,
    seal: indexBlock,
    parse(bytes, turn) {
      const reader = new IndexReader()
      for (const block of blocksOf(bytes)) {
        reader.read(block, row => row.addKeys({ add: () => {} }))
        turn()
      }
    },
    handled: [Error]
  },
  {
    name: 'bucket-directory',
    bytesMax: MIB,
    sample: random =>
      encodeDirectory(
        0,
        [1, 2, 3].map(n => ({ end: n * 100, crc: n, key: n })),
        random.bytes(16)
      ),
    seal: leadingCrc(crc32(nameOf(0))),
    parse(bytes) {
      const directory = Directory.decode(0, bytes)
      return (
        directory && [
          directory.blocksOfTopic(2),
          directory.blockAfter(0, KIB),
          directory.pageOf(50)
        ]
      )
    },
    handled: [Error]
  },
  {
    name: 'bucket-checksums',
    bytesMax: MIB,
    sample: () => encodeSums('part', { entryPosition: 0, crcs: [1, 2, 3] }),
    seal: leadingCrc(crc32('part')),
    parse: bytes => decodeSums('part', bytes),
    handled: []
  },
  {
    name: 'backup-catalog',
    // A backup of 25 GB. The format has no limit, and the time grows in proportion.
    bytesMax: 64 * KIB,
    words: [...JSON_WORDS, '[0,9,0,7],'],
    sample: (random, bytes) => Buffer.concat([Buffer.alloc(4), variedJson(random, CATALOG, bytes)]),
    seal: leadingCrc(),
    parse: bytes => readCatalog({ read: async () => bytes }, { index: 1, timeMs: 1 }),
    handled: [Error]
  },
  textParser({
    name: 'mqtt-packet-ids',
    bytesMax: 256 * KIB,
    texts: ['7,9-12'],
    words: [...',-9', '1-65535,'],
    parse: text => new Set(readIds(text)),
    handled: [Error]
  })
]
