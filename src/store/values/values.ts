import { Shares } from '../state/shares.ts'

const NO_VALUES: ReadonlyMap<string, string> = new Map()

/** The values of `putValue`, by room and key. */
export class ValueTable {
  readonly #rooms = new Map<string, Map<string, string>>()
  readonly #families = new Map<string, Shares>()

  of(room: string): ReadonlyMap<string, string> {
    return this.#rooms.get(room) ?? NO_VALUES
  }

  /** See `StoreTables.valueShares`. */
  shares(family: string): Shares {
    return this.#families.get(family) ?? new Shares()
  }

  /** Sets a value; null removes it. Returns false if nothing changed. */
  set(room: string, key: string, value: string | null): boolean {
    const values = this.#rooms.get(room) ?? new Map<string, string>()
    const before = values.get(key)
    if (value === (before ?? null)) return false
    const end = room.lastIndexOf(':') + 1
    const shares = this.shares(room.slice(0, end))
    if (before !== undefined) shares.remove(room.slice(end), key.length + before.length)
    if (value === null) values.delete(key)
    else {
      values.set(key, value)
      shares.add(room.slice(end), key.length + value.length)
    }
    if (values.size === 0) this.#rooms.delete(room)
    else this.#rooms.set(room, values)
    if (shares.total === 0) this.#families.delete(room.slice(0, end))
    else this.#families.set(room.slice(0, end), shares)
    return true
  }
}
