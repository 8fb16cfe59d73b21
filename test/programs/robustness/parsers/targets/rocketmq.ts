/** What a migration reads from RocketMQ: its replication stream and its store. */

import { readFileSync } from 'node:fs'
import { gunzipSync } from 'node:zlib'
import {
  ledgerRecordAt,
  type RecordReader,
  recordAt
} from '../../../../../src/migration/files/records.ts'
import { SourceError } from '../../../../../src/migration/files/sourceLog.ts'
import { planImport } from '../../../../../src/migration/index.ts'
import { HaLink } from '../../../../../src/migration/live/links/haLink.ts'
import { RecordBuffer } from '../../../../../src/migration/live/links/recordBuffer.ts'
import type { Network, ReceiveBuffer } from '../../../../../src/platform/index.ts'
import { putInt32, putInt64 } from '../../../../../src/protocol/index.ts'
import { FakeClock } from '../../../../helpers/fakeClock.ts'
import { filesOf, folderParser } from '../damagedFolder.ts'
import { inChunks, KIB, MIB, type Parser } from '../parser.ts'
import { JSON_WORDS, PROPERTY_WORDS } from '../samples.ts'

const START = 100
const recorded = (name: string): Buffer => gunzipSync(readFileSync(`test/vectors/store/${name}.gz`))

/** Returns what a master sends to a slave or, in controller mode, to a learner. */
function transfers(isLearner: boolean, sizes: readonly number[]): Buffer {
  const frames = isLearner ? [Buffer.alloc(20)] : []
  let offset = START
  for (const size of sizes) {
    const head = Buffer.alloc(isLearner ? 36 : 12)
    putInt64(head, isLearner ? 8 : 0, offset)
    putInt32(head, isLearner ? 4 : 8, size)
    frames.push(head, Buffer.alloc(size))
    offset += size
  }
  return Buffer.concat(frames)
}

function haParser(name: string, isLearner: boolean): Parser {
  return {
    name,
    bytesMax: 8 * MIB,
    sample: (random, bytes) =>
      transfers(
        isLearner,
        random.list(1, 4, () => random.below(bytes >> 1))
      ),
    parse(bytes, turn) {
      let receiver: ReceiveBuffer
      const ignore = (): void => {}
      const onData = (given: ReceiveBuffer): void => {
        receiver = given
      }
      const socket = {
        onData,
        onConnect: ignore,
        onClose: ignore,
        write: ignore,
        pause: ignore,
        destroy: ignore
      }
      const network = { connect: () => socket } as unknown as Network
      const link = new HaLink({
        clock: new FakeClock(),
        network,
        host: '',
        port: 0,
        position: START,
        isLearner
      })
      inChunks(bytes, turn, chunk => receiver.received(chunk.copy(receiver.nextSpace())))
      return !link.hasFailed
    },
    handled: []
  }
}

function logParser(name: string, reader: RecordReader, log: Buffer): Parser {
  return {
    name,
    // A record may claim any size, and a master never stops sending.
    bytesMax: 64 * MIB,
    sample: (random, bytes) => log.subarray(0, bytes + random.below(2 * KIB)),
    parse(bytes, turn) {
      const records = new RecordBuffer(reader, 0)
      inChunks(bytes, turn, chunk => records.add(chunk))
    },
    handled: [SourceError]
  }
}

export const parsers: readonly Parser[] = [
  haParser('ha-slave', false),
  haParser('ha-learner', true),
  logParser('commit-log', recordAt, recorded('commitlog-00000000000000000000')),
  logParser('dledger-log', ledgerRecordAt, recorded('dledger-data-head')),
  ...['master-5.3.3', 'light-5.5.0'].map(name =>
    folderParser({
      name: `store-${name}`,
      bytesMax: MIB,
      words: [...JSON_WORDS, ...PROPERTY_WORDS],
      files: filesOf(`${name}.tgz`, /^store\/(config\/.*json|commitlog|consumequeue|checkpoint)/),
      read: platform => planImport({ platform, root: '/store', progress: () => {} }),
      // The command ends with the reason.
      handled: [Error]
    })
  )
]
