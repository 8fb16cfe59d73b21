/** Appends an item to the list of a key, which is created if it is missing. */
export function pushTo<Key, Item>(lists: Map<Key, Item[]>, key: Key, item: Item): void {
  const list = lists.get(key)
  if (list === undefined) lists.set(key, [item])
  else list.push(item)
}

/** Like `Map.groupBy`, which Node.js 20 lacks. */
export function groupBy<Key, Item>(
  items: Iterable<Item>,
  keyOf: (item: Item) => Key
): Map<Key, Item[]> {
  const lists = new Map<Key, Item[]>()
  for (const item of items) pushTo(lists, keyOf(item), item)
  return lists
}

/**
 * Returns the number of leading indexes, of `length`, that satisfy `isBefore`, by binary search. No
 * later index may satisfy it.
 */
export function partitionPoint(length: number, isBefore: (index: number) => boolean): number {
  let low = 0
  let high = length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (isBefore(middle)) low = middle + 1
    else high = middle
  }
  return low
}

/** Like `partitionPoint`, for the numbers from `low` to before `high`, with a test that waits. */
export async function partitionPointIn(
  low: number,
  high: number,
  isBefore: (index: number) => Promise<boolean>
): Promise<number> {
  while (low < high) {
    const middle = Math.floor((low + high) / 2)
    if (await isBefore(middle)) low = middle + 1
    else high = middle
  }
  return low
}
