/** Runs consecutive seeds of one target until its time is over, and at least one. */
import { type ChildProcess, fork } from 'node:child_process'
import process from 'node:process'
import { runDifferential } from './differential.ts'
import type { Target } from './targets.ts'

/** A seed takes seconds. One that takes this long is in an endless loop, ms. */
const SEED_MS_MAX = 600_000
/** A target ends after this many failures, which probably have one cause. */
const FAILURES_MAX = 10
/** More seeds than the differential test can run in a night. */
const DIFFERENTIAL_SEEDS = 200_000
/** With few sessions at a time, few seeds are unfinished when the time is over. */
const DIFFERENTIAL_SESSIONS = 4
/** The signals that interrupt a search. */
export const STOP_SIGNALS = ['SIGINT', 'SIGTERM'] as const

export interface SearchOptions {
  readonly firstSeed: number
  readonly durationMs: number
  readonly workers: number
  readonly signal: AbortSignal
  readonly onFailure: (seed: number, violation: string) => void
  /** Program that runs the seeds; worker.ts by default. */
  readonly worker?: URL
}

export interface Searched {
  /** Number of seeds that ran to their end or failed, and the highest of them. */
  seeds: number
  lastSeed: number | null
  readonly failed: number[]
  /** Why the target cannot run on this machine. */
  skipped?: string
}

export async function search(target: Target, options: SearchOptions): Promise<Searched> {
  const { firstSeed, durationMs, signal } = options
  const result: Searched = { seeds: 0, lastSeed: null, failed: [] }
  const onSeed = (seed: number, violation: string | null): void => {
    result.seeds++
    result.lastSeed = Math.max(result.lastSeed ?? seed, seed)
    if (violation === null) return
    result.failed.push(seed)
    options.onFailure(seed, violation)
  }
  const endMs = performance.now() + durationMs
  const isOver = (): boolean =>
    signal.aborted || performance.now() >= endMs || result.failed.length >= FAILURES_MAX
  if (target.release !== undefined) {
    const seeds = `${firstSeed}..${firstSeed + DIFFERENTIAL_SEEDS}`
    const argv = ['--seeds', seeds, '--sessions', `${DIFFERENTIAL_SESSIONS}`]
    const stop = new AbortController()
    signal.addEventListener('abort', () => stop.abort())
    const onEnded: typeof onSeed = (seed, violation) => {
      onSeed(seed, violation)
      if (isOver()) stop.abort()
    }
    const skipped = await runDifferential(target.release, argv, onEnded, stop.signal)
    return skipped === null ? result : { ...result, skipped }
  }
  let nextSeed = firstSeed
  const work = async (): Promise<void> => {
    const program = options.worker ?? new URL('./worker.js', import.meta.url)
    let worker: ChildProcess | null = null
    do {
      worker ??= fork(program, [target.name], {
        env: { ...process.env, TZ: 'UTC' },
        execArgv: ['--max-semi-space-size=64']
      })
      const seed = nextSeed++
      const violation = await runIn(worker, seed)
      // Ctrl-C and a schedule's stop signal the whole process group. That seed has no verdict.
      if (signal.aborted && STOP_SIGNALS.some(name => name === worker?.signalCode)) break
      onSeed(seed, violation)
      if (violation === null) continue
      // A failed run may have left its globals changed.
      worker.kill('SIGKILL')
      worker = null
    } while (!isOver())
    worker?.kill('SIGKILL')
  }
  await Promise.all(Array.from({ length: options.workers }, work))
  return result
}

/** Resolves to the violation, or null. A crash or an endless loop is a violation too. */
function runIn(worker: ChildProcess, seed: number): Promise<string | null> {
  return new Promise(resolve => {
    const end = (violation: string | null): void => {
      clearTimeout(timer)
      worker.off('message', onMessage).off('exit', onExit)
      resolve(violation)
    }
    const onMessage = ({ violation }: { violation: string | null }): void => end(violation)
    const onExit = (code: number | null, signal: string | null): void =>
      end(`its process ended with ${code ?? signal}`)
    const timer = setTimeout(() => end(`it did not end in ${SEED_MS_MAX / 1000} s`), SEED_MS_MAX)
    worker.on('message', onMessage).on('exit', onExit)
    worker.send(seed, error => error && end(`its process is gone: ${error.message}`))
  })
}
