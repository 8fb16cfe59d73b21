import { compareText } from '../protocol/index.ts'
import type { KeyValueChange, KeyValueStore } from '../store/index.ts'

/** An in-memory replacement for LevelDB. */
export class MemoryState implements KeyValueStore {
  /** Keys are hexadecimal, which keeps their order. */
  pairs = new Map<string, Buffer>()

  async *entries(from: Buffer, to: Buffer): AsyncGenerator<[Buffer, Buffer][]> {
    const low = from.toString('hex')
    const high = to.toString('hex')
    const found = [...this.pairs].filter(([key]) => key >= low && key < high)
    yield found
      .sort(([a], [b]) => compareText(a, b))
      .map(([key, value]) => [Buffer.from(key, 'hex'), value])
  }

  async getMany(keys: Buffer[]): Promise<(Buffer | undefined)[]> {
    return keys.map(key => this.pairs.get(key.toString('hex')))
  }

  async write(changes: Iterable<KeyValueChange>, _options: { sync: boolean }): Promise<void> {
    for (const { key, value } of changes) {
      if (value === null) this.pairs.delete(key.toString('hex'))
      else this.pairs.set(key.toString('hex'), Buffer.from(value))
    }
  }

  async compact(_from: Buffer, _to: Buffer): Promise<void> {}

  async close(): Promise<void> {}
}
