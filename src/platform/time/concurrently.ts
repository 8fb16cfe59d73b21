/** Suits requests to one broker. */
const DEFAULT_CONCURRENCY = 32

/**
 * Calls `work` for each item, several at a time. After a failure it starts no more, and rejects
 * when the others have ended.
 */
export async function forEachConcurrently<Item>(
  items: Iterable<Item>,
  work: (item: Item) => Promise<void>,
  concurrency = DEFAULT_CONCURRENCY
): Promise<void> {
  const iterator = items[Symbol.iterator]()
  const failures: unknown[] = []
  const run = async (): Promise<void> => {
    while (failures.length === 0) {
      const next = iterator.next()
      if (next.done === true) return
      await work(next.value).catch((error: unknown) => failures.push(error))
    }
  }
  await Promise.all(Array.from({ length: concurrency }, run))
  if (failures.length > 0) throw failures[0]
}
