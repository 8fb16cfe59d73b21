/** Reads the output of a hunt for a planted bug: did a checker report it, or did something merely break? */

export interface Verdict {
  /**
   * `broken` means that the run failed without a checker's report, which proves nothing about the
   * checkers.
   */
  readonly kind: 'found' | 'missed' | 'broken'
  readonly report: string
  /** The first seed that failed; null for a test file. */
  readonly seed: number | null
}

/** Errors caused by an edit that no longer fits the surrounding code. */
const BAD_EDIT = /\b(?:Type|Reference|Syntax)Error\b|is not (?:defined|a function)|Cannot read prop/
/** The summaries of main.ts and forks/main.ts. */
const HAS_ENDED = /^(?:faults|\d+ seeds, 0 failed): /m
const OUTPUT_SHOWN = 200

function broken(output: string): Verdict {
  return { kind: 'broken', report: output.trim().slice(-OUTPUT_SHOWN), seed: null }
}

/** Judges the output of main.ts for many seeds. */
export function batchVerdict(output: string): Verdict {
  const crash = /^seed \d+: its process ended.*/m.exec(output)
  if (crash !== null) return broken(crash[0])
  // Several workers may fail at once. A sequential run would have met the lowest seed.
  const [first] = [...output.matchAll(/^seed (\d+) FAILED.*\n\s+(?:at [\d.]+ ms: )?(.*)/gm)]
    .map(match => ({ seed: Number(match[1]), report: match[2]! }))
    .sort((a, b) => a.seed - b.seed)
  if (first !== undefined)
    return { ...first, kind: BAD_EDIT.test(first.report) ? 'broken' : 'found' }
  return HAS_ENDED.test(output) ? { kind: 'missed', report: '', seed: null } : broken(output)
}

/** Judges the TAP of a test file. */
export function testVerdict(output: string): Verdict {
  const failure = /^ *not ok \d+ - (.*)$/m.exec(output)
  if (failure === null)
    return /^1\.\.[1-9]/m.test(output) ? { kind: 'missed', report: '', seed: null } : broken(output)
  const report = failure[1]!
  const isBroken = BAD_EDIT.test(report) || /^(?:timeout!|test unfinished)/.test(report)
  return { kind: isBroken ? 'broken' : 'found', report, seed: null }
}
