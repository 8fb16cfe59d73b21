import type { Random } from '../../src/platform/index.ts'
import { generator } from './generator.ts'

/** The random choices of one seed. Each use forks a stream, so that it does not change the others. */
export class SeededRandom implements Random {
  readonly #seed: number
  readonly #next: () => number

  /** `skipped` is the number of first draws to discard. Recorded seeds depend on it. */
  constructor(seed: number, skipped = 3) {
    this.#seed = seed >>> 0
    this.#next = generator(this.#seed)
    for (let i = 0; i < skipped; i++) this.#next()
  }

  /** Returns the stream of a history that is run against RocketMQ. */
  static ofHistory(seed: number): SeededRandom {
    return new SeededRandom(Math.imul(seed, 0x9e3779b1), 0)
  }

  /** Another stream, the same for the same name. */
  fork(name: string): SeededRandom {
    let hash = this.#seed ^ 0x9e3779b9
    for (let i = 0; i < name.length; i++) hash = Math.imul(hash ^ name.charCodeAt(i), 0x01000193)
    return new SeededRandom(hash ^ (hash >>> 15))
  }

  next(): number {
    return this.#next()
  }

  below(limit: number): number {
    return Math.floor(this.#next() * limit)
  }

  bytes(length: number): Buffer {
    const bytes = Buffer.alloc(length)
    for (let i = 0; i < length; i++) bytes[i] = this.below(256)
    return bytes
  }

  between(low: number, high: number): number {
    return low + this.#next() * (high - low)
  }

  /** Small values often, large ones now and then: uniform in the logarithm. `low` above 0. */
  skewed(low: number, high: number): number {
    return low * (high / low) ** this.#next()
  }

  chance(probability: number): boolean {
    return this.#next() < probability
  }

  /** Includes both bounds. */
  int(min: number, max: number): number {
    return min + this.below(max - min + 1)
  }

  /** Returns the value, or undefined for a field that the request leaves out. */
  maybe<T>(value: T, probability = 0.5): T | undefined {
    return this.chance(probability) ? value : undefined
  }

  weighted<T>(items: readonly (readonly [weight: number, item: T])[]): T {
    let rest = this.#next() * items.reduce((sum, [weight]) => sum + weight, 0)
    for (const [weight, item] of items) {
      rest -= weight
      if (rest < 0) return item
    }
    return items[0]![1]
  }

  list<T>(min: number, max: number, item: () => T): T[] {
    return Array.from({ length: this.int(min, max) }, item)
  }

  pick<const T>(list: readonly T[]): T {
    return list[this.below(list.length)]!
  }

  /** Returns the time to the next event of a kind that occurs every `meanMs` on average. */
  waitMs(meanMs: number): number {
    return -Math.log(1 - this.#next()) * meanMs
  }

  shuffled<T>(list: readonly T[]): T[] {
    const all = [...list]
    for (let i = all.length - 1; i > 0; i--) {
      const at = this.below(i + 1)
      const swapped = all[i]!
      all[i] = all[at]!
      all[at] = swapped
    }
    return all
  }
}
