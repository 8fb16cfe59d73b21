// tier: thorough (starts a process for each planted fault); needs: own-process
// A child's peak memory starts at that of its parent, so the parent must be small.
import { readdirSync } from 'node:fs'
import process from 'node:process'
import t from 'tap'
import { type Job, runCapped } from './parsers/capped.ts'
import { inputOf } from './parsers/inputs.ts'
import type { Parser } from './parsers/parser.ts'
import { TARGET_NAMES } from './parsers/targets.ts'

async function run(parser: string, more: Partial<Job> = {}): Promise<[boolean, string]> {
  const module = new URL('./parsers/faulty.js', import.meta.url).href
  const job = { target: 'faulty', module, parser, seed: 1, seconds: 60, inputs: 20, ...more }
  const lines: string[] = []
  return [await runCapped(job, line => lines.push(line)), lines.join('\n')]
}

t.test('an error that the caller handles is no finding', async t => {
  t.match(await run('rejects'), [true, /20 inputs from seed 1/])
})

const FAULTS = {
  throws: /SyntaxError/,
  stalls: /bytes stall for 1\d\d ms/,
  dies: /ended with SIGKILL/,
  'never-settles': /ended with 13/,
  // Only Linux enforces the cap.
  ...(process.platform === 'linux' ? { allocates: /allocation failed|Failed to allocate/ } : {})
}
for (const [parser, finding] of Object.entries(FAULTS))
  t.test(`a parser that ${parser} is reported with a seed that replays it`, async t => {
    const [hasPassed, output] = await run(parser)
    t.match([hasPassed, output], [false, finding])
    const seed = Number(/--seed (\d+) --inputs 1/.exec(output)?.[1])
    t.match(await run(parser, { seed, inputs: 1 }), [false, finding])
  })

t.test('each parser accepts some of its inputs, which depend only on their seeds', async t => {
  const files = readdirSync('test/programs/robustness/parsers/targets')
  t.strictSame(files.sort(), TARGET_NAMES.map(name => `${name}.ts`).sort())
  for (const target of TARGET_NAMES) {
    const { parsers } = (await import(`./parsers/targets/${target}.js`)) as { parsers: Parser[] }
    for (const parser of parsers) {
      const accepts = async (seed: number): Promise<boolean> => {
        const result = await parser.parse(inputOf(parser, seed), () => {})
        return result !== null && result !== false
      }
      let seed = 0
      while (seed < 200 && !(await accepts(seed).catch(() => false))) seed++
      t.ok(seed < 200, `${target} ${parser.name}`)
      t.ok(inputOf(parser, seed).equals(inputOf(parser, seed)))
    }
  }
})
