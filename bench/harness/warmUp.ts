import type { Load } from './options.ts'
import type { System } from './system.ts'

/** A step must beat the best earlier one by this factor to count as a rise. */
const RISE = 1.05
const LEVEL_STEPS = 3
const STEPS_MAX = 30
/** The first load compiles most of the code; later ones only add their own paths. */
const FIRST_STEP_SECONDS = 5
const LATER_STEP_SECONDS = 2
/** A JVM's rate stalls and dips during JIT compilation, which can look like a plateau. */
export const JVM_WARM_UP_SECONDS = 100

/** The load that a system got before it was measured. */
export interface WarmUp {
  seconds: number
  /** Messages a second in each step. */
  rates: number[]
  /** False if the rate was still rising at the limit. */
  level: boolean
}

/** Returns whether the last `steps` rates have stopped rising above all earlier ones. */
export function isLevel(rates: readonly number[], steps = LEVEL_STEPS): boolean {
  if (rates.length <= steps) return false
  return Math.max(...rates.slice(-steps)) < RISE * Math.max(...rates.slice(0, -steps))
}

/**
 * Loads a system until its rate is level: on few cores a JVM compiles for a minute or more.
 * Returns null if the system does not support the load.
 */
export async function warmUntilLevel(
  system: Pick<System, 'measure' | 'warmUpSecondsMin'>,
  load: Load,
  isFirstLoad: boolean
): Promise<WarmUp | null> {
  const seconds = isFirstLoad ? FIRST_STEP_SECONDS : LATER_STEP_SECONDS
  const rates: number[] = []
  const stepsMin = isFirstLoad ? (system.warmUpSecondsMin ?? 0) / seconds : 0
  while (rates.length < stepsMin || (!isLevel(rates) && rates.length < STEPS_MAX)) {
    const report = await system.measure(load, { seconds, warmupSeconds: 0, rate: null })
    if (report === null) return null
    rates.push(report.messagesPerSecond)
  }
  return { seconds: rates.length * seconds, rates, level: isLevel(rates) }
}

export const WARM_UP_HEAD: readonly string[] = [
  '| load | system | warm-up s | messages/s in its steps |',
  '|---|---|---|---|'
]

export function warmUpLine(load: string, system: string, warmUp: WarmUp): string {
  const seconds = `${warmUp.seconds}${warmUp.level ? '' : ', still rising'}`
  return `| ${load} | ${system} | ${seconds} | ${warmUp.rates.join(' ')} |`
}
