import { commit, type Suite } from './steps.ts'

/** Returns a suite for the tests of the runner. By default it has one step, which passes. */
export function fakeSuite(name: string, more: Partial<Suite> = {}): Suite {
  return { name, checks: '', after: '', command: 'true', cores: 1, steps: [commit(1)], ...more }
}
