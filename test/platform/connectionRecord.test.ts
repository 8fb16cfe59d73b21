// tier: fast
import t from 'tap'
import {
  ConnectionRecord,
  RECORD_BYTES,
  readConnectionRecord
} from '../../src/platform/sockets/connectionRecord.ts'
import { fill } from '../../src/platform/sockets/receiveBuffer.ts'

const ID = 7
const START = 100

/** Returns the record of a connection whose frames end with a full stop. */
function connection(memory = Buffer.alloc(RECORD_BYTES), id = ID) {
  const space = Buffer.alloc(RECORD_BYTES)
  let text = ''
  const record: ConnectionRecord = new ConnectionRecord(
    memory,
    id,
    { read: START, written: START },
    {
      nextSpace: () => space,
      received(bytes) {
        text += space.toString('latin1', 0, bytes)
        record.handled(text.length - text.lastIndexOf('.') - 1)
      }
    }
  )
  record.handled(0)
  const afterCrash = (read: number, written: number) =>
    readConnectionRecord(memory, ID, { read: START + read, written: START + written })
  return { memory, record, afterCrash, text: () => text }
}

t.test('a request is open until the kernel has its whole response', async t => {
  const { record, afterCrash } = connection()
  const pull = { code: 11, language: 9, version: 317, opaque: -1, offset: 2 ** 50 }
  record.requested(pull, pull.offset)
  record.requested({ ...pull, code: 10, opaque: 2 }, 0)
  record.responded(2)
  record.writing(50, true)
  t.equal(afterCrash(0, 0)?.requests.length, 2)
  t.equal(afterCrash(0, 49), null, 'further bytes would become part of a message')
  record.flushed()
  t.strictSame(afterCrash(0, 50)?.requests, [pull])
  record.writing(10, false)
  t.equal(afterCrash(0, 60), null)
})

t.test('unhandled input survives, even if the process dies inside its read', async t => {
  const { record, afterCrash } = connection()
  fill(record, Buffer.from('one.tw'))
  t.equal(afterCrash(6, 0)?.input.toString(), 'tw')
  record.nextSpace().write('o.three')
  t.equal(afterCrash(13, 0)?.input.toString(), 'two.three')
})

t.test('a frame that is larger than the record makes it void until its end', async t => {
  const { record, afterCrash, text } = connection()
  const large = '0123456789'.repeat(20_000)
  fill(record, Buffer.from(large))
  t.equal(afterCrash(large.length, 0), null)
  fill(record, Buffer.from('.a'))
  t.equal(afterCrash(large.length + 2, 0)?.input.toString(), 'a')
  t.ok(text() === `${large}.a`)
})

t.test('slots are reused, and too many open requests make the record void', async t => {
  const { record, afterCrash } = connection()
  for (let opaque = 0; opaque < 5000; opaque += 1) {
    record.requested({ code: 11, opaque, language: 0, version: 0 }, 0)
    record.responded(opaque)
    record.flushed()
  }
  t.strictSame(afterCrash(0, 0)?.requests, [])
  for (let opaque = 0; opaque < 5000; opaque += 1)
    record.requested({ code: 11, opaque, language: 0, version: 0 }, 0)
  t.equal(afterCrash(0, 0), null)
})

t.test('no connection gets the requests of another that had its memory', async t => {
  const earlier = connection(undefined, ID - 1)
  earlier.record.requested({ code: 11, opaque: 1, language: 0, version: 0 }, 0)
  t.equal(earlier.afterCrash(0, 0), null)
  t.strictSame(connection(earlier.memory).afterCrash(0, 0)?.requests, [])
})
