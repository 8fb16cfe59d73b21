/** The parts of `rhea` that the gateway uses. Its own types leave out what servers need. */
import type { EventEmitter } from 'node:events'
import rhea from 'rhea'
// @ts-expect-error: without types
import frameCodec from 'rhea/lib/frames.js'
// @ts-expect-error: without types
import log from 'rhea/lib/log.js'
// @ts-expect-error: without types
import terminus from 'rhea/lib/terminus.js'
import { checkLibrary } from './libraryGuard.ts'

checkLibrary()

/** An encoded value with its type. */
export interface Typed {
  readonly value: unknown
  readonly descriptor?: { readonly value: unknown }
}

interface Reader {
  position: number
  remaining(): number
  read(): Typed
  read_size_count(width: number): { size: number; count: number }
  read_array_items(count: number, type: { readonly width: number }): Typed[]
}

interface Types {
  readonly Reader: new (bytes: Buffer) => Reader
  readonly by_code: Record<number, { read(bytes: Buffer, at: number): unknown }>
  wrap_byte(value: number): Typed
  wrap_binary(value: Buffer): Typed
  wrap_symbol(value: string): Typed
  wrap_string(value: string): Typed
  wrap_int(value: number): Typed
  wrap_ulong(value: number): Typed
  wrap_list(value: readonly unknown[]): Typed
  wrap_symbolic_map(value: object): Typed
  wrap_error(error: { condition: string; description?: string }): Typed
  described(descriptor: Typed, value: Typed): Typed
  unwrap(value: unknown): unknown
}

/** A source or target as the peer specified it. */
export interface Terminus {
  readonly address: string | null
  readonly dynamic: boolean | null
  readonly durable: number | null
  readonly capabilities: string | readonly string[] | null
  readonly distribution_mode?: string | null
  readonly filter?: Readonly<Record<string, Typed>> | null
  readonly default_outcome?: Typed | null
  /** Its encoded value. */
  readonly encoded: Typed
}

export interface Delivery {
  readonly id: number
  readonly remote_state: unknown
  remote_settled: boolean
  update(settled: boolean, state?: Typed): void
}

export interface Link extends EventEmitter {
  readonly session: AmqpSession
  readonly connection: AmqpConnection
  readonly source: Terminus | null
  readonly target: Terminus | null
  readonly desired_capabilities: string | readonly string[] | null
  readonly snd_settle_mode: number | null
  readonly rcv_settle_mode: number | null
  readonly local: {
    readonly attach: {
      name: string
      source: unknown
      target: unknown
      snd_settle_mode: number
    }
  }
  credit: number
  delivery_count: number
  /** Fields of the peer's `detach`. */
  readonly remote: { readonly detach?: { readonly closed: boolean | null } }
  readonly state: { mark(): unknown }
  /** Message that has not arrived completely. */
  _incomplete?: { settled: boolean; frames?: Buffer[] } | undefined
  open(): void
  is_open(): boolean
  /** Whether the client ended the link, its session or its connection, and not the network. */
  is_closed(): boolean
  is_remote_open(): boolean
  is_sender(): boolean
  detach(): void
  /** Removes a closed link. */
  remove(): void
  close(error?: { condition: string; description: string }): void
  set_source(fields: object): void
  set_target(fields: object): void
}

export interface Sender extends Link {
  _draining: boolean
  _drained: boolean
  _get_drain(): boolean
  sendable(): boolean
  /** Sends encoded bytes if `format` is given. */
  send(bytes: Buffer, tag: Buffer, format: 0): Delivery
  set_drained(isDrained: boolean): void
}

export interface Receiver extends Link {
  add_credit(credit: number): void
}

interface Disposition {
  performative: { readonly first: number; readonly last: number | null; readonly state?: Typed }
}

interface Frame {
  /** Bytes. */
  readonly size: number
  readonly channel: number
}

interface Attach extends Frame {
  /** `role`: whether the peer receives. */
  readonly performative: { name: string; readonly role: boolean; readonly handle: number }
}

interface Transfer {
  payload?: Buffer
  readonly performative: {
    readonly handle: number
    readonly delivery_id?: number
    readonly more: boolean | null
    readonly aborted?: boolean | null
    message_format: number
  }
}

interface Incoming {
  next_transfer_id: number
  next_delivery_id: number | undefined
}

export interface AmqpSession extends EventEmitter {
  readonly local: { readonly channel: number }
  readonly links: Readonly<Record<string, Link>>
  create_sender(name: string): Sender
  create_receiver(name: string): Receiver
  remove_link(link: Link): void
  remove(): void
  close(error: { condition: string; description: string }): void
  on_attach(frame: Attach): void
  on_disposition(frame: Disposition): void
  on_transfer(frame: Transfer): void
  readonly remote: { readonly handles: Record<number, Link> }
  readonly incoming: Incoming
  readonly outgoing: { deliveries: object; readonly next_pending_delivery: number }
}

export interface AmqpConnection extends EventEmitter {
  readonly container_id: string
  readonly desired_capabilities: string | readonly string[] | null | undefined
  readonly properties: Readonly<Record<string, unknown>> | undefined
  /** Largest frame that the peer accepts, bytes; null or undefined if it has no limit. */
  readonly max_frame_size: number | null | undefined
  readonly local: {
    readonly open: { properties: unknown }
    readonly close: { error: unknown }
  }
  readonly heartbeat_in?: NodeJS.Timeout
  readonly heartbeat_out?: NodeJS.Timeout
  readonly remote_channel_map: Readonly<Record<number, AmqpSession>>
  on_open(frame: Frame): void
  on_begin(frame: Frame): void
  accept(socket: EventEmitter): AmqpConnection
  close(error?: { condition: string; description: string }): void
  /** Writes the pending frames. */
  output(): void
  /** Schedules frames for all changes at the end of this event loop tick. */
  _register(): void
}

export interface Context {
  readonly session: AmqpSession
  readonly sender: Sender
  readonly receiver: Receiver
  readonly delivery: Delivery
  /** Encoded. */
  readonly message: Buffer
}

/** Constructors of the server's side of authentication, by mechanism. */
type Mechanisms = Record<string, unknown> & {
  enable_anonymous(): void
  enable_plain(check: (user: string | null, password: string | null) => Promise<boolean>): void
}

export interface Container extends EventEmitter {
  sasl_server_mechanisms: object
  create_connection(options: object): AmqpConnection
  create_container(options: object): Container
}

interface MessageCodec {
  encode(message: object): Buffer
  unwrap_outcome(state: Typed): unknown
  accepted(): { described(): Typed }
  rejected(fields: object): { described(): Typed }
  data_section(bytes: Buffer): unknown
}

const library = rhea as unknown as Container & {
  types: Types
  message: MessageCodec
  sasl: { server_mechanisms(): Mechanisms }
}

export const { types, message: messages, sasl } = library
/** A message format that `rhea` does not decode. Decoding would lose the types of numbers. */
export const FORMAT_ENCODED = 1
export const createContainer = (options: object): Container => library.create_container(options)

/** Descriptors (AMQP 1.0 part 3 and 4). */
export const Descriptor = {
  coordinator: 0x30,
  declare: 0x31,
  discharge: 0x32,
  declared: 0x33,
  transactionalState: 0x34,
  selector: 0x468c_0000_0004,
  noLocal: 0x468c_0000_0003
} as const

/** A delivery state that the library does not know, such as a transactional one. */
export class OtherOutcome {
  /** A number or a name. */
  readonly descriptor: unknown
  readonly encodedFields: readonly Typed[]
  readonly fields: readonly unknown[]

  constructor({ descriptor, value }: Typed) {
    this.descriptor = descriptor?.value
    this.encodedFields = Array.isArray(value) ? value : []
    this.fields = this.encodedFields.map(field => types.unwrap(field))
  }
}

/** Descriptors of the states that the library knows, as numbers and as names. */
const KNOWN_STATES: ReadonlySet<unknown> = new Set(
  ['received', 'accepted', 'rejected', 'released', 'modified'].flatMap((name, index) => [
    0x23 + index,
    `amqp:${name}:list`
  ])
)

/** Patches the library, which does not know the transactional states. */
const unwrapOutcome = messages.unwrap_outcome
messages.unwrap_outcome = state =>
  KNOWN_STATES.has(state.descriptor?.value) ? unwrapOutcome(state) : new OtherOutcome(state)

interface TerminusCodec {
  unwrap(field: Typed | null | undefined): Terminus | null
}

/** Sources and targets keep their encoded value, with which a server responds. */
const codec = terminus as TerminusCodec
const unwrapTerminus = codec.unwrap
codec.unwrap = field => {
  if (field?.descriptor === undefined) return null
  const known =
    Number(field.descriptor.value) === Descriptor.coordinator
      ? { address: null, dynamic: null, durable: null, capabilities: null }
      : unwrapTerminus(field)
  return known === null ? null : Object.assign(known, { encoded: field })
}

/** Patches the library, which returns integers beyond 2^53 as bytes. */
types.by_code[0x80]!.read = (bytes, at) => numberOf(bytes.readBigUInt64BE(at))
types.by_code[0x81]!.read = (bytes, at) => numberOf(bytes.readBigInt64BE(at))

function numberOf(whole: bigint): number | bigint {
  const value = Number(whole)
  return Number.isSafeInteger(value) ? value : whole
}

/** Limits the work that a few bytes can cause. */
const readSizeCount = types.Reader.prototype.read_size_count as Reader['read_size_count']
types.Reader.prototype.read_size_count = function (this: Reader, width: number) {
  const read = readSizeCount.call(this, width)
  if (read.count > read.size || read.size > this.remaining() + width)
    throw new Error('a list is longer than its frame')
  return read
}

const readArrayItems = types.Reader.prototype.read_array_items as Reader['read_array_items']
types.Reader.prototype.read_array_items = function (
  this: Reader,
  count: number,
  type: { readonly width: number }
) {
  // The frame's size has to bound the number of values.
  if (type.width === 0 && count > 0) throw new Error('an array has values without bytes')
  return readArrayItems.call(this, count, type)
}

interface FrameCodec {
  transfer(fields: { delivery_id: number }): object
  flow(fields: { delivery_count?: number }): object
}

/**
 * Wraps delivery ids and counts at 2^32. The library keeps counting, and then cannot encode them.
 */
const codecOfFrames = frameCodec as FrameCodec
const { transfer, flow } = codecOfFrames
codecOfFrames.flow = fields => {
  if (fields.delivery_count !== undefined) fields.delivery_count >>>= 0
  return flow(fields)
}
codecOfFrames.transfer = fields => {
  fields.delivery_id >>>= 0
  return transfer(fields)
}

/**
 * Drops a message that the client aborted in mid-transfer. The library would treat the received
 * part as the whole message.
 */
export function abandon(link: Link, { performative }: Transfer): void {
  const { incoming } = link.session
  incoming.next_transfer_id += 1
  if (link._incomplete === undefined) incoming.next_delivery_id = performative.delivery_id! + 1
  else Object.assign(link._incomplete, { settled: true, frames: [] })
  link._incomplete = undefined
  link.credit -= 1
  link.delivery_count += 1
}

/**
 * Removes the state of a disposition if it is an encoded null. The library would take it for a
 * state, and replace an outcome that the client has reported earlier.
 */
export function dropNullState(frame: Disposition): void {
  if (frame.performative.state?.value === null && frame.performative.state.descriptor === undefined)
    frame.performative = Object.create(frame.performative, { state: { value: undefined } })
}

/** Patches a new sender, and returns it. */
export function respondToDrains(sender: Sender): Sender {
  sender._get_drain = () => {
    // The response sets `drain` even if no credit was left (AMQP 1.0 part 2, 2.6.7).
    const isDrained = sender._draining && sender._drained
    if (isDrained && sender.credit > 0) {
      sender.delivery_count += sender.credit
      sender.credit = 0
    }
    return isDrained
  }
  return sender
}

/** Stubs out disabled debug logs, which the library would otherwise check for each message. */
const lines = log as Record<string, { readonly enabled: boolean }>
for (const [name, { enabled }] of Object.entries(lines))
  if (!enabled) lines[name] = Object.assign(() => {}, { enabled })
