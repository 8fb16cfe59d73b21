/**
 * Encodes the command `keyedChange`. Each message changes its key's record up to three times, so
 * the usual records are rows, and the keys of one pop share their delivery:
 *
 *   [key, next, waiting]                                                     nothing is delivered
 *   [key, next, waiting, delivery, position, queueId, offset, deliveries]    one message is
 *   [key, state]                                                             any other, or null
 */
import type { KeyedChange } from './keyed.ts'
import type { KeyOut, KeyState } from './keyState.ts'

type Delivery = Omit<KeyOut, 'messages'>
type Row =
  | readonly [key: string, state: KeyState | null]
  | readonly [key: string, next: number, waiting: number]
  | readonly [key: string, next: number, waiting: number, ...OneMessage]
type OneMessage = [
  delivery: number,
  position: number,
  queueId: number,
  offset: number,
  deliveries: number
]

interface Encoded {
  readonly change: Omit<KeyedChange, 'keys'> & { readonly keys: readonly Row[] }
  readonly deliveries: readonly Delivery[]
}

export interface Change {
  change: KeyedChange
}

export function encodeChange({ change }: Change): Buffer {
  const deliveries: Delivery[] = []
  const keys = change.keys.map(([key, state]) => rowOf(key, state, deliveries))
  const encoded: Encoded = { change: { ...change, keys }, deliveries }
  return Buffer.from(JSON.stringify(encoded))
}

export function decodeChange(bytes: Buffer): Change {
  const { change, deliveries }: Encoded = JSON.parse(bytes.toString())
  return { change: { ...change, keys: change.keys.map(row => recordOf(row, deliveries)) } }
}

function rowOf(key: string, state: KeyState | null, deliveries: Delivery[]): Row {
  if (state === null || state.isRewound === true) return [key, state]
  const { next, waiting, out } = state
  if (out === undefined) return [key, next, waiting]
  const { position, queueId, offset, deliveries: count, failures, failure } = out.messages[0]!
  const isUsual =
    out.messages.length === 1 && (failures ?? failure ?? out.gateway ?? out.isVoid) === undefined
  if (!isUsual || out.attempt === undefined) return [key, state]
  if (!isSame(deliveries.at(-1), out)) {
    const { messages: _, ...delivery } = out
    deliveries.push(delivery)
  }
  return [key, next, waiting, deliveries.length - 1, position, queueId, offset, count]
}

function isSame(a: Delivery | undefined, b: Delivery): boolean {
  return (
    a?.given === b.given &&
    a.state === b.state &&
    a.popTime === b.popTime &&
    a.sinceMs === b.sinceMs &&
    a.visibleMs === b.visibleMs &&
    a.worker === b.worker &&
    a.attempt === b.attempt
  )
}

function recordOf(row: Row, shared: readonly Delivery[]): KeyedChange['keys'][number] {
  if (row.length === 2) return row
  if (row.length === 3) return [row[0], { next: row[1], waiting: row[2] }]
  const [key, next, waiting, delivery, position, queueId, offset, deliveries] = row
  const { given, state, popTime, sinceMs, visibleMs, worker, attempt } = shared[delivery]!
  const messages = [{ position, queueId, offset, deliveries }]
  const out = { messages, given, state, popTime, sinceMs, visibleMs, worker, attempt }
  return [key, { next, waiting, out }]
}
