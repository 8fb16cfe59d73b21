/**
 * Formats packet identifiers as ranges, such as `7,9-12`, because clients assign them sequentially.
 */
export function idsText(ids: readonly number[]): string {
  const parts: string[] = []
  let first = 0
  for (const [at, id] of ids.entries()) {
    if (ids[at + 1] === id + 1) continue
    const from = ids[first]!
    parts.push(from === id ? String(id) : `${from}-${id}`)
    first = at + 1
  }
  return parts.join()
}

/** Reads what `idsText` returned. */
export function* readIds(text: string): Iterable<number> {
  for (const part of text.split(',')) {
    const [first = 0, last = first] = part.split('-').map(Number)
    for (let id = first; id <= last; id++) yield id
  }
}
