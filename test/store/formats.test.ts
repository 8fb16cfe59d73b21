// tier: fast
import fc from 'fast-check'
import { encodeHost, storedMessageSize, writeStoredMessage } from '../../src/protocol/index.ts'
import {
  encodeCatalog,
  logPart,
  readCatalog,
  statePart
} from '../../src/store/backup/backupFiles.ts'
import { PackedChanges } from '../../src/store/database/packedChanges.ts'
import {
  getPosition,
  getSizeAfter,
  putPositionAndSize
} from '../../src/store/database/packedPosition.ts'
import { decodeQueue, encodeQueue } from '../../src/store/database/tablesCodec.ts'
import {
  decodeLast,
  encodeLast,
  keyName,
  LAST_BYTES,
  queueIdOf
} from '../../src/store/features/compaction/records.ts'
import { PackedRows } from '../../src/store/features/keyed/packedRows.ts'
import * as pop from '../../src/store/features/pop/popCodec.ts'
import type { PopCheckpointRecord } from '../../src/store/features/pop/popTypes.ts'
import { decodeTimers, encodeTimers } from '../../src/store/features/timers/timers.ts'
import {
  decodeChecks,
  decodeTransaction,
  encodeChecks,
  encodeTransaction
} from '../../src/store/features/transactions/transactions.ts'
import {
  decodeOffsets,
  decodeRecord,
  encodeOffsets,
  encodeRecord
} from '../../src/store/metadata/offsetsCodec.ts'
import { StoredMessageView } from '../../src/store/parts.ts'
import { Directory, encodeDirectory } from '../../src/store/sorted/directory.ts'
import { decodeCommands, encodeCommand } from '../../src/store/tables/commandCodec.ts'
import {
  encodeSendIds,
  SEND_ID_BYTES,
  sendIdsHead,
  takeSendIds
} from '../../src/store/tables/sendIdCodec.ts'
import { IndexReader, IndexWriter } from '../../src/tiered/indexBlocks.ts'
import { decodeSums, encodeSums } from '../../src/tiered/layout.ts'
import {
  buffers,
  few,
  int32,
  lengths,
  maybe,
  name,
  positions,
  testFormat,
  texts,
  uint32,
  uint53,
  upTo,
  within
} from '../helpers/roundTrips.ts'

const NAME_BYTES_MAX = 65_535
const longName = texts(255, NAME_BYTES_MAX)

testFormat('commands in an entry', {
  values: few(
    fc.record({
      type: fc.constant('putValue' as const),
      room: name,
      key: longName,
      value: fc.option(longName)
    })
  ),
  roundTrip(commands) {
    const bytes = Buffer.concat(commands.map(encodeCommand))
    return decodeCommands(bytes, 0, bytes.length)
  }
})

testFormat('committed offsets', {
  values: few(fc.record({ group: longName, topic: longName, queueId: uint32, offset: uint53 })),
  fits: offsets => offsets.every(({ group, topic }) => within(NAME_BYTES_MAX, group, topic)),
  roundTrip: offsets =>
    (decodeOffsets(encodeOffsets(offsets)) as { offsets: typeof offsets }).offsets
})

testFormat("the record of a group's offsets", {
  values: few(fc.tuple(uint32, uint53)).map(pairs => new Map(pairs)),
  roundTrip: queues => decodeRecord(encodeRecord(queues))
})

testFormat('the id of a send', {
  values: fc.record({
    producerId: upTo(2 ** 48),
    sequence: upTo(2 ** 48),
    physicalOffset: upTo(2 ** 32),
    messages: upTo(2 ** 16)
  }),
  fits: id =>
    Math.max(id.producerId, id.sequence) < 2 ** 48 &&
    id.physicalOffset < 2 ** 32 &&
    id.messages < 2 ** 16,
  roundTrip(id) {
    const command = encodeSendIds([id], sendIdsHead(5))
    const bytes = takeSendIds(decodeCommands(command, 0, command.length))!
    return {
      producerId: bytes.readUIntBE(0, 6),
      sequence: bytes.readUIntBE(6, 6),
      physicalOffset: bytes.readUInt32BE(12),
      messages: bytes.readUInt16BE(SEND_ID_BYTES - 2)
    }
  }
})

testFormat('the record of a queue', {
  values: fc.record({
    ...{ topic: longName, queueId: uint32, minOffset: uint53, maxOffset: uint53 },
    ...{ syncedOffset: uint53, maxCrc: uint32, syncedCrc: uint32, checkedFrom: uint53 },
    lacksFrom: uint53
  }),
  roundTrip(queue) {
    const { key, value } = encodeQueue(queue)
    return decodeQueue(Buffer.from(key), Buffer.from(value!))
  }
})

testFormat('a position with a size', {
  values: fc.record({ position: positions, size: fc.oneof(upTo(2 ** 27 - 1), upTo(2 ** 27)) }),
  fits: ({ position, size }) => Number.isSafeInteger(position) && size < 2 ** 27,
  roundTrip({ position, size }) {
    const bytes = Buffer.alloc(10)
    putPositionAndSize(bytes, 0, position, size)
    return { position: getPosition(bytes, 0), size: getSizeAfter(bytes, 0) }
  }
})

testFormat('packed changes of the database', {
  values: few(fc.record({ key: buffers(254), value: fc.option(buffers(254)) })),
  fits: changes => changes.every(({ key, value }) => within(254, key, value ?? '')),
  roundTrip(changes) {
    const packed = new PackedChanges()
    for (const { key, value } of changes) packed.push(key, value)
    return [...packed]
  }
})

const popRef = {
  group: longName,
  topic: longName,
  queueId: uint32,
  startOffset: uint53,
  popTime: uint53
}
/** Ascending offsets, whose number and span reach beyond their limits. */
const popOffsets = fc
  .record({ first: upTo(2 ** 52), count: lengths(255), span: fc.oneof(upTo(1_000), upTo(2 ** 32)) })
  .map(({ first, count, span }) =>
    Array.from({ length: count }, (_, at) => first + Math.floor((span * at) / (count - 1 || 1)))
  )
const job = {
  destination: fc.constantFrom('queue' as const, 'deadLetter' as const),
  failure: maybe(fc.record({ reason: name, stack: longName }))
}

interface Popped {
  readonly group: string
  readonly topic: string
  readonly offsets?: readonly number[]
  readonly failure?: { readonly stack: string } | undefined
}

function fitsPop({ group, topic, offsets = [0], failure }: Popped): boolean {
  const span = Math.max(...offsets) - Math.min(...offsets)
  return (
    within(NAME_BYTES_MAX, group, topic, failure?.stack ?? '') &&
    offsets.length <= 255 &&
    span < 2 ** 32
  )
}

testFormat('a popped batch', {
  values: fc.record({
    ...popRef,
    ...{ invisibleMs: uint53, expectedOffset: uint53, nextOffset: uint53, position: uint53 },
    ...{ offsets: popOffsets, attempt: uint32, gateway: maybe(uint32) }
  }),
  fits: fitsPop,
  roundTrip: batch => pop.decodePoppedBatch(pop.encodePoppedBatch(batch))
})

testFormat('acknowledgements, whose offsets are in any order', {
  values: few(
    fc.record({
      ...popRef,
      offsets: popOffsets.chain(all => fc.shuffledSubarray(all, { minLength: all.length }))
    })
  ),
  fits: acks => acks.every(fitsPop),
  expected: acks => acks.map(ack => ({ ...ack, offsets: ack.offsets.toSorted((a, b) => a - b) })),
  roundTrip: acks => pop.decodeAcks(pop.encodeAcks(acks))
})

testFormat('the change of a lease', {
  values: fc.record({
    ...popRef,
    ...job,
    ...{ offset: uint53, newPopTime: uint53, newInvisibleMs: uint53, failures: uint32 },
    ...{ gateway: maybe(uint32.filter(Boolean)), attempt: maybe(uint32.filter(Boolean)) }
  }),
  fits: fitsPop,
  roundTrip: change => pop.decodeChange(pop.encodeChange(change))
})

testFormat('the record of a popped batch', {
  values: fc.record({
    ...popRef,
    ...job,
    ...{ group: name, topic: name, invisibleMs: uint53, position: uint53, left: uint32 },
    ...{
      offsets: popOffsets,
      failures: maybe(uint32),
      copies: maybe(few(fc.tuple(uint53, uint53), 1))
    }
  }),
  fits: fitsPop,
  roundTrip(record) {
    // Through the format of each feature level.
    return [4, 5].reduce<PopCheckpointRecord>((each, level) => {
      const { key, value } = pop.encodeCheckpointRecord(each, false, level)
      return pop.decodeCheckpointRecord(Buffer.from(key), Buffer.from(value!))
    }, record)
  }
})

testFormat('an open transaction', {
  values: fc.record({
    ...{ physicalOffset: uint53, storedMs: uint53, immunityMs: uint53, checks: uint32 },
    ...{ checkedMs: uint53, group: longName, topic: longName, copyPosition: uint53 }
  }),
  roundTrip: open => decodeTransaction(open.physicalOffset, encodeTransaction(open))
})

testFormat('checks of transactions', {
  values: few(fc.record({ physicalOffset: uint53, times: uint32 })),
  roundTrip: checks => decodeChecks(encodeChecks(checks))
})

testFormat('timers', {
  values: few(fc.record({ dueMs: uint53, position: uint53 })),
  roundTrip: timers => decodeTimers(encodeTimers(timers))
})

testFormat("a key's last message", {
  values: fc.record({
    ...{ offset: uint53, position: uint53, size: upTo(2 ** 31 - 1), tags: int32 },
    ...{ isCopy: fc.constant(false), usesQuota: fc.boolean() }
  }),
  roundTrip: last => decodeLast(encodeLast(last, Buffer.alloc(LAST_BYTES)))
})

testFormat('the queue in the name of a key', {
  values: upTo(2 ** 17),
  fits: queueId => queueId < 2 ** 16,
  roundTrip: queueId => queueIdOf(keyName(queueId, Buffer.from('k'), 0, 1))
})

testFormat('a packed row', {
  values: fc.array(
    fc.oneof(
      uint53,
      upTo(260),
      fc.double({ noNaN: true }).filter(Boolean),
      texts(250, 65_535),
      fc.constant(undefined)
    ),
    { minLength: 1 }
  ),
  roundTrip(fields) {
    const rows = new PackedRows()
    rows.write(3, fields)
    const row = rows.read(3)!
    return fields.map(field => {
      if (!row.isPresent()) return undefined
      return typeof field === 'string' ? row.text() : row.number()
    })
  }
})

testFormat('the directory of a sorted window', {
  values: few(fc.record({ end: upTo(2 ** 32), crc: uint32, key: upTo(2 ** 48) }), 1),
  fits: blocks => blocks.every(({ end, key }) => end < 2 ** 32 && key < 2 ** 48),
  expected: blocks => blocks.map(({ end, key }) => ({ end, key })),
  roundTrip(blocks) {
    const directory = Directory.decode(0, encodeDirectory(0, blocks, Buffer.alloc(8)))!
    return Array.from({ length: directory.blocks }, (_, at) => ({
      end: directory.startOf(at + 1),
      key: directory.keyOf(at)
    }))
  }
})

const POINT = { index: 7, timeMs: 8 }
const catalogRow = fc.tuple(uint53, positions, uint53, fc.option(uint32))
const logParts = few(catalogRow.map(row => logPart(...row)))

testFormat('the catalog of a backup', {
  values: fc.record({
    log: logParts,
    sorted: maybe(logParts),
    state: few(catalogRow.map(row => statePart(POINT, ...row))),
    verifiedUntil: uint53
  }),
  fits: ({ log, sorted = [], state }) =>
    [...log, ...sorted, ...state].every(({ end }) => Number.isSafeInteger(end)),
  roundTrip(catalog) {
    const bytes = encodeCatalog(catalog)
    return readCatalog({ read: async () => bytes }, POINT)
  }
})

testFormat('the checksums of a part in a bucket', {
  values: fc.record({ entryPosition: uint53, crcs: few(upTo(2 ** 32)) }),
  fits: ({ crcs }) => crcs.every(crc => crc < 2 ** 32),
  roundTrip: sums => decodeSums('part', encodeSums('part', sums))
})

testFormat('the index of a part in a bucket', {
  values: few(
    fc.record({
      topic: texts(127, 255),
      queueId: upTo(65_535),
      queueOffset: upTo(2 ** 52),
      storeTimestamp: upTo(2 ** 52)
    })
  ),
  roundTrip(messages) {
    const read: object[] = []
    const reader = new IndexReader()
    const writer = new IndexWriter(block =>
      reader.read(block, ({ topic, queueId, queueOffset, storeTimestamp }) =>
        read.push({ topic: String(topic), queueId, queueOffset, storeTimestamp })
      )
    )
    let position = 0
    for (const message of messages) {
      const bytes = storedMessageOf(message)
      bytes.writeUInt32BE(position, PHYSICAL_OFFSET_LOW_AT)
      position += bytes.length
      const view = new StoredMessageView()
      view.read(bytes, 0, bytes.length)
      writer.add(view)
    }
    writer.flush()
    return read
  }
})

const PHYSICAL_OFFSET_LOW_AT = 32

function storedMessageOf(given: {
  topic: string
  queueId: number
  queueOffset: number
  storeTimestamp: number
}): Buffer {
  const [host, empty] = [encodeHost('10.0.0.1', 1), Buffer.alloc(0)]
  const message = {
    ...given,
    ...{ flag: 0, sysFlag: 0, bornTimestamp: 0, reconsumeTimes: 0, preparedTransactionOffset: 0 },
    ...{ topicBytes: Buffer.from(given.topic), bornHost: host, storeHost: host },
    ...{ body: empty, properties: empty }
  }
  const bytes = Buffer.alloc(storedMessageSize(message))
  writeStoredMessage(bytes, 0, message)
  return bytes
}
