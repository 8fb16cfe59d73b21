// tier: default
import t from 'tap'
import { ENTRY_HEADER_BYTES, EntryKind, sealEntry } from '../../../src/raft/log/index.ts'
import { receiveEntries } from '../../../src/raft/node/entries.ts'
import { encodeConfiguration, WireError } from '../../../src/raft/wire/index.ts'
import { chain } from '../log/chain.ts'

t.test('entries of a frame', async t => {
  const entries = chain(4)
  const payload = Buffer.concat(entries.map(entry => entry.bytes))

  t.test('are decoded as they were sent, as views', async t => {
    const received = receiveEntries(payload, 5, 4)
    t.strictSame(
      received.entries.map(({ index, position }) => ({ index, position })),
      entries.map(({ index, position }) => ({ index, position }))
    )
    t.equal(received.entries[0]?.bytes.buffer, payload.buffer)
    t.match(received.summaries[3], { index: 8, sizeBytes: 94, configuration: null })
    t.equal(received.summaries[3]?.headerCrc, entries[3]?.bytes.readUInt32BE(60))
  })

  t.test('are rejected when a bit is wrong anywhere', async t => {
    let rejected = 0
    for (let at = 0; at < payload.length; at += 1) {
      const bad = Buffer.from(payload)
      bad[at] = bad[at]! ^ 0x10
      try {
        receiveEntries(bad, 5, 4)
      } catch (error) {
        if (!(error instanceof WireError)) throw error
        rejected += 1
      }
    }
    t.equal(rejected, payload.length)
  })

  t.test('are rejected when cut anywhere, of another index, count or chain', async t => {
    for (let length = 0; length < payload.length; length += 1) {
      if (length === 0) continue
      const cut = payload.subarray(0, length)
      t.throws(() => receiveEntries(cut, 5, 4), WireError, `${length} bytes`)
    }
    t.throws(() => receiveEntries(payload, 6, 4), { message: /entry 5 arrived, expected 6/ })
    t.throws(() => receiveEntries(payload, 5, 3), { message: /4 entries arrived, expected 3/ })
    t.throws(() => receiveEntries(Buffer.alloc(0), 5, 1), WireError)
    const other = chain(2)[1]!
    const swapped = Buffer.concat([chain(1, 4)[0]!.bytes, chain(2, 4)[1]!.bytes, other.bytes])
    t.throws(() => receiveEntries(swapped, 4, 3), WireError)
  })

  t.test('of kind configuration include it decoded', async t => {
    const configuration = {
      version: 1,
      clusterId: 'c1',
      members: [
        {
          id: 'n0',
          uid: 'aa',
          role: 'voter' as const,
          raftAddress: 'h:1',
          brokerAddress: 'h:2',
          priority: 3
        },
        {
          id: 'n1',
          uid: 'bb',
          role: 'learner' as const,
          raftAddress: '',
          brokerAddress: '',
          priority: 0
        }
      ]
    }
    const make = (body: Uint8Array): Buffer => {
      const bytes = Buffer.concat([Buffer.alloc(ENTRY_HEADER_BYTES), body])
      const kind = EntryKind.configuration
      const position = { index: 1, term: 1, position: 0, kind, flags: 0, count: 0, timeMs: 9 }
      return sealEntry(bytes, { ...position, prevCrc: 0 }).bytes
    }
    const { summaries } = receiveEntries(make(encodeConfiguration(configuration)), 1, 1)
    t.strictSame(summaries[0]?.configuration, configuration)
    t.throws(() => receiveEntries(make(Buffer.from('ffff', 'hex')), 1, 1), WireError)
    const nobody = encodeConfiguration({ ...configuration, members: [] })
    t.throws(() => receiveEntries(make(nobody), 1, 1), WireError)
  })
})
