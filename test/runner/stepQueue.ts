import type { SuiteStep } from './steps.ts'

/** Decides which steps of a schedule run at the same time. */
export class StepQueue {
  readonly #waiting: Set<SuiteStep>
  readonly #running = new Set<SuiteStep>()
  readonly #cores: number

  constructor(steps: readonly SuiteStep[], cores: number) {
    // Steps that share a resource run in a row, so the longest row begins first.
    const urgency = (step: SuiteStep): number =>
      minutesOf(steps.filter(other => other === step || excludes(step, other)))
    this.#waiting = new Set(
      steps.toSorted((a, b) => urgency(b) - urgency(a) || b.minutes - a.minutes)
    )
    this.#cores = cores
  }

  /** Removes and returns the steps that may start now. They count as running until `finish`. */
  take(): SuiteStep[] {
    const taken: SuiteStep[] = []
    for (const step of this.#waiting) {
      if (!this.#fits(step)) continue
      this.#waiting.delete(step)
      this.#running.add(step)
      taken.push(step)
    }
    return taken
  }

  finish(step: SuiteStep): void {
    this.#running.delete(step)
  }

  #fits(step: SuiteStep): boolean {
    const running = [...this.#running]
    if (running.some(other => excludes(step, other))) return false
    const alike = running.filter(other => (other.cores === 'spare') === (step.cores === 'spare'))
    const busy = [...alike, step].reduce(
      (sum, { cores }) => sum + (typeof cores === 'number' ? cores : 1),
      0
    )
    return alike.length === 0 || busy <= this.#cores
  }
}

/** Whether two steps must not overlap, however many cores there are. */
function excludes(...steps: [SuiteStep, SuiteStep]): boolean {
  return (
    steps.some(({ cores }) => cores === 'all') ||
    steps.every(({ suite, cores }) => !suite.isIsolated && cores !== 'spare') ||
    // Maven does not lock its repository, and suites share the Java programs that it builds.
    steps.every(({ suite }) => suite.needs?.includes('mvn'))
  )
}

/** Returns the duration of the steps in a row. */
export function minutesOf(steps: readonly { minutes: number }[]): number {
  return steps.reduce((sum, { minutes }) => sum + minutes, 0)
}

/** Divides steps among `count` machines. A suite stays whole, so that only one has to set it up. */
export function partsOf(steps: readonly SuiteStep[], count: number): SuiteStep[][] {
  const parts = Array.from({ length: count }, (): SuiteStep[] => [])
  const bySuite = [...new Set(steps.map(({ suite }) => suite))]
    .map(suite => steps.filter(step => step.suite === suite))
    .sort((a, b) => minutesOf(b) - minutesOf(a))
  for (const own of bySuite)
    parts.reduce((least, part) => (minutesOf(part) < minutesOf(least) ? part : least)).push(...own)
  return parts
}
