import type { Schedule } from './steps.ts'

/**
 * A case that fails on every run, because of a bug that is not fixed yet. A schedule tolerates it,
 * and fails if it passes or does not run. Its suite must print a TAP plan (`1..N`) and exit with 0
 * or 1, which tells the failure from a crash.
 */
export interface KnownFailure {
  readonly suite: string
  /** The whole title of the case. For a suite that prints no TAP: its name and arguments. */
  readonly title: string
  readonly cause: string
  /** The schedule that must run the case; `commit` by default. The others tolerate it too. */
  readonly schedule?: Schedule
}

export const KNOWN_FAILURES: readonly KnownFailure[] = []
