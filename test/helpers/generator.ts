import { Generator } from '../../src/raft/core/generator.ts'

/** Returns a function that draws uniform numbers in [0, 1), the same ones for the same seed. */
export function generator(seed: number): () => number {
  const numbers = new Generator(seed)
  return () => numbers.next()
}
