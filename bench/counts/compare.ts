/** These may not exceed the last release's. */
export const CALLS = ['brokerCalls', 'clientCalls', 'requests'] as const
/** These follow from the batching, so a new version may trade them for latency. */
export const VOLUMES = ['logEntries', 'logBytes', 'readBytes'] as const
const FIGURES = [...CALLS, ...VOLUMES]

type Figure = (typeof FIGURES)[number]
/** The cost of one message. */
export type Counts = Record<Figure, number>
export type CountsByKind<Name extends Figure = Figure> = Record<string, Record<Name, number>>

/** By this share a volume may rise: any change of timing moves the boundaries of batches. */
const TOLERANCE = 0.03

export const COUNTS_HEAD: readonly string[] = [
  `| for one message | ${FIGURES.join(' | ')} |`,
  `|---|${'---|'.repeat(FIGURES.length)}`
]

export function countsLine(kind: string, counts: Counts): string {
  return `| ${[kind, ...FIGURES.map(figure => counts[figure])].join(' | ')} |`
}

/** Returns the counts with only these figures. */
export function only<Name extends Figure>(
  names: readonly Name[],
  counted: CountsByKind
): CountsByKind<Name> {
  const pick = (counts: Counts) => Object.fromEntries(names.map(name => [name, counts[name]]))
  const entries = Object.entries(counted).map(([kind, counts]) => [kind, pick(counts)])
  return Object.fromEntries(entries)
}

/** Returns a sentence for each count of calls that exceeds the release's. A new kind has none. */
export function excesses(
  released: CountsByKind<(typeof CALLS)[number]>,
  counted: CountsByKind
): string[] {
  return Object.entries(released).flatMap(([kind, before]) => {
    const now = counted[kind]
    if (now === undefined) return `${kind}: the release has it, but it was not counted`
    return CALLS.filter(name => now[name] > before[name]).map(
      name => `${kind}: ${now[name]} ${name}, and the release has ${before[name]}`
    )
  })
}

/** Returns a sentence for each volume that exceeds the recorded one by more than the tolerance. */
export function rises(
  recorded: CountsByKind<(typeof VOLUMES)[number]>,
  counted: CountsByKind
): string[] {
  return Object.entries(counted).flatMap(([kind, now]) => {
    const before = recorded[kind]
    if (before === undefined) return []
    return VOLUMES.filter(name => now[name] > (1 + TOLERANCE) * before[name]).map(
      name => `${kind}: ${name} rose from ${before[name]} to ${now[name]}`
    )
  })
}
