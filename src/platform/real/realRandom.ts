import { randomBytes } from 'node:crypto'
import type { Random } from '../random.ts'

/** Uses the operating system's generator for bytes, and the engine's own for spreading load. */
export const realRandom: Random = {
  next: () => Math.random(),
  below: limit => Math.floor(Math.random() * limit),
  bytes: length => randomBytes(length)
}
