/** The limits that the last release has set. Only a new version replaces them. */
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import type { CALLS, CountsByKind } from './compare.ts'

export const RELEASE_FILE = 'bench/counts/release.json'
/** By this factor `src` may be longer than the release's. */
const LINES_FACTOR = 1.01

export interface Sizes {
  /** Lines of all files in `src`. */
  readonly sourceLines: number
  /** Size of the client's bundle. */
  readonly clientBytes: number
}

export interface Release extends Sizes {
  readonly version: string
  readonly counts: CountsByKind<(typeof CALLS)[number]>
}

/** Returns the sizes of this checkout, which must be built. */
export function currentSizes(): Sizes {
  const sourceLines = readdirSync('src', { recursive: true, withFileTypes: true })
    .filter(entry => entry.isFile())
    .map(({ parentPath, name }) => readFileSync(join(parentPath, name), 'utf8'))
    .reduce((sum, text) => sum + text.split('\n').length - 1, 0)
  return { sourceLines, clientBytes: statSync('build/client/bundle.js').size }
}

/** Returns a sentence for each size that exceeds what the release allows. */
export function oversizes(release: Sizes, now: Sizes): string[] {
  const limits = { ...release, sourceLines: Math.floor(release.sourceLines * LINES_FACTOR) }
  return (['sourceLines', 'clientBytes'] as const)
    .filter(name => now[name] > limits[name])
    .map(name => `${now[name]} ${name}, and the release allows ${limits[name]}`)
}
