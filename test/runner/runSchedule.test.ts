// tier: default; needs: timeout
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import t from 'tap'
import { needs } from '../helpers/needs.ts'
import { casesOf } from './cases.ts'
import { fakeSuite } from './fakeSuite.ts'
import { runSchedule, type ScheduleOptions } from './runSchedule.ts'
import { commit, type Suite, stepsOf } from './steps.ts'

/** Runs suites that are shell scripts, in the folder. Resolves to the failed cases and the output. */
async function run(
  folder: string,
  scripts: Record<string, string>,
  options: Partial<ScheduleOptions> = {},
  more: Partial<Suite> = {}
): Promise<{ failed: string[]; output: string }> {
  const suites = Object.entries(scripts).map(([name, script]) => {
    const steps = [commit(1, '', { env: { SCRIPT: `cd '${folder}'\n${script}` } })] as const
    return fakeSuite(name, { command: 'sh -c "$SCRIPT"', steps, ...more })
  })
  const lines: string[] = []
  const reports = await runSchedule(stepsOf(suites, 'commit'), {
    folder,
    commit: 'first',
    cores: 2,
    signal: new AbortController().signal,
    print: text => lines.push(text),
    ...options
  })
  const cases = reports.flatMap(path => casesOf(readFileSync(path, 'utf8')))
  const failed = cases.flatMap(({ result, title }) => (result === 'failed' ? title : []))
  return { failed, output: lines.join('\n') }
}

t.test('steps run side by side, and each prints its output and time', needs('timeout'), async t => {
  const folder = t.testdir()
  execFileSync('mkfifo', [`${folder}/pipe`])
  const scripts = { a: 'nice >pipe', b: 'echo "priority $(cat pipe)" >&2; exit 1' }
  const { failed, output } = await run(folder, scripts, {}, { cores: 'spare' })
  t.strictSame(failed, ['b'])
  t.match(output, /^priority 19\n# \d+ s \(usually 60\): b FAILED$/m)
  t.match(output, /^# \d+ s \(usually 60\): a$/m)
})

t.test(
  'an interrupted schedule resumes with the steps that have not passed',
  needs('timeout'),
  async t => {
    const folder = t.testdir()
    execFileSync('mkfifo', [`${folder}/pipe`])
    const scripts = {
      a: 'printf a >>runs',
      b: 'printf b >>runs; [ -e again ]',
      c: 'printf c >>runs; [ -e again ] && exit; touch again; trap "exit 0" TERM; echo >pipe; while :; do sleep 1; done',
      d: 'printf d >>runs'
    }
    const runs = (): string => readFileSync(`${folder}/runs`, 'utf8')
    const interruption = new AbortController()
    const first = run(folder, scripts, { signal: interruption.signal })
    await readFile(`${folder}/pipe`)
    interruption.abort()
    t.strictSame((await first).failed.slice(0, 3), ['c did not finish', 'd did not finish', 'b'])
    const { failed, output } = await run(folder, scripts)
    t.strictSame([failed, runs()], [[], 'abcbcd'])
    t.match(output, ': a (in an earlier run)')
    await run(folder, scripts, { commit: 'second' })
    t.equal(runs(), 'abcbcdabcd', 'another commit repeats all')
  }
)

t.test('only a step that says so may skip a case', needs('timeout'), async t => {
  const steps = [commit(1, 'x', { maySkip: true }), commit(1, 'y')] as const
  const more = { command: "printf 'ok 1\\nok 2 # SKIP %s'", results: 'output', steps } as const
  t.strictSame((await run(t.testdir(), { a: '' }, {}, more)).failed, ['a y skipped 1 of its cases'])
})
