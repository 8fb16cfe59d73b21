// tier: fast
import t from 'tap'
import { recordAt } from '../../src/migration/files/records.ts'
import { ReceiveQueue } from '../../src/migration/live/links/receiveQueue.ts'
import { RecordBuffer } from '../../src/migration/live/links/recordBuffer.ts'
import { getTotalSize } from '../../src/protocol/index.ts'
import { RecordedLog } from '../broker/recordedLog.ts'

const log = new RecordedLog([])
for (let n = 0; n < 120; n++) log.add('T', 0, Buffer.alloc(n * 131, n), '')
const messages = log.records.map(({ at, size }) => log.bytes.subarray(at, at + size))

for (const [added, read] of [
  [32_768, Number.POSITIVE_INFINITY],
  [700_001, Number.POSITIVE_INFINITY],
  [4_099, 61],
  [300_000, 100_003]
] as const)
  t.test(`messages survive reused buffers, in parts of ${added} and ${read} bytes`, async t => {
    const queue = new ReceiveQueue()
    const records = new RecordBuffer(recordAt, 0)
    const found: Buffer[] = []
    let sent = 0
    const receive = (): void => {
      const part = Buffer.from(log.bytes.subarray(sent, Math.min(sent + added, log.end)))
      queue.add(part)
      queue.wake()
      sent += part.length
      part.fill(0)
    }
    receive()
    while (records.position < log.end) {
      const part = await queue.read(read)
      // More arrives while a part is in use.
      receive()
      const { bytes, starts } = records.add(part)
      for (const at of starts)
        found.push(Buffer.from(bytes.subarray(at, at + getTotalSize(bytes, at))))
    }
    t.ok(Buffer.concat(found).equals(Buffer.concat(messages)))
  })

t.test('a record with a damaged length is rejected before it fills the memory', async t => {
  const records = new RecordBuffer(recordAt, 0)
  const part = Buffer.alloc(1024 * 1024, 0x7f)
  t.throws(() => {
    for (let n = 0; n < 40; n++) records.add(part)
  }, /no valid message at 0/)
})
