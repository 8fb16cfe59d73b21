/** Maximum edit distance of a typo. */
const EDITS_MAX = 2
/** Shortest name to compare: two letters are half of a shorter one. */
const LENGTH_MIN = 6
/** Longest name to compare. */
const LENGTH_MAX = 64

/** Returns the name that was probably meant; null if none is similar. */
export function nearestName(
  name: string,
  names: readonly string[],
  lengthMin = LENGTH_MIN
): string | null {
  if (name.length > LENGTH_MAX) return null
  const target = name.toLowerCase()
  let nearest: string | null = null
  let fewest = EDITS_MAX + 1
  for (const known of names) {
    const edits = distance(target, known.toLowerCase(), fewest)
    if (edits < fewest && (edits === 0 || name.length >= lengthMin)) {
      nearest = known
      fewest = edits
    }
  }
  return nearest
}

/** Returns the number of letters to insert, delete or replace, at most `limit`. */
function distance(a: string, b: string, limit: number): number {
  if (Math.abs(a.length - b.length) >= limit) return limit
  let row = Array.from({ length: b.length + 1 }, (_, i) => i)
  for (let i = 1; i <= a.length; i++) {
    const next = [i]
    for (let j = 1; j <= b.length; j++) {
      const replaced = row[j - 1]! + (a[i - 1] === b[j - 1] ? 0 : 1)
      next.push(Math.min(replaced, row[j]! + 1, next[j - 1]! + 1))
    }
    row = next
  }
  return Math.min(limit, row[b.length]!)
}
