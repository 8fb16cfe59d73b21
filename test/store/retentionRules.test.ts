// tier: fast
/** Each rule of retention at its boundary, on six segments of 100 bytes and ten entries. */
import t from 'tap'
import type { RaftStatus } from '../../src/raft/index.ts'
import { pinCommand } from '../../src/store/retention/logPins.ts'
import { type Loss, Losses } from '../../src/store/retention/losses.ts'
import {
  Retention,
  type RetentionHost,
  type RetentionSettings
} from '../../src/store/retention/retention.ts'
import { ALL_ACTIVE } from '../../src/store/state/activity.ts'
import type { Command } from '../../src/store/tables/commands.ts'
import { createTables } from '../../src/store/tables/tables.ts'
import { idle } from '../helpers/diskTrace.ts'
import { FakeClock } from '../helpers/fakeClock.ts'
import { MemoryDisk } from '../helpers/memoryDisk.ts'
import { RecordingLogger } from '../helpers/recordingLogger.ts'

const NONE = Number.POSITIVE_INFINITY
const RESERVED_MS = 1000
const DAY_MS = 86_400_000

interface Facts {
  segments: number
  /** Log time and wall-clock time beyond `RESERVED_MS`. Segment n ends at n × 10 ms. */
  timeMs: number
  wallMs: number
  peers: Partial<RaftStatus['peers'][number]>[]
  snapshotFloor: number
  pinned: number
  hold: { untilMs: number; position: number } | null
  hasBucket: boolean
  isDeleteHour: boolean
}

function leader(more: Partial<Facts>) {
  const facts: Facts = {
    ...{ segments: 6, timeMs: 0, wallMs: 0, peers: [], snapshotFloor: NONE, pinned: NONE },
    ...{ hold: null, hasBucket: false, isDeleteHour: true, ...more }
  }
  const tables = createTables('boot')
  if (facts.hold !== null) tables.apply(pinCommand(facts.hold, 'add'), 0, 0, 0)
  const clock = new FakeClock()
  const disk = new MemoryDisk()
  const logger = new RecordingLogger()
  const events: string[] = []
  const peer = {
    active: true,
    voter: true,
    paused: false,
    matchIndex: 999,
    trimTo: 0,
    diskBytes: 0
  }
  const node = {
    ready: true,
    hasDiskSpace: true,
    snapshotFloor: facts.snapshotFloor,
    log: { startPosition: 0, committedPosition: 0 },
    timeMs: () => RESERVED_MS + facts.timeMs,
    wallMs: () => RESERVED_MS + facts.wallMs,
    spaceSeen() {},
    status: () => ({ membership: 'voter', peers: facts.peers.map(own => ({ ...peer, ...own })) }),
    segments: () =>
      Array.from({ length: facts.segments }, (_, at) => ({
        firstPosition: at * 100,
        firstIndex: at * 10 + 1,
        lastTimeMs: (at + 1) * 10,
        sealed: at + 1 < facts.segments
      }))
  }
  const execute = async ({ position }: { position: number }) => {
    events.push(`${logger.lines.at(-1)!.fields['forced'] ? 'force' : 'expire'} ${position}`)
  }
  const host = {
    ...{ clock, logger, tables, disk: disk.mount(), directory: '/', hasBucket: facts.hasBucket },
    node: () => node,
    queues: { queueIds: () => [] },
    readable: { topics: () => [] },
    activity: () => ALL_ACTIVE,
    lookups: {
      storeTimeFrom: async (index: number) => index - 1,
      lastMessages: { firstPosition: () => facts.pinned }
    },
    losses: { execute },
    trimmer: { check() {} },
    throttle: { update() {} },
    segmentBytes: 100,
    appliedPosition: () => facts.segments * 100,
    moved: { fileBytes: 0, keptBytes: 0, sharedBytes: () => 0, emptySegments: () => [] },
    pinned: (position: number) => events.push(`pinned ${position}`)
  }
  const settings = {
    ...{ diskMaxUsedPercent: 75, diskForcePercent: 85, diskFullPercent: 90 },
    cleanFileForcibly: true,
    fileReservedMs: RESERVED_MS,
    cleanIntervalMs: 10_000,
    deleteWhenHours: facts.isDeleteHour ? [...Array(24).keys()] : []
  }
  const retention = new Retention(
    host as unknown as RetentionHost,
    settings as unknown as RetentionSettings
  )
  /** Resolves to the decisions of the pass after `ms`. */
  const pass = async (ms: number): Promise<string> => {
    clock.stall(ms)
    await idle(disk)
    return events.splice(0).join(', ')
  }
  return { retention, facts, clock, tables, pass }
}

const OLD = { timeMs: 999 }
const full = (trimTo: number) => [{ trimTo }, { trimTo }]
const RULES: [rule: string, ...cases: [Partial<Facts>, decisions: string][]][] = [
  [
    'a segment expires after fileReservedTime',
    [{ timeMs: 20 }, 'expire 100'],
    [{ timeMs: 21 }, 'expire 200'],
    [{ timeMs: 10 }, '']
  ],
  [
    'the last segment stays, and ten go in one pass',
    [OLD, 'expire 500'],
    [{ ...OLD, segments: 13 }, 'expire 1000']
  ],
  [
    'a full majority frees all that it needs in one pass (simulation seed 2000000006)',
    [{ peers: full(2500), segments: 30 }, 'force 2500'],
    [{ ...OLD, peers: full(1200), segments: 30 }, 'expire 1200']
  ],
  [
    'a hold keeps its segment until its time',
    [{ ...OLD, hold: { untilMs: 2000, position: 200 } }, 'expire 200'],
    [{ ...OLD, hold: { untilMs: 2000, position: 199 } }, 'expire 100'],
    [{ ...OLD, hold: { untilMs: 1999, position: 199 } }, 'expire 500']
  ],
  [
    'entries stay for a member that fetches them',
    [{ ...OLD, peers: [{ matchIndex: 20 }, {}] }, 'expire 200'],
    [{ ...OLD, peers: [{ matchIndex: 19 }] }, 'expire 100'],
    [{ ...OLD, peers: [{ matchIndex: 0 }] }, ''],
    [
      {
        ...OLD,
        peers: [
          { matchIndex: 0, paused: true },
          { matchIndex: 0, active: false }
        ]
      },
      'expire 500'
    ],
    [{ ...OLD, snapshotFloor: 200 }, 'expire 200'],
    [{ ...OLD, snapshotFloor: 199 }, 'expire 100']
  ],
  [
    'a full majority loses what it must, whoever needs it',
    [{ peers: full(200), isDeleteHour: false }, 'force 200'],
    [{ peers: full(201), snapshotFloor: 0 }, 'force 300'],
    [{ peers: [...full(200), { trimTo: 300, matchIndex: 0 }] }, 'force 200'],
    [{ peers: full(200), timeMs: 21 }, 'expire 200'],
    [{ peers: full(200), timeMs: 20 }, 'force 200'],
    [{ peers: [{ trimTo: 200 }, { trimTo: 200, active: false }] }, '']
  ],
  [
    'outside deleteWhen, a member that is low on space lets segments expire',
    [{ ...OLD, isDeleteHour: false, peers: [{}, { trimTo: 1, active: false }] }, ''],
    [{ ...OLD, isDeleteHour: false, peers: [{}, { trimTo: 1 }] }, 'expire 500']
  ],
  [
    'a pinned message keeps its segment even on a full disk, and is reported',
    [{ ...OLD, pinned: 500 }, 'expire 500'],
    [{ ...OLD, pinned: 499 }, 'pinned 500, expire 400'],
    [{ peers: full(300), pinned: 100 }, 'pinned 300, force 100'],
    [{ ...OLD, pinned: 0 }, 'pinned 500']
  ],
  [
    'segments wait for a bucket unless the disks are full',
    [{ ...OLD, hasBucket: true }, ''],
    [{ ...OLD, hasBucket: true, peers: full(200) }, 'expire 200']
  ]
]
for (const [rule, ...cases] of RULES)
  t.test(rule, async t => {
    for (const [facts, decisions] of cases) {
      const { retention, pass } = leader(facts)
      await retention.start()
      t.equal(await pass(10_000), decisions, JSON.stringify(facts))
    }
  })

t.test(
  'passes delete every 10 s, each second if a majority is full, and not after a stop',
  async t => {
    const { retention, facts, clock, pass } = leader({ timeMs: 11 })
    await retention.start()
    for (let round = 0; round < 2; round++)
      t.strictSame([await pass(9000), await pass(1000)], ['', 'expire 100'])
    facts.peers = full(200)
    t.equal(await pass(1000), 'force 200')
    await retention.stop()
    t.equal(clock.timers, 0)
  }
)

t.test('the wall clock counts an hour after its last step of more than a second', async t => {
  const { retention, facts, pass } = leader({ timeMs: -1000, wallMs: -1000 })
  await retention.start()
  t.equal(await pass(3_600_000), '')
  facts.wallMs = 20
  t.strictSame([await pass(10_000), await pass(3_590_000)], ['', ''])
  t.equal(await pass(10_000), 'expire 100')
  facts.wallMs += 1000
  t.equal(await pass(10_000), 'expire 500')
})

t.test('losses add up by cause and topic; a day without any ends the recent ones', async t => {
  const tables = createTables('boot')
  const logger = new RecordingLogger()
  let timeMs = 0
  const execute = async (command: Command) => tables.apply(command, timeMs, 0, 0)
  const losses = new Losses({ logger, tables, timeMs: () => timeMs, execute })
  const loss = (topic: string, messages: number, ...groups: string[]): Loss => ({
    cause: 'disk',
    topic,
    groups,
    messages
  })
  const record = async (afterMs: number, ...lost: Loss[]) => {
    timeMs += afterMs
    await losses.execute({ type: 'deleteOffsets', group: 'G' }, lost)
    const { total, recent, topics } = losses.of('disk')!
    const lines = logger.lines.splice(0).map(({ fields }) => Object.values(fields).join(' '))
    return { total, recent, topics: topics.map(({ topic }) => topic).join(), lines }
  }
  t.strictSame(
    await record(0, loss('A', 1, 'g'), loss('B', 5), loss('A', 2, 'h', 'g'), {
      ...loss('C', 9),
      cause: 'early'
    }),
    {
      total: 8,
      recent: 8,
      topics: 'B,A',
      lines: ['C 9', 'B none 5', 'A g,h 3']
    }
  )
  t.match(await record(DAY_MS - 1, loss('A', 3)), { total: 11, recent: 11, topics: /^A,B$/ })
  t.match(await record(DAY_MS, loss('D', 4)), { total: 15, recent: 4, topics: /^D$/ })
  const { topics, lines } = await record(
    0,
    ...Array.from({ length: 22 }, (_, at) => loss(`T${at}`, 3))
  )
  t.strictSame([topics.split(',').length, lines.length, lines.at(-1)], [20, 21, '2 6'])
  t.equal(losses.of('expired'), null)
})

t.test('10 000 reported losses wait to be recorded; further ones are only logged', async t => {
  const tables = createTables('boot')
  const logger = new RecordingLogger()
  const execute = async (command: Command) => tables.apply(command, 0, 0, 0)
  const losses = new Losses({ logger, tables, timeMs: () => 0, execute })
  for (let count = 0; count <= 10_000; count++)
    losses.report({ cause: 'dropped', topic: 'T', groups: [], messages: 1 })
  await new Promise(resolve => setImmediate(resolve))
  const logged = logger.lines.map(({ fields }) => fields['messages'])
  t.strictSame([logged, losses.of('dropped')?.total], [[1, 10_000], 10_000])
})

t.test('with tiered storage, a trim is urgent only if a majority needs one', async t => {
  const { retention, facts, tables, pass } = leader({})
  Object.defineProperty(tables.tiered, 'isOn', { value: true })
  const trims = t.capture(retention.tiered!, 'trim')
  t.capture(retention.tiered!, 'expire')
  await retention.start()
  await pass(10_000)
  facts.peers = full(1)
  await pass(10_000)
  t.strictSame(
    trims.args().map(([, isUrgent]) => isUrgent),
    [false, true]
  )
})
