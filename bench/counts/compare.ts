const FIGURES = [
  'brokerCalls',
  'clientCalls',
  'requests',
  'logEntries',
  'logBytes',
  'readBytes'
] as const

/** The cost of one message. */
export type Counts = Record<(typeof FIGURES)[number], number>
export type CountsByKind = Record<string, Counts>

/** Applies downwards too: an unrecorded gain would hide a later regression of the same size. */
const TOLERANCE = 0.03

export const COUNTS_HEAD: readonly string[] = [
  `| for one message | ${FIGURES.join(' | ')} |`,
  `|---|${'---|'.repeat(FIGURES.length)}`
]

export function countsLine(kind: string, counts: Counts): string {
  return `| ${[kind, ...FIGURES.map(figure => counts[figure])].join(' | ')} |`
}

/** Returns a sentence for each count that differs from the expected one by more than the tolerance. */
export function deviations(expected: CountsByKind, counted: CountsByKind): string[] {
  return Object.keys({ ...expected, ...counted }).flatMap(kind => {
    const [before, now] = [expected[kind], counted[kind]]
    if (before === undefined) return `${kind}: no counts are recorded`
    if (now === undefined) return `${kind}: it is recorded, but was not counted`
    return FIGURES.flatMap(figure => {
      const change = now[figure] - before[figure]
      if (Math.abs(change) <= TOLERANCE * before[figure]) return []
      const percent = ((100 * Math.abs(change)) / before[figure]).toFixed(1)
      return `${kind}: ${figure} ${change > 0 ? 'rose' : 'fell'} by ${percent} %, from ${before[figure]} to ${now[figure]}`
    })
  })
}
