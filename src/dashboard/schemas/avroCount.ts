import type avro from 'avsc'
import type { WorkBudget } from './decode.ts'

/** Bytes of the types that have a fixed size. */
const SIZES: Readonly<Record<string, number>> = { null: 0, boolean: 1, float: 4, double: 8 }

/**
 * Walks an Avro body and counts its values. Throws if it is truncated or too expensive. The library
 * would allocate and read everything that a body declares before checking its length.
 */
export function countAvro(root: avro.Type, body: Buffer, work: WorkBudget): void {
  let at = 0
  const skip = (bytes: number): void => {
    if (bytes < 0 || at + bytes > body.length) throw new Error('truncated buffer')
    at += bytes
  }
  /** Reads a zigzag number; large ones lose digits. */
  const long = (): number => {
    let value = 0
    for (let factor = 1; factor < 2 ** 70; factor *= 128) {
      skip(1)
      const byte = body[at - 1]!
      value += (byte & 0x7f) * factor
      if (byte < 0x80) return value % 2 === 0 ? value / 2 : -(value + 1) / 2
    }
    throw new Error('a number is too long')
  }
  const blocks = (item: avro.Type, hasKeys: boolean): void => {
    for (let count = long(); count !== 0; count = long()) {
      // A negative count is followed by the size of the block.
      if (count < 0) long()
      work.spend(Math.abs(count))
      for (let left = Math.abs(count); left > 0; left--) {
        if (hasKeys) skip(long())
        walk(item)
      }
    }
  }
  const walk = (type: avro.Type): void => {
    work.spend(1)
    const { typeName } = type
    const { fields, types, itemsType, valuesType, size = SIZES[typeName] } = type as Parts
    if (fields !== undefined) for (const field of fields) walk(field.type)
    else if (itemsType !== undefined) blocks(itemsType, false)
    else if (valuesType !== undefined) blocks(valuesType, true)
    else if (types !== undefined) {
      const branch = types[long()]
      if (branch === undefined) throw new Error('invalid union index')
      walk(branch)
    } else if (size !== undefined) skip(size)
    else if (typeName === 'string' || typeName === 'bytes') skip(long())
    else long()
  }
  walk(root)
}

/** The parts of records, unions, arrays, maps and `fixed`. */
interface Parts {
  readonly fields?: readonly { readonly type: avro.Type }[]
  readonly types?: readonly avro.Type[]
  readonly itemsType?: avro.Type
  readonly valuesType?: avro.Type
  readonly size?: number
}
