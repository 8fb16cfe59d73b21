import { generator } from '../../helpers/generator.ts'

/** The choices of one seed. */
export class SeededRandom {
  readonly #next: () => number

  constructor(seed: number) {
    this.#next = generator(Math.imul(seed, 0x9e3779b1))
  }

  /** Includes both bounds. */
  int(min: number, max: number): number {
    return min + Math.floor(this.#next() * (max - min + 1))
  }

  chance(probability: number): boolean {
    return this.#next() < probability
  }

  pick<const T>(items: readonly T[]): T {
    return items[this.int(0, items.length - 1)]!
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
}
