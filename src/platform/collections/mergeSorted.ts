/** Yields the items of ascending sequences in ascending order. It holds one item of each. */
export async function* mergeSorted<T>(
  sequences: readonly AsyncIterator<T>[],
  keyOf: (item: T) => number
): AsyncGenerator<T, void> {
  const heads: { item: T; key: number; rest: AsyncIterator<T> }[] = []
  const advance = async (rest: AsyncIterator<T>): Promise<void> => {
    const next = await rest.next()
    if (next.done !== true) heads.push({ item: next.value, key: keyOf(next.value), rest })
  }
  for (const sequence of sequences) await advance(sequence)
  while (heads.length > 0) {
    const { item, rest } = heads.sort((a, b) => b.key - a.key).pop()!
    yield item
    await advance(rest)
  }
}
