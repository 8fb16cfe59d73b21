/** Changes the list of regression seeds. Each function rejects with a message for the user. */
import { LIST, missedMarks, readRegressions, writeRegressions } from './regressions.ts'
import { type Target, targetOf } from './targets.ts'

const TITLE_MAX = 100

function parse(text: string): [Target, number] {
  const match = /^(.+):(\d+)$/.exec(text)
  if (match === null) throw new Error(`Use TARGET:SEED instead of ${text}.`)
  return [targetOf(match[1]!), Number(match[2])]
}

/** Adds `TARGET:SEED`, which must reach all of `marks`. A seed that passes needs a title. */
export async function keep(text: string, marks: readonly string[], title?: string): Promise<void> {
  const [{ name, release, run }, seed] = parse(text)
  if (release !== undefined) throw new Error(`${name} has no marks. Write a scripted test.`)
  const known = readRegressions()
  if (known.some(each => each.target === name && each.seed === seed))
    throw new Error(`${LIST} already has ${text}.`)
  const outcome = await run(seed)
  const { violation, reached } = outcome
  if (violation === null && title === undefined)
    throw new Error(`${text} passes on this commit. To add it anyway, give it a --title.`)
  if (marks.length === 0 || missedMarks(marks, outcome).length > 0)
    throw new Error(`Name the bug's situation with --mark. ${text} reaches: ${reached.join(', ')}.`)
  const expected = title ?? `no longer: ${violation!.split('\n')[0]!.slice(0, TITLE_MAX)}`
  writeRegressions([...known, { target: name, seed, title: expected, reaches: marks }])
  console.log(`Added ${text} to ${LIST}. It ${violation === null ? 'passes' : 'fails'} now:`)
  console.log(
    `  TAP_GREP='${name} ${seed}' scripts/test-one.sh ${LIST.replace(/jsonl$/, 'test.ts')}`
  )
}

/** Replaces `TARGET:SEED` by the next seed that reaches its marks. Stops at a seed that fails. */
export async function renew(text: string, durationMs: number): Promise<void> {
  const [{ name, run, command }, former] = parse(text)
  const known = readRegressions()
  const at = known.findIndex(each => each.target === name && each.seed === former)
  const regression = known[at]
  if (regression === undefined) throw new Error(`${LIST} does not have ${text}.`)
  const endMs = performance.now() + durationMs
  for (let seed = former + 1; performance.now() < endMs; seed++) {
    const outcome = await run(seed, regression)
    if (outcome.violation !== null) throw new Error(`${command(seed)} fails: ${outcome.violation}`)
    if (missedMarks(regression.reaches, outcome).length > 0) continue
    writeRegressions(known.with(at, { ...regression, seed }))
    console.log(`Replaced ${text} by ${name}:${seed} in ${LIST}.`)
    return
  }
  throw new Error(
    `No seed has reached the marks of ${text}. Raise --minutes, or write a scripted test.`
  )
}
