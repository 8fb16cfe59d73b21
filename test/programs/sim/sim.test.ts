// tier: thorough (a long run); needs: own-process
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import t from 'tap'
import type { RaftNode } from '../../../src/raft/index.ts'
import { thorough } from '../../helpers/needs.ts'
import { guardGlobals } from './guard.ts'
import { Checker } from './invariants.ts'
import type { Machine } from './machine.ts'
import { MUTANTS } from './mutantList.ts'
import { NOTHING_EXPECTED, type Plan } from './plan.ts'
import { nameOf, positionFault, RULES } from './rules.ts'
import { runSeed } from './run.ts'
import { SeedBatch } from './seedBatch.ts'

/** A busy machine leaves this test little CPU. */
t.setTimeout(1_200_000)

/** Seeds of the batch. CI runs more. */
const SEEDS = { firstSeed: 11, lastSeed: 11 }
/** Simulated ms for a run of 3 s, with the message for "in 8 s" that ends each run. */
const KEPT_UP_MS = 25_000
/** A short one, with several groups. */
const TRACED_SEED = 10
const TRACED_MS = 1500
/** With a good many faults. */
const SHORT_SEED = 10
/** With delayed messages: one is sent before the brokers know that the clocks were corrected. */
const TIMED_SEED = 6
/** With a client whose offset only grows. */
const OPERATED_SEED = 64
/** All machines lose power under ASYNC_FLUSH. */
const EPOCH_SEED = 4_002_008
/** With disks that the log outgrows. */
const TIGHT_SEED = 4

const ONE_GROUP = { ...NOTHING_EXPECTED, groups: 1 }

async function traceInOtherProcess(seed: number): Promise<string> {
  const command =
    `build/test/programs/sim/main.js --seed ${seed} --until ${TRACED_MS} --only-senders send0 --lines 0`.split(
      ' '
    )
  const { stdout } = await promisify(execFile)(process.execPath, command)
  return /traceHash: '(\w+)'/.exec(stdout)?.[1] ?? stdout
}

t.test(
  'a seed produces the same run in each process, and another seed a different one',
  thorough(),
  async t => {
    const there = await traceInOtherProcess(TRACED_SEED)
    const cut = { untilMs: TRACED_MS, faults: null, senders: new Set(['send0']) }
    t.match(there, /^[0-9a-f]{16}$/)
    t.equal((await runSeed(TRACED_SEED, undefined, cut)).traceHash, there)
    const idle = { untilMs: 0, faults: new Set<string>(), senders: new Set<string>() }
    const one = await runSeed(TRACED_SEED, undefined, idle)
    t.not((await runSeed(TRACED_SEED + 1, undefined, idle)).traceHash, one.traceHash)
  }
)

t.test('every counted rule and every planted bug has its location in the program', async t => {
  for (const rule of RULES) t.equal(positionFault(rule), null, nameOf(rule))
  for (const { id, edits } of MUTANTS) {
    for (const { file, from } of edits) {
      const text = readFileSync(new URL(`../../../src/${file}`, import.meta.url), 'utf8')
      t.equal(text.split(from).length - 1, 1, `${id}: ${from}`)
    }
  }
})

t.test('a seed makes a run that can be made short', async t => {
  const short = (plan: Plan): Plan => ({ ...plan, faultyMs: 3_000 })
  const whole = await runSeed(SHORT_SEED, short)
  t.ok(whole.happened.length > 0, 'it has faults')
  const cut = { untilMs: null, faults: new Set(whole.happened), senders: new Set(whole.senders) }
  const again = await runSeed(SHORT_SEED, short, cut)
  t.equal(again.traceHash, whole.traceHash, 'all faults and lanes by name are the whole run')
  const less = await runSeed(TRACED_SEED, undefined, {
    ...cut,
    faults: new Set(),
    senders: new Set()
  })
  t.strictSame([less.happened, less.acknowledged, less.violations], [[], 0, []])
})

t.test('a run without faults is calm', thorough(), async t => {
  const result = await runSeed(1, plan => ({
    ...plan,
    faults: new Map(),
    faultyMs: 3_000,
    latencyMs: 0.2,
    syncMs: 1,
    pauseMs: 30
  }))
  t.strictSame(result.violations, [])
  t.equal(result.elections, 1, 'one leader all the time')
  t.equal(result.duplicates, 0)
  t.ok(result.acknowledged > 100, `${result.acknowledged} acknowledged`)
})

t.test('messages are delivered on time soon after all clocks were corrected', async t => {
  const timed = { untilMs: null, faults: null, senders: new Set(['timed']) }
  const jumping = (plan: Plan): Plan => ({
    ...plan,
    faults: new Map([['clocksJump', 500]]),
    faultyMs: 2_000,
    latencyMs: 0.2,
    syncMs: 1,
    pauseMs: 30,
    raftTimings: null,
    clockDrift: false
  })
  const { violations, faults } = await runSeed(TIMED_SEED, jumping, timed, ONE_GROUP)
  t.strictSame(violations, [])
  t.ok(faults['clocksJump all']! > 0 && faults['timed delivered']! > 0)
})

t.test(
  'an orderly group that sends messages back keeps up with the senders',
  thorough(),
  async t => {
    const result = await runSeed(1, plan => ({
      ...plan,
      faults: new Map(),
      faultyMs: 3_000,
      latencyMs: 0.2,
      syncMs: 1,
      pauseMs: 5,
      orderly: true,
      laterShare: 0.1
    }))
    t.strictSame(result.violations, [])
    t.ok(result.acknowledged > 300, `${result.acknowledged} acknowledged`)
    t.ok(result.virtualMs < KEPT_UP_MS, `${result.virtualMs} ms`)
  }
)

t.test('a group whose log is trimmed and whose members change is whole in the end', async t => {
  // Waiting messages keep the log: none of these clients sends any.
  const senders = new Set(['send0', 'batch0', 'register0', 'sample', 'steps'])
  const cut = { untilMs: null, faults: null, senders }
  const operated = (plan: Plan): Plan => ({
    ...plan,
    faults: new Map([
      ['trim', 500],
      ['members', 1_000]
    ]),
    faultyMs: 8_000,
    segmentBytes: 65_536,
    bodyBytesMax: 4_096,
    reservedMs: 300,
    // Otherwise the messages of a group that lags would be moved, and none would be gone.
    forcesCleaning: true,
    latencyMs: 0.2,
    syncMs: 1,
    pauseMs: 30
  })
  const result = await runSeed(OPERATED_SEED, operated, cut, ONE_GROUP)
  t.strictSame(result.violations, [])
  t.ok(result.trimmed > 0, `${result.trimmed} messages are gone`)
  for (const done of ['trim', 'addMember', 'removeMember']) {
    t.ok((result.faults[`${done} leader`] ?? 0) > 0, done)
  }
  t.ok((result.faults['offset one-way follower'] ?? 0) > 0, 'offsets by way of a follower')
})

t.test('the checkers of stored offsets hold when a power loss begins an epoch', async t => {
  const senders = new Set(['register0', 'register1', 'steps'])
  const cut = { untilMs: 10_000, faults: new Set(['powerLossAll:1']), senders }
  const expected = { ...ONE_GROUP, faults: ['transfer'] } as const
  // The checkers apply only if no committed entry is lost, which rarer commits make more likely.
  let isReached = false
  for (let factor = 1; !isReached && factor <= 256; factor *= 2) {
    const slower = (plan: Plan): Plan => ({ ...plan, pauseMs: factor * plan.pauseMs })
    const result = await runSeed(EPOCH_SEED, slower, cut, expected)
    t.strictSame(result.violations, [])
    const hasEpoch = result.lines.some(line => line.includes('a new epoch begins'))
    isReached = hasEpoch && result.faults['lossless'] === 1 && result.registerReads > 0
  }
  t.ok(isReached, 'an epoch began without a loss')
})

t.test(
  'messages that cleanFileForciblyEnable deletes for space are reported to the operator',
  async t => {
    const cut = { untilMs: null, faults: null, senders: new Set(['send0', 'batch0']) }
    const tight = (plan: Plan): Plan => ({
      ...plan,
      faults: new Map([
        ['smallDisk', 500],
        ['foreignFile', 2_000]
      ]),
      faultyMs: 6_000,
      segmentBytes: 65_536,
      bodyBytesMax: 4_096,
      reservedMs: null,
      forcesCleaning: true,
      latencyMs: 0.2,
      syncMs: 1,
      pauseMs: 30,
      raftTimings: null
    })
    // Not each seed has its consumers away for long enough.
    let gone = 0
    for (let seed = TIGHT_SEED; gone === 0 && seed < TIGHT_SEED + 10; seed++) {
      const result = await runSeed(seed, tight, cut, ONE_GROUP)
      t.strictSame(result.violations, [])
      gone = result.gone
    }
    t.ok(gone > 0, `${gone} messages are acknowledged, not consumed and gone`)
  }
)

t.test("a log's disk contents are queried from the last process that had it", t => {
  const { checker, machine, violations } = evaluateOfOne()
  const process = (starts: number, ends: number, stopReason: string | null): void => {
    let status = { lastIndex: starts, durableIndex: starts, stopReason: null as string | null }
    const node = { term: 1, status: () => ({ ...status, trouble: null, commitIndex: 0 }) }
    checker.opened(machine, node as unknown as RaftNode)
    status = { lastIndex: ends, durableIndex: ends, stopReason }
    checker.closing(machine)
    checker.closed(machine)
  }
  process(0, 159, null)
  process(159, 158, 'stopped')
  t.strictSame(violations, [], 'it was cut, and stopped in order')
  process(158, 150, 'disk failed')
  process(140, 140, null)
  t.strictSame(violations, [], 'nobody knows')
  process(139, 139, null)
  t.match(violations, [/^no silent cut: n0 had entries up to 140 on its disk and starts with 139$/])
  t.end()
})

t.test('a member that recovered before the power went is not asked to recover still', t => {
  const { checker, machine, violations } = evaluateOfOne()
  const process = (starts: string | null, ends: string | null): void => {
    let fault = starts
    const status = { lastIndex: 9, durableIndex: 9, stopReason: null, commitIndex: 0 }
    const node = { term: 1, status: () => ({ ...status, trouble: fault }) }
    checker.opened(machine, node as unknown as RaftNode)
    fault = ends
    checker.closing(machine, true)
    checker.closed(machine)
  }
  process('recovering', 'recovering')
  process('recovering', null)
  process(null, 'recovering')
  t.strictSame(violations, [])
  process(null, null)
  t.match(violations, [/^n0 was recovering and starts as if it were whole/])
  t.end()
})

t.test('use of the real clock or real randomness is detected', t => {
  const reached: string[] = []
  const release = guardGlobals(what => reached.push(what))
  try {
    t.throws(() => Date.now())
    t.throws(() => Math.random())
    t.throws(() => setTimeout(() => {}, 0))
    t.throws(() => new Date())
    t.equal(new Date(0).getTime(), 0)
  } finally {
    release()
  }
  t.equal(reached.length, 4)
  t.ok(Date.now() > 0)
  t.end()
})

const FAILING_WORKER = `
process.on('message', ({ depth, seed }) => {
  const sums = { committedEntries: 0, statesCompared: 0, elections: 0, registerReads: 0, duplicates: 0, trimmed: 0 }
  const result = { seed, events: 1, acknowledged: 0, faults: {}, violations: ['planted'], ...sums }
  process.send(depth === 'rules' ? { kind: 'rules', counts: {} } : { kind: 'cluster', result })
})`

t.test('a batch prints the command that runs a failed seed as the batch did', async t => {
  const lines: string[] = []
  const program = `${t.testdir({ 'worker.mjs': FAILING_WORKER })}/worker.mjs`
  const batch = new SeedBatch({
    depth: 'cluster',
    expected: [],
    wanted: { faults: ['kill', 'bitRot'], flush: 'async' },
    firstSeed: 7,
    lastSeed: 7,
    workers: 1,
    timeMs: null,
    first: false,
    print: text => lines.push(text),
    worker: pathToFileURL(program)
  })
  t.notOk(await batch.run())
  const failed = lines.find(line => line.startsWith('seed 7 FAILED'))
  t.match(failed, /; npm run sim -- --seed 7 --with kill,bitRot --flush async \(/)
})

t.test('nothing that was acknowledged is lost in a share of disturbed clusters', async t => {
  const lines: string[] = []
  const batch = new SeedBatch({
    depth: 'cluster',
    expected: [],
    wanted: NOTHING_EXPECTED,
    ...SEEDS,
    workers: 1,
    timeMs: null,
    first: false,
    print: text => lines.push(text)
  })
  const whole = await batch.run()
  t.ok(whole, whole ? `${batch.runs} seeds` : lines.join('\n'))
  t.ok(batch.acknowledged > 100, `${batch.acknowledged} acknowledged`)
})

/** A judge of a group of one machine, `n0`. */
function evaluateOfOne(): { checker: Checker; machine: Machine; violations: string[] } {
  const violations: string[] = []
  const evaluate = new Checker({
    syncFlush: false,
    segmentBytes: 65_536,
    logDirectory: '/log',
    archive: null,
    membersChange: false,
    nowMs: () => 0,
    violation: text => violations.push(text)
  })
  const machine = { name: 'n0' } as Machine
  evaluate.add(machine)
  return { checker: evaluate, machine, violations }
}
