/**
 * Returns `{ ...base, ...more }`, for code that runs for each message. A literal that begins with a
 * spread and adds properties gets a new hidden class each time on Node.js 20, which costs 1 µs.
 */
export function extended<Base extends object, More extends object>(
  base: Base,
  more: More
): Omit<Base, keyof More> & More {
  return Object.assign({}, base, more)
}
