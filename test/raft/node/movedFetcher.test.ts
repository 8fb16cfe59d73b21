// tier: fast
/** The repair of a moved file over a link that needs longer for a chunk than the first timeouts. */
import { crc32 } from 'node:zlib'
import t from 'tap'
import { MovedFetcher } from '../../../src/raft/node/snapshots/movedFetcher.ts'
import type { FileRangeReply } from '../../../src/raft/wire/index.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'
import { RecordingLogger } from '../../helpers/recordingLogger.ts'

const CHUNK_MS = 15_000

t.test('a late reply makes the next fetch wait long enough', async t => {
  const clock = new FakeClock()
  const payload = Buffer.from('chunk')
  const fetcher: MovedFetcher = new MovedFetcher({
    clock,
    logger: new RecordingLogger(),
    requestChunk(source, range) {
      const reply = { ...range, crc: crc32(payload), fileBytes: 5, gone: false }
      clock.after(CHUNK_MS, () =>
        fetcher.reply(source, reply as unknown as FileRangeReply, payload)
      )
    }
  })
  const fetch = async () => {
    const fetched = fetcher.fetch('n1', { name: 'file', offset: 0, length: 5, mayBeDamaged: false })
    await new Promise(resolve => setImmediate(resolve))
    clock.advance(60_000)
    return await fetched
  }
  t.equal(await fetch(), 'noReply')
  t.strictSame(await fetch(), { bytes: payload, fileBytes: 5 })
})
