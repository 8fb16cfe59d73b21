// tier: fast
import { crc32 } from 'node:zlib'
import t from 'tap'
import {
  encodeManifest,
  LogCopy,
  logPart,
  type Manifest,
  STATE_NAME
} from '../../../src/raft/log/index.ts'
import { SnapshotReceiver } from '../../../src/raft/node/snapshots/snapshotReceiver.ts'
import type { FileRange, FileRangeReply } from '../../../src/raft/wire/index.ts'
import { MemoryDisk } from '../../helpers/memoryDisk.ts'
import { RecordingLogger } from '../../helpers/recordingLogger.ts'
import { DIRECTORY, Process, SEGMENT_BYTES } from '../log/harness.ts'

const STATE = Buffer.from('the state')

/** Returns a receiver to which n1 offers a log of one entry. */
async function offered(change: Partial<Manifest> = {}, disk = new MemoryDisk()) {
  const source = await Process.start(new MemoryDisk())
  const { bytes: entry } = source.append(100)
  await source.written()
  const manifest: Manifest = {
    version: 1,
    snapshotId: 's1',
    index: 1,
    segmentBytes: SEGMENT_BYTES,
    stateBytes: STATE.length,
    stateCrc: crc32(STATE),
    configurationIndex: 0,
    configuration: { version: 1, clusterId: 'c1', members: [] },
    ...(await logPart(source.log, 1, SEGMENT_BYTES))
  }
  const requests: FileRange[] = []
  const outcomes: string[] = []
  const logger = new RecordingLogger()
  const receiver = new SnapshotReceiver({
    clock: source.clock,
    disk: disk.mount(),
    logger,
    directory: DIRECTORY,
    segmentBytes: SEGMENT_BYTES,
    plan: async () => 'copy',
    discard: () => outcomes.push('discard'),
    hasEntry: () => false,
    requestChunk: (_, range) => requests.push(range),
    copied: () => outcomes.push('copied'),
    abandoned: (_, reason) => outcomes.push(reason)
  })
  receiver.begin('n1', manifest, encodeManifest({ ...manifest, ...change }))
  /** Responds to the next request, by default correctly. */
  async function respond(change: Partial<FileRangeReply> = {}, bytes?: Buffer, from = 'n1') {
    await source.until('a chunk is requested', () => requests.length > 0)
    const range = requests.splice(0).at(-1)!
    const payload = bytes ?? (range.name === STATE_NAME ? STATE : entry)
    const reply = { ...range, gone: false, crc: crc32(payload), ...change } as FileRangeReply
    receiver.reply(from, reply, payload)
  }
  async function outcome(): Promise<string> {
    await source.until('the copy has ended', () => outcomes.length > 0)
    return outcomes.join()
  }
  return { receiver, manifest, source, logger, entry, outcomes, respond, outcome }
}

t.test('a snapshot that cannot be used is abandoned before anything is fetched', async t => {
  t.match(await (await offered({ snapshotId: 's2' })).outcome(), /cannot be understood/)
  t.match(await (await offered({ segmentBytes: 4096 })).outcome(), /segments have 4096 bytes/)
})

t.test('a chunk that is damaged, or not the requested one, is requested again', async t => {
  const { source, logger, respond, outcome } = await offered()
  const other = Buffer.alloc(164)
  for (const [change, from] of [
    [{ crc: 1 }, 'n1'],
    [{ offset: 1 }, 'n1'],
    [{ snapshotId: 's0' }, 'n1'],
    [{}, 'n2']
  ] as const) {
    await respond(change, other, from)
    source.clock.advance(24_000)
  }
  for (let chunk = 0; chunk < 2; chunk++) await respond()
  t.equal(await outcome(), 'copied')
  t.strictSame(
    logger.messages('warn').map(line => line.slice(0, 7)),
    ['LMQ1054']
  )
})

t.test('a file that differs from the offer is fetched three times at most', async t => {
  const { entry, respond, outcome } = await offered()
  for (let attempt = 0; attempt < 3; attempt++) await respond({}, Buffer.from(entry).fill(0, 100))
  t.match(await outcome(), /entry 1/)
})

t.test('a copy is removed once its entries are committed here', async t => {
  const disk = new MemoryDisk()
  const { receiver, source, outcomes, respond } = await offered({}, disk)
  await respond()
  await source.rest(50)
  receiver.committed(0)
  t.equal(receiver.progress.length, 1)
  receiver.committed(1)
  await receiver.stop()
  t.strictSame([disk.paths(), outcomes], [[], []])
})

// Found by seed 2025069757.
for (const cause of ['a stop', 'a newer offer'])
  t.test(`${cause} ends a fetch that is reading the disk`, async t => {
    const { receiver, manifest, source, respond, outcome } = await offered()
    const newer = { ...manifest, snapshotId: 's2' }
    const { nextMissing } = LogCopy.prototype
    let isStopped = false
    const reads = t.capture(
      LogCopy.prototype,
      'nextMissing',
      function (this: LogCopy, bytes: number) {
        reads.restore()
        if (cause === 'a newer offer') receiver.begin('n1', newer, encodeManifest(newer))
        else
          void receiver.stop().then(() => {
            isStopped = true
          })
        return nextMissing.call(this, bytes)
      }
    )
    if (cause === 'a stop') {
      await t.resolves(source.until('it has stopped', () => isStopped))
      return
    }
    for (let chunk = 0; chunk < 2; chunk++) await respond()
    t.equal(await outcome(), 'copied')
    t.equal(receiver.manifest?.snapshotId, 's2')
  })
