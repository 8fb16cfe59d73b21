/**
 * Searches fresh seeds of all simulations, the model and the differential test for a given time, or
 * makes a failing seed a test. See docs/internals/testing.md, "Search fresh seeds".
 */
import { spawnSync } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { appendFileSync } from 'node:fs'
import process from 'node:process'
import { Command, InvalidArgumentError } from 'commander'
import { keep, renew } from './keep.ts'
import { type Searched, STOP_SIGNALS, search } from './search.ts'
import { TARGETS, type Target, targetOf } from './targets.ts'

/** From here on, seeds use every feature of their simulation. The end leaves room in 31 bits. */
const FRESH_SEEDS = [2_000_000_000, 2_140_000_000] as const
const VIOLATION_MAX = 600

interface Options {
  minutes: number
  only?: string
  workers: number
  firstSeed?: number
  out: string
  keep?: string
  title?: string
  mark?: string[]
  renew?: string
}

const command = new Command('search')
  .option('--minutes <number>', 'for all targets together', positive, 10)
  .option('--only <targets>', `some of ${TARGETS.map(({ name }) => name).join(',')}`)
  .option('--workers <number>', 'processes that run seeds', value => Math.ceil(positive(value)), 1)
  .option('--first-seed <number>', 'instead of a random one', value => Math.ceil(positive(value)))
  .option('--out <file>', 'to which the results are appended', 'seed-search.jsonl')
  .option('--keep <target:seed>', 'search nothing, but add this seed to the regression test')
  .option('--title <text>', 'with --keep: the expected behaviour')
  .option('--mark <names...>', 'with --keep: the cases or log codes that the seed must reach')
  .option('--renew <target:seed>', 'replace this kept seed by the next that reaches its marks')
  .parse()
const options = command.opts<Options>()

function positive(text: string): number {
  if (!(Number(text) > 0)) throw new InvalidArgumentError('Use a positive number.')
  return Number(text)
}

function git(...argv: string[]): string | null {
  const { status, stdout } = spawnSync('git', argv, { encoding: 'utf8' })
  return status === 0 ? stdout.trim() : null
}

async function searchAll(targets: readonly Target[]): Promise<boolean> {
  const build = {
    commit: git('rev-parse', 'HEAD'),
    isModified: git('status', '--porcelain') !== '',
    node: process.version
  }
  // Each line is written at once, so a search that is killed keeps its failures.
  const record = (fields: object): void =>
    appendFileSync(options.out, `${JSON.stringify({ time: new Date(), ...build, ...fields })}\n`)
  const stop = new AbortController()
  for (const signal of STOP_SIGNALS) process.on(signal, () => stop.abort())
  const endMs = performance.now() + options.minutes * 60_000
  let hasPassed = true
  let count = 0
  for (const target of targets) {
    if (stop.signal.aborted) break
    const { name } = target
    // The time that a target leaves unused goes to the later ones.
    const shares = targets.slice(count++).reduce((sum, { share }) => sum + share, 0)
    const startMs = performance.now()
    const firstSeed = options.firstSeed ?? randomInt(...FRESH_SEEDS) + (target.seedsFrom ?? 0)
    let error: string | undefined
    const result = await search(target, {
      firstSeed,
      durationMs: ((endMs - startMs) * target.share) / shares,
      workers: options.workers,
      signal: stop.signal,
      onFailure(seed, text) {
        const violation = text.slice(0, VIOLATION_MAX)
        record({ target: name, seed, violation, replay: target.command(seed) })
        console.log(`# ${name} seed ${seed} FAILED: ${violation.split('\n')[0]}`)
        console.log(`#   replay: ${target.command(seed)}`)
        if (target.release === undefined)
          console.log(`#   make it a test: scripts/suite.sh search --keep ${name}:${seed}`)
      }
    }).catch((thrown: Error): Searched => {
      error = thrown.message
      return { seeds: 0, lastSeed: null, failed: [] }
    })
    const seconds = Math.round((performance.now() - startMs) / 1000)
    record({ target: name, firstSeed, ...result, seconds, error })
    const { seeds, failed, skipped } = result
    const isOk = failed.length === 0 && error === undefined
    const text =
      error ?? `${seeds} seeds from ${firstSeed} in ${seconds} s, ${failed.length} failed`
    const outcome = skipped === undefined ? `: ${text}` : ` # SKIP ${skipped}`
    console.log(`${isOk ? 'ok' : 'not ok'} ${count} - ${name}${outcome}`)
    hasPassed &&= isOk
  }
  console.log(`1..${count}\n# The results are in ${options.out}.`)
  return hasPassed
}

const fail = (error: Error): never => command.error(error.message)
if (options.keep !== undefined)
  await keep(options.keep, options.mark ?? [], options.title).catch(fail)
else if (options.renew !== undefined)
  await renew(options.renew, options.minutes * 60_000).catch(fail)
else if (!(await searchAll(options.only?.split(',').map(targetOf) ?? TARGETS))) process.exit(1)
process.exit(0)
