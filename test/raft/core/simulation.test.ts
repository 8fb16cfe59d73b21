// tier: default
import t from 'tap'
import { sized } from '../../helpers/needs.ts'
import { Coverage, FIRST_DEMOTING_SEED, Simulation, USUAL_STEPS } from './simulate.ts'

/**
 * Random schedules against the bare cores. `RAFT_CORE_SEED=n` replays one and prints its last effects; `RAFT_CORE_RUNS`
 * and `RAFT_CORE_STEPS` ask for more. Each night plays 1500, enough to check that each kind of event occurs.
 */
const runs = Number(process.env['RAFT_CORE_RUNS'] ?? sized(30, 100))
const steps = Number(process.env['RAFT_CORE_STEPS'] ?? USUAL_STEPS)
const replay = process.env['RAFT_CORE_SEED']

/** Seconds of CPU time, which take much longer on a busy machine. */
t.setTimeout(600_000)

t.test('no schedule of faults breaks an invariant, and health brings progress back', async t => {
  const coverage = new Coverage()
  const from = (first: number, length: number): number[] =>
    Array.from({ length }, (_, at) => first + at)
  const seeds =
    replay === undefined
      ? [...from(1, runs), ...from(FIRST_DEMOTING_SEED, Math.ceil(runs / 10))]
      : [Number(replay)]
  for (const seed of seeds) {
    const simulation = new Simulation({ seed, steps, traced: replay !== undefined }, coverage)
    try {
      simulation.run()
    } catch (error) {
      if (replay !== undefined) console.error(simulation.trace.slice(-400).join('\n'))
      const text = error instanceof Error ? (error.stack ?? error.message) : String(error)
      t.fail(
        `seed ${seed}: ${text}\nagain: RAFT_CORE_SEED=${seed} node build/test/raft/core/simulation.test.js`
      )
      return
    }
  }
  t.pass(`${seeds.length} seeds`)
  t.comment(
    [...coverage.counts].sort(([a], [b]) => (a < b ? -1 : 1)).map(([what, n]) => `${what}: ${n}`)
  )
  if (replay !== undefined || runs < 1000) return
  const seen = (what: string): number =>
    [...coverage.counts].reduce((sum, [name, n]) => (name.startsWith(what) ? sum + n : sum), 0)
  for (const what of [
    'calm',
    'change done',
    'change isLeader',
    'change pending',
    'committed',
    'cut',
    'deposed leader read',
    'fault add leader',
    'fault damage',
    'fault isolate leader',
    'fault kill leader',
    'fault powerLoss leader',
    'fault remove leader',
    'fault stale',
    'fault storageFailed leader',
    'fault trim',
    'fault wipe leader',
    'first start',
    'switchLog',
    'power loss of all',
    'read answered',
    'readEntries',
    'rewrite',
    'role leader',
    'slave in the end',
    'start damaged',
    'start with headers lost in a row',
    'start recovering',
    'transfer true',
    'unsent entry damaged',
    'whole'
  ])
    t.ok(seen(what) >= 5, `seen often enough to mean something: ${what}, ${seen(what)} times`)
})
