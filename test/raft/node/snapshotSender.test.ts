// tier: fast
import { crc32 } from 'node:zlib'
import t from 'tap'
import { STATE_NAME } from '../../../src/raft/log/index.ts'
import { type SenderHost, SnapshotSender } from '../../../src/raft/node/snapshots/snapshotSender.ts'
import { MemoryDisk } from '../../helpers/memoryDisk.ts'
import { RecordingLogger } from '../../helpers/recordingLogger.ts'
import { DIRECTORY, Process, SEGMENT_BYTES } from '../log/harness.ts'

const STATE = Buffer.from('the state')
const MEMBERS = { index: 0, configuration: { version: 1, clusterId: 'c1', members: [] } }

/** Returns the sender of a log of three segments. It sends 1 000 bytes per second. */
async function sending() {
  const disk = new MemoryDisk()
  const source = await Process.start(disk)
  for (let i = 0; i < 3; i++) source.append(5_000)
  await source.written()
  source.log.commitTo(3)
  source.log.release(3)
  const mounted = disk.mount()
  const outcomes: string[] = []
  const replies: [peer: string, text: string | null][] = []
  const logger = new RecordingLogger()
  const host: SenderHost = {
    ...{ clock: source.clock, disk: mounted, logger, log: source.log },
    ...{ directory: DIRECTORY, segmentBytes: SEGMENT_BYTES, bytesPerSecond: 1_000, name: 's' },
    configurationAt: () => MEMBERS,
    saveState: async path => {
      const file = await mounted.open(path, { create: true })
      await file.write([STATE], 0).finally(() => file.close())
      return { index: 3, bytes: STATE.length, crc: crc32(STATE) }
    },
    ready: (_, { snapshotId }) => outcomes.push(snapshotId),
    failed: (peer, reason) => outcomes.push(`${peer}: ${reason}`),
    reply: (peer, _range, _crc, bytes) => replies.push([peer, bytes === null ? null : `${bytes}`]),
    commitsAreSlow: () => false
  }
  const sender = new SnapshotSender(host)
  /** Resolves to the id of the snapshot, or the reason of the failure, for each peer. */
  async function request(...peers: string[]): Promise<string[]> {
    for (const peer of peers) sender.request(peer)
    await source.until('all have an outcome', () => outcomes.length === peers.length)
    return outcomes.splice(0)
  }
  async function pull(snapshotId: string, name = STATE_NAME): Promise<string | null> {
    sender.pull('n1', { snapshotId, name, offset: 0, length: 9 })
    await source.until('a reply is sent', () => replies.length > 0)
    return replies.pop()![1]
  }
  async function trimTo(segment: number): Promise<void> {
    const { firstIndex, firstPosition } = source.log.segments()[segment]!
    await source.log.trimPrefix(firstIndex, firstPosition)
  }
  async function states(): Promise<string[]> {
    await source.rest(10)
    return (await mounted.list(`${DIRECTORY}/offers`)).map(({ name }) => name)
  }
  const warnings = (): string[] => logger.messages('warn').map(line => line.slice(0, 7))
  return { disk, source, sender, host, replies, request, pull, trimTo, states, warnings }
}

t.test('a snapshot that cannot be created fails for all peers, and leaves no file', async t => {
  const { disk, source, sender, host, request, pull, states } = await sending()
  disk.failNext('write', 'ENOSPC', { path: '/offers/' })
  t.match(await request('n1', 'n2'), [/^n1: .*ENOSPC/, /^n2: .*ENOSPC/])
  host.configurationAt = () => null
  t.strictSame(await request('n1'), ['n1: it does not know the members of the group yet'])
  await t.rejects(source.wait(sender.forBackup()), /does not know the members/)
  t.strictSame(await states(), [])
  t.equal(sender.floor, Number.POSITIVE_INFINITY, 'the log may be trimmed')
  host.configurationAt = () => MEMBERS
  const [id] = await request('n1')
  t.equal(await pull(id!), 'the state')
})

t.test('a chunk that cannot be read is reported as gone, and blocks no trim', async t => {
  const { disk, sender, request, pull, warnings } = await sending()
  const [id] = await request('n1')
  t.not(await pull(id!, String(SEGMENT_BYTES)), null)
  t.equal(sender.progress.length, 1)
  disk.failNext('read', 'EIO', { path: '/offers/' })
  t.equal(await pull(id!), null)
  t.strictSame([warnings(), sender.progress], [['LMQ1056'], []])
  t.equal(await pull(id!, '../hardstate'), null, 'only files of the snapshot are sent')
  t.equal(await pull('unknown'), null)
})

t.test('a peer has four pending requests at most, and none is served after a stop', async t => {
  const { source, sender, replies, request } = await sending()
  const [snapshotId] = (await request('n1')) as [string]
  const range = { snapshotId, name: STATE_NAME, offset: 0, length: 9 }
  for (let i = 0; i < 6; i++) sender.pull('n1', range)
  sender.pull('n2', range)
  await source.until('n2 is served', () => replies.at(-1)?.[0] === 'n2')
  t.equal(replies.splice(0).length, 4 + 1)
  const reads = Array.from({ length: 4 }, () => sender.readForBackup(range))
  await t.rejects(sender.readForBackup(range), /too many requests/)
  await source.wait(Promise.all(reads))
  sender.pull('n1', range)
  sender.stop()
  await source.rest(50)
  t.strictSame(replies, [])
})

t.test(
  'an unused snapshot is removed, and the next one blocks trims only once it is used',
  async t => {
    const { source, sender, request, pull, states, warnings } = await sending()
    await request('n1')
    t.equal(sender.floor, 0)
    source.clock.advance(65_000)
    t.strictSame([await states(), warnings()], [[], ['LMQ1057']])
    const [id] = await request('n1')
    t.equal(sender.floor, Number.POSITIVE_INFINITY)
    await pull(id!, '0')
    t.equal(sender.floor, 0)
  }
)

t.test('a snapshot is reused until the log that it needs is trimmed', async t => {
  const { source, request, trimTo } = await sending()
  t.strictSame([...(await request('n1')), ...(await request('n2'))], ['s-1', 's-1'])
  await source.wait(trimTo(1))
  t.strictSame(await request('n2'), ['s-2'])
})

t.test(
  'a follower that took only the state gets a new snapshot if a trim overtakes it',
  async t => {
    const { source, request, pull, trimTo } = await sending()
    await pull((await request('n1'))[0]!)
    await source.wait(trimTo(1))
    t.strictSame(await request('n1'), ['s-2'])
  }
)

t.test("the rate limit applies on top of the log's growth", async t => {
  const { source, sender, replies, request, pull } = await sending()
  const [snapshotId] = (await request('n1')) as [string]
  await pull(snapshotId)
  source.append(5_000)
  const beganMs = source.clock.monotonicMs()
  for (let i = 0; i < 2; i++) sender.pull('n1', { snapshotId, name: '0', offset: 0, length: 5_000 })
  await source.until('both are served', () => replies.length === 2)
  t.ok(source.clock.monotonicMs() - beganMs < 5_000)
})

t.test("a backup's state is never older than the start of its log", async t => {
  const { source, sender, host, trimTo, states } = await sending()
  const { saveState } = host
  host.saveState = path => saveState(path, false).finally(() => trimTo(1))
  await t.rejects(source.wait(sender.forBackup()), /trimmed concurrently/)
  t.strictSame(await states(), [])
})

t.test('a backup has a snapshot of its own, which the next backup replaces', async t => {
  const { source, sender, request, states } = await sending()
  const read = (snapshotId: string): Promise<Buffer | null> =>
    source.wait(sender.readForBackup({ snapshotId, name: STATE_NAME, offset: 0, length: 9 }))
  await source.wait(sender.forBackup())
  t.strictSame(await request('n1'), ['s-2'])
  await source.wait(sender.forBackup())
  t.strictSame([await read('s-1'), await read('s-3')], [null, STATE])
  t.strictSame(await states(), ['s-2', 's-3'])
})
