// tier: default
import t from 'tap'
import { parseOptions, ROWS } from '../../bench/harness/options.ts'

t.test('without a word: ours and the floor in both spaces, no peer', async t => {
  const { sizes, ...rest } = parseOptions([])
  t.ok(Object.values(sizes).every(size => size > 0))
  t.same(rest, {
    mode: 'table',
    rows: ['services', '1k', '128', 'single', 'batch', 'consume'],
    seconds: 10,
    warmupSeconds: 2,
    halfSeconds: 10,
    rounds: 5,
    peers: [],
    spaces: ['warm', 'fresh'],
    floor: true,
    against: [],
    pairs: 0,
    settings: [],
    zones: null,
    javaThreads: 64,
    rates: [200, 500, 1_000, 2_000, 4_000],
    shape: { topics: 100, groupsPerTopic: 3, tags: 0 },
    jsonFile: null
  })
})

t.test('quick is shorter, and explicit options override it', async t => {
  const quick = parseOptions(['--quick', '--rounds', '4'])
  t.ok(quick.seconds < parseOptions([]).seconds)
  t.equal(quick.rounds, 4)
  t.equal(parseOptions(['--seconds', '7', '--quick']).seconds, 7)
})

t.test('peers and spaces are sorted and deduplicated', async t => {
  t.same(parseOptions(['--peers', 'rocketmq,nats,rocketmq']).peers, ['nats', 'rocketmq'])
  t.same(parseOptions(['--space', 'fresh']).spaces, ['fresh'])
  t.equal(parseOptions(['--no-floor', '--peers', 'none']).floor, false)
})

t.test('the option for broker settings may be repeated', async t => {
  const settings = ['a=1', 'b=']
  t.same(parseOptions(settings.flatMap(text => ['--set', text])).settings, settings)
})

t.test('zones have 1 ms for link and disk, unless the option has a value', async t => {
  const usual = { roundTripMs: 1, fsyncMs: 1 }
  t.same(parseOptions(['--zones']).zones, usual)
  t.has(parseOptions(['--zones', '--rows', 'threads']), { zones: usual, rows: ['threads'] })
  t.same(parseOptions(['--zones', '0.3,0']).zones, { roundTripMs: 0.3, fsyncMs: 0 })
  for (const bad of ['1', '1,', '1,1,1', '-1,1', '1.2.3,1', '1,101'])
    t.throws(() => parseOptions([`--zones=${bad}`]), /give the round trip and the fsync in ms/)
  t.throws(() => parseOptions(['--zones', '--peers', 'rocketmq,nats']), /cannot delay nats/)
  t.throws(() => parseOptions(['--zones', '--guard']), /leave --zones out/)
})

t.test('pairs include peers only in the row threads', async t => {
  const pairs = ['--pairs', '5', '--peers', 'rocketmq5', '--rows']
  t.has(parseOptions([...pairs, 'threads,tls']), { pairs: 5, rows: ['threads', 'tls'] })
  t.throws(() => parseOptions([...pairs, 'threads,1k']), /only in the row threads/)
})

t.test('the guard measures in warm space alone', async t => {
  const options = parseOptions(['--guard', '--json', 'out.json'])
  t.equal(options.mode, 'guard')
  t.same(options.spaces, ['warm'])
  t.equal(options.jsonFile, 'out.json')
})

t.test('rows are sorted, and include the one that others take their rate from', async t => {
  t.same(parseOptions(['--rows', 'half,128']).rows, ['1k', '128', 'half'])
  t.same(parseOptions(['--rows', 'start']).rows, ['start'])
  t.same(parseOptions(['--rows', 'all']).rows, ROWS)
  t.same(parseOptions(['--guard', '--rows', 'all']).rows, ['1k'])
})

t.test('quick rows are smaller, and explicit options override them', async t => {
  const { sizes } = parseOptions(['--quick', '--backlog', '7', '--log-mib=20480'])
  t.match(sizes, { backlog: 7, logMib: 20_480 })
  t.ok(sizes.queues < parseOptions([]).sizes.queues)
  t.equal(parseOptions(['--half-seconds', '600', '--seconds', '4']).halfSeconds, 600)
  t.equal(parseOptions(['--seconds', '4']).halfSeconds, 4)
})

t.test('invalid values are reported with the valid ones', async t => {
  t.throws(() => parseOptions(['--peers', 'other']), /--peers other: known are nats, rocketmq/)
  t.throws(() => parseOptions(['--set', 'flushDiskType']), /--set flushDiskType: give key=value/)
  t.throws(() => parseOptions(['--space', 'warm,']), /--space : known are warm, fresh/)
  for (const bad of ['0', '-1', '1.5', 'ten', '101', '']) {
    t.throws(() => parseOptions([`--rounds=${bad}`]), /give a whole number from 1 to 100/)
  }
  t.throws(() => parseOptions(['--guard', '--peers', 'nats']), /leave --peers out/)
  t.throws(() => parseOptions(['--rows', '2k']), /--rows 2k: known are services, 1k, 128/)
  t.throws(() => parseOptions(['--rows', 'none']), /--rows: give some of services, 1k, 128/)
  t.throws(() => parseOptions(['--rows', 'groups', '--space', 'none']), /leaves ours out/)
  t.throws(() => parseOptions(['--clients', '20001']), /from 1 to 20000/)
  t.throws(() => parseOptions(['--bare', 'x']), /--bare/)
})
