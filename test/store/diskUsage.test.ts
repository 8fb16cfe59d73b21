// tier: fast
/** The arithmetic of a member's disk, on one of 10 000 bytes with limits at 85 % and 90 %. */
import t from 'tap'
import { DiskUsage, type DiskUsageHost } from '../../src/store/retention/diskUsage.ts'
import { SendThrottle } from '../../src/store/retention/sendThrottle.ts'
import { FakeClock } from '../helpers/fakeClock.ts'
import { RecordingLogger } from '../helpers/recordingLogger.ts'

const LOG_START = 100_000

class Member {
  readonly clock = new FakeClock()
  readonly logger = new RecordingLogger()
  readonly throttle = new SendThrottle(this.clock)
  readonly settings = { diskForcePercent: 85, diskFullPercent: 90 }
  readonly tables = { tiered: { isOn: false }, trim: { position: LOG_START } }
  readonly peers: {
    voter: boolean
    diskBytes: number
    active?: true
    trimTo?: number
    freePermille?: number
  }[] = []
  readonly usage: DiskUsage
  totalBytes = 10_000
  isFreeing = false
  /** Content of the file with the baseline. */
  saved: string | null = null
  canSave = true
  /** Measurements of the store's files, each of which takes 100 ms. */
  measurements = 0
  reportedTrimTo = -1
  #logBytes = 0
  #otherBytes = 0

  constructor() {
    const disk = {
      space: async () => ({
        totalBytes: this.totalBytes,
        freeBytes: this.totalBytes - this.#logBytes - this.#otherBytes
      }),
      list: async (path: string) => {
        if (path !== '/store') return [{ name: 'log', bytes: 1e9, takenBytes: this.#logBytes }]
        this.measurements += 1
        this.clock.advance(100)
        return ['raft', 'foreign'].map(name => ({ name, isDirectory: true, bytes: 0 }))
      },
      exists: async () => this.saved !== null,
      readFile: async () => this.saved,
      writeFileAtomic: async (_path: string, bytes: Buffer) => {
        if (!this.canSave) throw new Error('no space')
        this.saved = String(bytes)
      }
    }
    const node = () => ({
      ready: true,
      isFreeing: this.isFreeing,
      hasDiskSpace: !this.peers.some(({ trimTo }) => trimTo),
      log: { startPosition: LOG_START, committedPosition: LOG_START + this.#logBytes },
      status: () => ({ peers: this.peers, membership: 'voter' }),
      spaceSeen: (_space: unknown, trimTo: number) => (this.reportedTrimTo = trimTo)
    })
    const { clock, logger, tables, throttle } = this
    const idle = { moved: { fileBytes: 0, keptBytes: 0 }, trimmer: { isPending: false } }
    const host = { clock, logger, tables, disk, node, throttle, directory: '/store', ...idle }
    this.usage = new DiskUsage(host as unknown as DiskUsageHost, this.settings)
  }

  /** Resolves to the bytes that the log must lose, the foreign bytes, and whether it is full. */
  async check(logBytes: number, otherBytes: number, afterMs = 600_000) {
    this.#logBytes = logBytes
    this.#otherBytes = otherBytes
    this.clock.advance(afterMs)
    await this.usage.check(true)
    return [
      Math.max(0, this.reportedTrimTo - LOG_START),
      this.usage.foreignBytes,
      this.usage.isFull
    ]
  }
}

t.test('the reserve of consumers ends with that of a majority of smaller disks', async t => {
  for (const excessBytes of [500, 501]) {
    const member = new Member()
    const trimTo = LOG_START + excessBytes
    const peer = { voter: true, active: true, diskBytes: 5000, trimTo } as const
    member.peers.push(peer, peer)
    await member.check(4750, 0)
    t.equal(member.usage.hasOnlyReserve, excessBytes === 500)
  }
})

t.test('the log loses what exceeds the limit, and makes room for a few later files', async t => {
  const member = new Member()
  for (const [logBytes, otherBytes, ...expected] of [
    [1000, 1000, 0, 0, false],
    [7500, 1000, 0, 0, false],
    [7501, 1000, 1, 0, false],
    [8000, 1000, 500, 0, false],
    [8001, 1000, 501, 0, true],
    [7501, 1000, 1, 0, true],
    [7500, 1000, 0, 0, false],
    // Up to 0.2 % of the disk is not reported as foreign.
    [7500, 1020, 0, 0, false],
    [7500, 1021, 0, 21, false],
    [7500, 1250, 0, 250, false],
    [7500, 1251, 1, 251, false],
    [7600, 2520, 1370, 1520, true],
    [7600, 2521, 100, 1521, true],
    [7600, 1200, 100, 200, true],
    // No deletion will reach the lower limit, so sends resume below the upper one.
    [6000, 3000, 0, 2000, true],
    [5900, 3000, 0, 2000, false],
    [1000, 2000, 0, 0, false]
  ] as const)
    t.strictSame(await member.check(logBytes, otherBytes), expected, `${logBytes}+${otherBytes}`)
  const levels = member.logger.lines.map(({ level }) => level)
  t.strictSame(levels, ['error', 'info', 'error', 'info'], 'each change is logged once')
  t.strictSame([member.usage.capacityBytes, member.usage.logCapacityBytes], [8000, 7500])
})

t.test("the log's capacity is limited by its own disk and by those of a majority", async t => {
  for (const [diskBytes, logCapacityBytes] of [
    [6000, 4100],
    [20_000, 7500]
  ] as const) {
    const member = new Member()
    member.peers.push({ voter: true, diskBytes }, { voter: true, diskBytes })
    await member.check(100, 1000)
    t.equal(member.usage.logCapacityBytes, logCapacityBytes)
  }
})

t.test('with the defaults, a large disk is full only if few bytes are left', async t => {
  const GIB = 2 ** 30
  for (const [diskFullPercent, otherGib, logGib, ...expected] of [
    [90, 455, 0, 0, false, false],
    [90, 455, 38, 0, true, false],
    [90, 455, 40, 1.75, true, false],
    [90, 455, 41.5, 3.25, true, true],
    [90, 0, 426, 1, true, false],
    [90, 0, 490, 65, true, false],
    [90, 497, 0, 0, true, true],
    [89, 455, 0, 0, true, true]
  ] as const) {
    const member = new Member()
    member.totalBytes = 500 * GIB
    member.settings.diskFullPercent = diskFullPercent
    const [trimmed, , isFull] = await member.check(logGib * GIB, otherGib * GIB)
    const trimmedGib = Number((Number(trimmed) / GIB).toFixed(2))
    t.strictSame([trimmedGib, member.usage.isNearlyFull, isFull], expected, `${otherGib}+${logGib}`)
  }
})

t.test('a large disk is no longer full once 6 GiB are free, far above its trim', async t => {
  const GIB = 2 ** 30
  const member = new Member()
  member.totalBytes = 500 * GIB
  for (const [logGib, expected] of [
    [497, true],
    [494.5, true],
    [493.5, false]
  ] as const)
    t.equal((await member.check(logGib * GIB, 0))[2], expected, `${logGib} GiB`)
})

t.test('nothing is deleted if that cannot help', async t => {
  t.strictSame(await new Member().check(300, 8500), [300, 0, false])
  t.strictSame(await new Member().check(300, 8501), [0, 8501, false])
})

t.test('the lowest usage of other files is saved, as soon as there is space for it', async t => {
  const member = new Member()
  for (const [otherBytes, canSave, saved, capacityBytes] of [
    [1000, false, null, 8000],
    [2000, true, '1000\n', 8000],
    [980, true, '1000\n', 8020],
    [979, true, '979\n', 8021]
  ] as const) {
    member.canSave = canSave
    await member.check(100, otherBytes)
    t.strictSame([member.saved, member.usage.capacityBytes], [saved, capacityBytes])
  }
})

t.test('files are measured every ten minutes, sooner on a full disk, never in a trim', async t => {
  const member = new Member()
  const measures = async (logBytes: number, afterMs: number): Promise<boolean> => {
    const before = member.measurements
    await member.check(logBytes, 0, afterMs)
    return member.measurements > before
  }
  t.ok(await measures(100, 0))
  t.strictSame([await measures(100, 599_999), await measures(100, 1)], [false, true])
  t.strictSame([await measures(8600, 399), await measures(8600, 1)], [false, true])
  member.isFreeing = true
  t.notOk(await measures(8600, 1000))
  member.isFreeing = false
  member.tables.trim.position += 1
  t.notOk(await measures(8600, 1000))
})

t.test(
  'a disk below 80 % of the majority is reported once; an unknown size is no limit',
  async t => {
    const member = new Member()
    for (const [diskBytes, isSmaller, warnings] of [
      [12_500, false, 0],
      [12_501, true, 1],
      [20_000, true, 1]
    ] as const) {
      member.peers.splice(0, 3, ...[true, true, false].map(voter => ({ voter, diskBytes })))
      await member.check(0, 0)
      t.equal(member.usage.smaller !== null, isSmaller)
      t.equal(member.logger.messages('warn').length, warnings)
    }
    member.totalBytes = 0
    t.strictSame(await member.check(0, 0), [0, 0, false])
    t.strictSame([member.usage.capacityBytes, member.measurements], [Number.POSITIVE_INFINITY, 3])
  }
)

t.test('a trim in progress may use a third of the space beyond the limit', async t => {
  const member = new Member()
  await member.check(1000, 0)
  member.isFreeing = true
  t.equal((await member.check(9333, 0))[2], false)
  t.equal((await member.check(9334, 0))[2], true)
})

t.test('sends are throttled by the space of a majority, unless nothing can be freed', async t => {
  const member = new Member()
  await member.check(7900, 0)
  t.equal(member.throttle.isOn, false)
  await member.check(8800, 0)
  t.equal(Math.round(member.throttle.delayMs(50)), 0, 'the pause before a send pays for it')
  t.equal(Math.round(member.throttle.delayMs(50)), 500, '100 bytes are left for a second')
  await member.check(9001, 0)
  t.equal(member.throttle.isOn, false, 'a rejection is quick')
  await member.check(6000, 2900)
  await member.check(6000, 2900)
  t.equal(member.throttle.isOn, false, 'other programs fill the disk')
  const peer = { voter: true, active: true, diskBytes: 10_000, freePermille: 120 } as const
  member.peers.push(peer, { ...peer, freePermille: 500 })
  await member.check(5000, 0)
  t.equal(member.throttle.isOn, false, 'one follower is no majority')
  member.peers[1] = peer
  await member.check(5000, 0)
  t.equal(member.throttle.isOn, true)
})

t.test('between two measurements, the growth of the log counts, and no other', async t => {
  const member = new Member()
  await member.check(7501, 1000)
  const { measurements } = member
  t.strictSame(await member.check(7800, 1000, 1), [300, 0, false])
  t.strictSame(await member.check(7800, 1150, 1), [300, 0, false])
  t.equal(member.measurements, measurements)
})
