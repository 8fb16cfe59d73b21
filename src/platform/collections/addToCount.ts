/** Changes the count of a key, and returns the sum. A key without a positive count is removed. */
export function addToCount<Key>(counts: Map<Key, number>, key: Key, change: number): number {
  const count = (counts.get(key) ?? 0) + change
  if (count > 0) counts.set(key, count)
  else counts.delete(key)
  return count
}
