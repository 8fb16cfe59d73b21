/** The types of the table in suites.ts. */

/** `commit` is `.ci/run`. A release needs all three. */
export const SCHEDULES = ['commit', 'night', 'release'] as const
export type Schedule = (typeof SCHEDULES)[number]

/**
 * The cores that a step keeps busy on average, and reserves. With `all` it runs alone. With `spare`
 * it runs at the lowest priority and reserves none, so it must not depend on real time.
 */
export type Cores = number | 'all' | 'spare'

/** A scheduled run of a suite. */
export interface Step {
  readonly schedule: Schedule
  /** Its usual duration on two cores. It decides the order of the steps, and their time limits. */
  readonly minutes: number
  readonly argv: readonly string[]
  readonly env?: Readonly<Record<string, string>>
  /** Overrides that of the suite. */
  readonly cores?: Cores
  /** Needs besides those of the suite, which its other steps can do without. */
  readonly needs?: readonly string[]
  /** Whether it may skip cases, such as those that a client does not support. */
  readonly maySkip?: true
}

export interface Suite {
  readonly name: string
  readonly checks: string
  /** The changes after which to run it. */
  readonly after: string
  /** Shell command, to which the caller's arguments are appended. */
  readonly command: string
  /** `root`, which includes Linux namespaces, and programs that scripts/test/needs.sh installs. */
  readonly needs?: readonly string[]
  /** Whether it reads declaration files, which only the type check writes. */
  readonly readsTypes?: true
  /**
   * Where its results are: TAP on standard output, TAP in the file after `--tap`, or reports in the
   * folder TAP_REPORTS. Without this, the exit status is its only result.
   */
  readonly results?: 'output' | 'file' | 'folder'
  readonly cores: Cores
  /** Whether it has a network namespace, or opens no fixed port. `spare` implies that. */
  readonly isIsolated?: true
  /** Steps of an isolated suite may run at the same time, so each needs its own folder. */
  readonly steps: readonly [Step, ...Step[]]
}

/** A step with its suite. */
export interface SuiteStep extends Step {
  readonly suite: Suite
  readonly title: string
  readonly cores: Cores
}

const stepIn =
  (schedule: Schedule) =>
  (minutes: number, argv = '', more: Omit<Step, 'schedule' | 'minutes' | 'argv'> = {}): Step => ({
    schedule,
    minutes,
    argv: argv.match(/\S+/g) ?? [],
    ...more
  })

/** Each returns a step of its schedule. Spaces separate the arguments, which no shell reads. */
export const commit = stepIn('commit')
export const night = stepIn('night')
export const release = stepIn('release')

/** Returns the steps of a schedule, in the order of the table. */
export function stepsOf(suites: readonly Suite[], schedule: Schedule): SuiteStep[] {
  return suites.flatMap(declared => {
    const steps = declared.steps.filter(step => step.schedule === schedule)
    const suite = { ...declared, needs: needsOf(declared, steps) }
    return steps.map(step => ({
      suite,
      title: [suite.name, ...step.argv].join(' '),
      cores: suite.cores,
      ...step
    }))
  })
}

/** Returns the needs of a suite with these steps; by default, with all. */
export function needsOf(suite: Suite, steps: readonly Step[] = suite.steps): string[] {
  return [...new Set([suite, ...steps].flatMap(({ needs = [] }) => needs))]
}
