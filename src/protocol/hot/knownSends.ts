/**
 * Caches the headers of earlier sends. Two sends of a producer to a topic differ in only four
 * values: queue, time, properties and opaque, plus a signature and a send id, if any. If the bytes
 * between those values are unchanged, the other values are too, and are not parsed again.
 */
import { DataViewCache } from '../bytes.ts'
import type { Frame } from '../frames/frame.ts'
import { RequestCode } from '../requests/registry.ts'
import { AccessField } from '../signature.ts'
import { scanText, stringEnd, text } from './scanJson.ts'
import { SendHeader } from './sendHeader.ts'
import { SignedValues } from './signedValues.ts'

const SLOTS = 256
/**
 * Bytes of a header that choose its slot: names of group and topic, before the first value that
 * changes.
 */
const HASH_FROM = 32
const HASH_TO = 80
const HEADER_BYTES_MAX = 4096
/**
 * Misses before a slot is replaced, so that two producers that share a slot do not keep evicting
 * each other.
 */
const MISSES_MAX = 16

type VariableField = 'queueId' | 'bornTimestamp' | 'properties' | 'opaque' | 'signature' | 'sendId'
const REQUIRED_VALUES = ['queueId', 'bornTimestamp', 'properties', 'opaque'] as const

/**
 * By their keys in SEND_MESSAGE_V2 (310): those of `extFields`, then those of the header itself.
 */
const changingFields = new Map<string, VariableField>([
  ['e', 'queueId'],
  ['g', 'bornTimestamp'],
  ['i', 'properties'],
  ['sendId', 'sendId'],
  [AccessField.SIGNATURE, 'signature']
])
const changingKeys = new Map<string, VariableField>([['opaque', 'opaque']])

/**
 * Signed values are sorted by name, so the changing ones always appear in this order between
 * constant ones: run, queue, run, time, run, properties, run, and perhaps send id, run.
 */
const SIGNED_QUEUE = 1
const SIGNED_TIME = 3
const SIGNED_PROPERTIES = 5
const SIGNED_SEND_ID = 7

/** Constant bytes, compared as words; the last word may overlap the one before. */
class Fragment {
  readonly length: number
  readonly #words: Int32Array

  constructor(bytes: Buffer) {
    this.length = bytes.length
    this.#words = new Int32Array(Math.ceil(bytes.length / 4))
    for (let i = 0; i < this.#words.length; i++)
      this.#words[i] = bytes.readInt32LE(Math.min(i * 4, bytes.length - 4))
  }

  matchesAt(view: DataView, at: number): boolean {
    const words = this.#words
    const last = words.length - 1
    for (let i = 0; i < last; i++) if (view.getInt32(at + i * 4, true) !== words[i]) return false
    return view.getInt32(at + this.length - 4, true) === words[last]
  }
}

/** fragment, value, fragment, value, …, fragment */
interface KnownSend {
  readonly header: SendHeader
  readonly fragments: readonly Fragment[]
  readonly values: readonly VariableField[]
  readonly accessKey: string
  readonly onBehalfOf: string
  /** The runs of constant signed values. */
  readonly runs: readonly Buffer[]
}

const slots: (KnownSend | null)[] = new Array(SLOTS).fill(null)
const misses = new Uint8Array(SLOTS)
/** Frames of one chunk share their bytes. */
const viewer = new DataViewCache()
const learned = new SignedValues()

function slotOf({ bytes, headerAt }: Frame): number {
  const words = viewer.of(bytes)
  let hash = 0
  for (let at = HASH_FROM; at < HASH_TO; at += 4)
    hash = Math.imul(hash ^ words.getInt32(headerAt + at, true), 0x9e3779b1)
  return (hash >>> 16) & (SLOTS - 1)
}

function isCacheable({ headerAt, bodyAt }: Frame): boolean {
  return bodyAt - headerAt >= HASH_TO && bodyAt - headerAt <= HEADER_BYTES_MAX
}

/**
 * Returns false if the header is unknown. The content of `into` is then undefined, and the caller
 * must use `scanHeader`.
 */
export function matchKnownSend(
  frame: Frame,
  into: SendHeader,
  signed: SignedValues | null
): boolean {
  if (!isCacheable(frame)) return false
  const known = slots[slotOf(frame)]!
  if (known === null) return false
  const { bytes, bodyAt: end } = frame
  const { fragments, values } = known
  const words = viewer.of(bytes)
  into.copy(known.header)
  if (signed !== null) copyRuns(known, signed)
  let at = frame.headerAt
  for (let i = 0; i < values.length; i++) {
    const fragment = fragments[i]!
    if (at + fragment.length >= end || !fragment.matchesAt(words, at)) return false
    const from = at + fragment.length
    at = readValue(bytes, from, end, values[i]!, into)
    if (at < 0) return false
    if (signed !== null) recordValue(bytes, from, at, values[i]!, signed)
  }
  const last = fragments[values.length]!
  return at + last.length === end && last.matchesAt(words, at)
}

function copyRuns({ accessKey, onBehalfOf, runs }: KnownSend, signed: SignedValues): void {
  signed.reset()
  signed.accessKey = accessKey
  signed.onBehalfOf = onBehalfOf
  signed.count = runs.length * 2 - 1
  for (let i = 0; i < runs.length; i++) signed.fields[i * 2]!.set(runs[i]!, 0, runs[i]!.length)
}

/** Records the value that was just read. */
function recordValue(
  bytes: Buffer,
  at: number,
  end: number,
  what: VariableField,
  signed: SignedValues
): void {
  const { fields } = signed
  if (what === 'queueId') fields[SIGNED_QUEUE]!.set(bytes, at, end - at)
  else if (what === 'bornTimestamp') fields[SIGNED_TIME]!.set(bytes, at, end - at)
  else if (what === 'properties') fields[SIGNED_PROPERTIES]!.set(text.source, text.at, text.length)
  else if (what === 'sendId') fields[SIGNED_SEND_ID]!.set(bytes, at, end - at)
  else if (what === 'signature') signed.signature.set(bytes, at, end - at)
}

/** Returns the end of the value, or a negative number to leave it to the scanner. */
function readValue(
  bytes: Buffer,
  at: number,
  end: number,
  what: VariableField,
  into: SendHeader
): number {
  if (what === 'signature') return stringEnd(bytes, at, end)
  if (what === 'sendId') {
    const after = stringEnd(bytes, at, end)
    return into.setSendId(bytes, at, after) ? after : -1
  }
  if (what === 'properties') {
    const after = scanText(bytes, at, end)
    into.propertiesSource = text.source
    into.propertiesAt = text.at
    into.propertiesBytes = text.length
    return after - 1
  }
  let to = at
  let value = 0
  for (let digit = bytes[to]! - 48; digit >= 0 && digit <= 9; digit = bytes[++to]! - 48)
    value = value * 10 + digit
  const digits = to - at
  if (digits === 0 || to >= end) return -1
  if (what === 'queueId') into.queueId = value
  else if (what === 'bornTimestamp') into.bornTimestamp = value
  else into.opaque = value
  // The scanner checks longer numbers.
  return digits <= (what === 'bornTimestamp' ? 15 : 9) ? to : -1
}

/** Whether the request has the short field names that clients normally send. */
function hasShortNames({ code }: SendHeader): boolean {
  return code === RequestCode.SEND_MESSAGE_V2 || code === RequestCode.SEND_BATCH_MESSAGE
}

/** Caches the frame's header, which was just scanned into `header`. */
export function cacheSendHeader(frame: Frame, header: SendHeader): void {
  if (!isCacheable(frame) || !hasShortNames(header)) return
  const slot = slotOf(frame)
  if (slots[slot] !== null && ++misses[slot]! < MISSES_MAX) return
  misses[slot] = 0
  slots[slot] = learned.scan(frame) ? knownSend(frame.header, header, learned) : null
}

/** Returns copies of the signed values between those that change. */
function runsOf({ fields, count }: SignedValues): Buffer[] {
  const runs: Buffer[][] = [[]]
  for (const { name, source, at, length } of fields.slice(0, count)) {
    if (changingFields.has(name)) runs.push([])
    else runs.at(-1)!.push(source.subarray(at, at + length))
  }
  return runs.map(run => Buffer.concat(run))
}

const token = /"([^"\\]*)":(?:("(?:[^"\\]|\\.)*")|(-?\d+|true|false|null)|(\{))?/y

/**
 * Returns null unless the header has the plain form that all clients write: no white space, no
 * duplicate keys, all changing values present.
 */
function knownSend(bytes: Buffer, header: SendHeader, signed: SignedValues): KnownSend | null {
  // One character per byte.
  const json = bytes.toString('latin1')
  const fragments: Fragment[] = []
  const values: VariableField[] = []
  let changing = changingKeys
  let fragmentAt = 0
  let at = 1
  while (at < json.length) {
    token.lastIndex = at
    const found = token.exec(json)
    if (found === null) return null
    const [whole, key = '', string, number, object] = found
    at += whole.length
    if (object !== undefined) {
      if (key !== 'extFields' || changing !== changingKeys) return null
      changing = changingFields
      continue
    }
    const value = string ?? number
    if (value === undefined) return null
    const what = changing.get(key)
    if (what !== undefined) {
      if (values.includes(what) || (string === undefined) !== (what === 'opaque')) return null
      const quotes = string === undefined ? 0 : 1
      const valueAt = at - value.length + quotes
      if (valueAt - fragmentAt < 4) return null
      fragments.push(new Fragment(bytes.subarray(fragmentAt, valueAt)))
      values.push(what)
      fragmentAt = at - quotes
    }
    while (json[at] === '}') {
      at += 1
      changing = changingKeys
    }
    at += 1
  }
  if (!REQUIRED_VALUES.every(what => values.includes(what)) || json.length - fragmentAt < 4)
    return null
  fragments.push(new Fragment(bytes.subarray(fragmentAt)))
  const { accessKey, onBehalfOf } = signed
  return {
    header: new SendHeader().copy(header),
    fragments,
    values,
    accessKey,
    onBehalfOf,
    runs: runsOf(signed)
  }
}
