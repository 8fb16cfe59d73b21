// tier: fast
import t from 'tap'
import { fakeSuite } from './fakeSuite.ts'
import { partsOf, StepQueue } from './stepQueue.ts'
import { type Cores, commit, night, type Suite, type SuiteStep, stepsOf } from './steps.ts'

/** Returns the commit schedule of suites that are named a, b, c and so on. */
const scheduled = (suites: Partial<Suite>[]): SuiteStep[] =>
  stepsOf(
    suites.map((more, at) => fakeSuite('abcdef'[at]!, more)),
    'commit'
  )
const namesOf = (steps: SuiteStep[]): string => steps.map(({ suite }) => suite.name).join('')
const isolated = (cores: Cores, more: Partial<Suite> = {}): Partial<Suite> => ({
  cores,
  isIsolated: true,
  ...more
})
const spare = { cores: 'spare' } as const
const maven = isolated(1, { needs: ['mvn'] })

const CASES: [string, Partial<Suite>[], string[]][] = [
  [
    'steps run together while their cores suffice',
    [1.5, 1, 0.5].map(cores => isolated(cores)),
    ['ac', 'b']
  ],
  [
    'a step that wants more cores than there are still runs',
    [isolated(3), isolated(1)],
    ['a', 'b']
  ],
  [
    'a step with all cores runs first, and alone',
    [spare, isolated(1), isolated('all')],
    ['c', 'ab']
  ],
  ['each core also runs one step on spare time', [isolated(2), spare, spare, spare], ['abc', 'd']],
  [
    "steps on the machine's ports run in a row, which begins first",
    [isolated(1), {}, {}],
    ['ba', 'c']
  ],
  ['steps with Maven run in a row', [maven, maven], ['a', 'b']],
  ['the longer step begins first', [{}, { steps: [commit(2)] }], ['b', 'a']],
  [
    "a step's cores override its suite's",
    [{}, isolated(1, { steps: [commit(1, '', { cores: 2 })] })],
    ['a', 'b']
  ],
  ['steps of other schedules do not run', [{ steps: [night(1)] }, {}], ['b']]
]
for (const [title, suites, expected] of CASES)
  t.test(title, async t => {
    const queue = new StepQueue(scheduled(suites), 2)
    const rounds: string[] = []
    for (let steps = queue.take(); steps.length > 0; steps = queue.take()) {
      rounds.push(namesOf(steps))
      for (const step of steps) queue.finish(step)
    }
    t.strictSame(rounds, expected)
  })

t.test('parts take about the same time, and divide no suite', async t => {
  const steps = scheduled([{}, { steps: [commit(2, 'x'), commit(2, 'y')] }, { steps: [commit(3)] }])
  t.strictSame(partsOf(steps, 2).map(namesOf), ['bb', 'ca'])
})
