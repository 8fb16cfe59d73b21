// tier: fast
import { deepStrictEqual, ok } from 'node:assert'
import { readFile } from 'node:fs/promises'
import fc from 'fast-check'
import t from 'tap'
import { createRealPlatform, type DiskFile } from '../../../src/platform/index.ts'
import {
  putPhysicalOffset,
  storedMessageSize,
  writeStoredMessage
} from '../../../src/protocol/index.ts'
import { MovedDamagedError, MovedFile, type Share } from '../../../src/store/moved/movedFile.ts'
import { MovedWriter } from '../../../src/store/moved/movedWriter.ts'
import { StoredMessageView } from '../../../src/store/storedMessageView.ts'
import { HOST } from '../helpers.ts'

const { clock } = createRealPlatform()
/** Beyond 32 bits, as the positions of an old log are. */
const SEGMENT = { first: 2 ** 40, end: 2 ** 40 + 2 ** 30 }
const SHARES: Share[] = [['T', 0, SEGMENT.first, SEGMENT.first + 1, 2]]

interface Given {
  readonly queueId: number
  readonly bodyBytes: number
  /** Bytes of the log before the message that are not kept. */
  readonly gap: number
  readonly endsWindow: boolean
}

/** Returns the file, and its messages in log order. */
async function write(given: readonly Given[]): Promise<{ file: Buffer; messages: Buffer[] }> {
  const chunks: Buffer[] = []
  const target = { write: async (buffers: Buffer[]) => void chunks.push(Buffer.concat(buffers)) }
  // Each `drain` ends a window of this size.
  const writer = new MovedWriter(clock, target as unknown as DiskFile, 1)
  const messages: Buffer[] = []
  const view = new StoredMessageView()
  let position = SEGMENT.first
  for (const [n, { queueId, bodyBytes, gap, endsWindow }] of given.entries()) {
    const fields = {
      ...{ topicBytes: Buffer.from('T'), queueId, queueOffset: n, flag: 0, sysFlag: 0 },
      ...{ bornTimestamp: 1, bornHost: HOST, storeTimestamp: 2, storeHost: HOST },
      ...{ reconsumeTimes: 0, preparedTransactionOffset: 0, properties: Buffer.alloc(0) },
      body: Buffer.alloc(bodyBytes, n + 1)
    }
    const bytes = Buffer.alloc(storedMessageSize(fields))
    writeStoredMessage(bytes, 0, fields)
    putPhysicalOffset(bytes, 0, position + gap)
    position += gap + bytes.length
    view.read(bytes, 0, bytes.length)
    writer.add(view, queueId)
    messages.push(bytes)
    if (endsWindow) await writer.drain()
  }
  await writer.finish(SEGMENT, SHARES)
  return { file: Buffer.concat(chunks), messages }
}

function open(bytes: Buffer, segment = SEGMENT): MovedFile {
  return new MovedFile(segment, bytes.length, async (at, length) => bytes.subarray(at, at + length))
}

async function scan(file: MovedFile, into: Buffer[] = []): Promise<Buffer[]> {
  await file.scan({
    message: ({ bytes, at, size }) => void into.push(Buffer.from(bytes.subarray(at, at + size))),
    pause: async () => {}
  })
  return into
}

function isDamaged(read: Promise<unknown>): Promise<boolean> {
  return read.then(
    () => false,
    error => (error instanceof MovedDamagedError ? true : Promise.reject(error))
  )
}

/** A verification must find the damage. A scan must find it too, unless it reads all correctly. */
async function assertDetected(bytes: Buffer, messages: readonly Buffer[]): Promise<void> {
  ok(await isDamaged(open(bytes).verify()))
  const read: Buffer[] = []
  const hasFailed = await isDamaged(scan(open(bytes), read))
  deepStrictEqual(read, hasFailed ? messages.slice(0, read.length) : messages)
}

const SAMPLE: Given[] = [
  { queueId: 1, bodyBytes: 3, gap: 64, endsWindow: false },
  { queueId: 0, bodyBytes: 0, gap: 0, endsWindow: false },
  { queueId: 1, bodyBytes: 5, gap: 70_000, endsWindow: true },
  { queueId: 0, bodyBytes: 1, gap: 9, endsWindow: false }
]
/** `SAMPLE` in version 1 of the format. Users have such files, so never change it. */
const VERSION_1 = 'test/store/testdata/movedFile1.hex'

const givens = fc.array(
  fc.record({
    queueId: fc.nat(3),
    bodyBytes: fc.oneof({ weight: 9, arbitrary: fc.nat(200) }, fc.nat(70_000)),
    gap: fc.oneof(fc.constant(0), fc.nat(2 ** 24)),
    endsWindow: fc.nat(5).map(n => n === 0)
  }),
  { maxLength: 30, size: 'max' }
)

t.test('the bytes of version 1 are written and read as they were', async t => {
  const { file, messages } = await write(SAMPLE)
  const pinned = Buffer.from((await readFile(VERSION_1, 'utf8')).replaceAll('\n', ''), 'hex')
  t.strictSame(await scan(open(pinned)), messages)
  t.equal(file.toString('hex'), pinned.toString('hex'))
})

t.test('a file returns its messages in log order, and its shares', async t => {
  const holds = async (given: Given[]): Promise<void> => {
    const { file, messages } = await write(given)
    await open(file).verify()
    deepStrictEqual(await scan(open(file)), messages)
    deepStrictEqual((await open(file).contents()).shares, SHARES)
  }
  await t.resolves(fc.assert(fc.asyncProperty(givens, holds), { seed: 1, numRuns: 40 }))
})

t.test('a changed or cut file never returns other messages', async t => {
  const holds = async (given: Given[], where: number, mask: number): Promise<void> => {
    const { file, messages } = await write(given)
    const at = where % file.length
    await assertDetected(file.subarray(0, at), messages)
    file[at]! ^= mask
    await assertDetected(file, messages)
  }
  const property = fc.asyncProperty(givens, fc.nat(), fc.integer({ min: 1, max: 255 }), holds)
  await t.resolves(fc.assert(property, { seed: 1, numRuns: 40 }))
})

t.test('the checksums cover every byte, the length and the name', async t => {
  const { file, messages } = await write(SAMPLE)
  for (let at = 0; at < file.length; at++) {
    await assertDetected(file.subarray(0, at), messages)
    const changed = Buffer.from(file)
    changed[at]! ^= 1 << (at % 8)
    await assertDetected(changed, messages)
  }
  t.ok(await isDamaged(scan(open(file, { ...SEGMENT, first: 0 }))))
})
