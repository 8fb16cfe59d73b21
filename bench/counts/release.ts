/** The limits that the last release has set. Only a new version replaces them. */
import { statSync } from 'node:fs'
import type { CALLS, CountsByKind } from './compare.ts'

export const RELEASE_FILE = 'bench/counts/release.json'

export interface Sizes {
  /** Size of the client's bundle. */
  readonly clientBytes: number
}

export interface Release extends Sizes {
  readonly version: string
  readonly counts: CountsByKind<(typeof CALLS)[number]>
}

/** Returns the sizes of this checkout, which must be built. */
export function currentSizes(): Sizes {
  return { clientBytes: statSync('build/client/bundle.js').size }
}

/** Returns a sentence for each size that exceeds the release's. */
export function oversizes(release: Sizes, now: Sizes): string[] {
  if (now.clientBytes <= release.clientBytes) return []
  return [`${now.clientBytes} clientBytes, and the release allows ${release.clientBytes}`]
}
