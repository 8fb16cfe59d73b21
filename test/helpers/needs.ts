import { existsSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'

/** Set by `runTests.ts` without `--all`. A file that runs alone has all its tests. */
const isUsualRun = process.env['TESTS'] === 'usual'

/** Returns the path of the first of these programs that is on the PATH; undefined if none is. */
export function findProgram(...names: string[]): string | undefined {
  return (process.env['PATH'] ?? '')
    .split(':')
    .flatMap(folder => names.map(name => join(folder, name)))
    .find(path => existsSync(path))
}

/**
 * Returns the options for a test that needs a program besides Node.js, under any of its names. Only
 * `scripts/test.sh --all` runs it, so that the usual run is the same on every machine.
 */
export function needs(...names: string[]): { skip: string | false } {
  if (isUsualRun) return { skip: `needs ${names[0]}, and scripts/test.sh --all` }
  return { skip: findProgram(...names) === undefined && `${names[0]} is not installed` }
}

/**
 * Returns the options for a test that costs seconds of CPU time, and repeats at more depth what a
 * cheaper one checks. Only `scripts/test.sh --all` runs it. Each test needs an object of its own:
 * tap writes the test's source position into it, and `skip` if TAP_GREP does not match.
 */
export function thorough(): { skip: string | false } {
  return { skip: isUsualRun && 'needs scripts/test.sh --all' }
}

/** Returns a number of seeds, rounds or messages: `usual`, or `all` with `scripts/test.sh --all`. */
export function sized(usual: number, all: number): number {
  return isUsualRun ? usual : all
}
