/**
 * Reads the first line of test files, which declares when they run and what they need:
 *
 *     // tier: fast
 *     // tier: default; needs: chromium
 *     // tier: thorough (the reason why it is slow); needs: own-process, root
 */
import { readdirSync, readFileSync } from 'node:fs'

/**
 * Each tier includes the ones before it. `fast` starts no process and restarts no broker, `default`
 * is `scripts/test.sh`, and `thorough` has the files that take many seconds.
 */
export const TIERS = ['fast', 'default', 'thorough'] as const
export type Tier = (typeof TIERS)[number]

/** The need of a file that changes the process it runs in. */
export const OWN_PROCESS = 'own-process'
/** The need of a file whose directories must be on the real disk, inside the repository. */
export const DISK = 'disk'

export interface TestFile {
  /** Path of the source, from the repository's root. */
  readonly path: string
  readonly tier: Tier
  /** The two needs above, `root`, and programs. */
  readonly needs: readonly string[]
}

const DECLARATION =
  /^\/\/ tier: (?:(fast|default)|thorough \([^()]+\))(?:; needs: ([\w-]+(?:, [\w-]+)*))?$/

/** Parses the declaration of a test file. Throws if it is missing or malformed. */
export function declarationOf(path: string, text: string): TestFile {
  const match = DECLARATION.exec(text.split('\n', 1)[0]!)
  if (match === null)
    throw new Error(
      `${path} must begin with "// tier: fast", "// tier: default" or ` +
        '"// tier: thorough (reason)": see test/runner/declarations.ts.'
    )
  return { path, tier: (match[1] ?? 'thorough') as Tier, needs: match[2]?.split(', ') ?? [] }
}

/** Returns all test files, sorted by path. Throws if one has no valid declaration. */
export function testFiles(): TestFile[] {
  return readdirSync('test', { recursive: true, encoding: 'utf8' })
    .filter(path => path.endsWith('.test.ts') && !path.includes('node_modules'))
    .sort()
    .map(path => declarationOf(`test/${path}`, readFileSync(`test/${path}`, 'utf8')))
}
