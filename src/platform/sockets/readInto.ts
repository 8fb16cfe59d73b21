import type net from 'node:net'
import { fill, type ReceiveBuffer } from './receiveBuffer.ts'

/** Fields in which a Node.js socket keeps its `onread` option. */
interface Slots {
  readonly buffer: symbol
  readonly callback: symbol
  readonly nextBuffer: symbol
}

const RECEIVE_BUFFER = Symbol('reception')

interface Internals {
  _handle?: { useUserBuffer?: (buffer: Uint8Array) => void } | null
  [RECEIVE_BUFFER]?: ReceiveBuffer
  [slot: symbol]: unknown
}

function slotsOf(socket: net.Socket): Slots | null {
  const find = (name: string): symbol | undefined =>
    Object.getOwnPropertySymbols(socket).find(({ description }) => description === name)
  const buffer = find('kBuffer')
  const callback = find('kBufferCb')
  const nextBuffer = find('kBufferGen')
  if (buffer === undefined || callback === undefined || nextBuffer === undefined) return null
  return { buffer, callback, nextBuffer }
}

/**
 * The receive buffer of the last read. Node.js requests its next space before any other socket
 * reads.
 */
let last: ReceiveBuffer

// Shared by all sockets: closures for each would take memory with every idle connection.
function received(this: Internals, bytes: number): void {
  this[RECEIVE_BUFFER]!.received(bytes)
  last = this[RECEIVE_BUFFER]!
}

function nextBuffer(): Buffer {
  return last.nextSpace()
}

/**
 * Makes a socket read directly into the receive buffer. Otherwise Node.js allocates 64 KiB for each
 * read, and at a hundred megabytes per second the garbage collector takes a fifth of the CPU time.
 * Node.js supports this (`onread`) only for outgoing connections, although accepted sockets can do
 * it too. If a version of Node.js keeps the option elsewhere, chunks are copied.
 */
export function readInto(socket: net.Socket, receiveBuffer: ReceiveBuffer): void {
  const internals = socket as unknown as Internals
  const slots = slotsOf(socket)
  if (slots === null || typeof internals._handle?.useUserBuffer !== 'function') {
    socket.on('data', chunk => fill(receiveBuffer, chunk))
    return
  }
  const space = receiveBuffer.nextSpace()
  internals[RECEIVE_BUFFER] = receiveBuffer
  internals[slots.buffer] = space
  internals[slots.callback] = received
  internals[slots.nextBuffer] = nextBuffer
  internals._handle.useUserBuffer(space)
}

/** Returns whether `readInto` copies no chunks. Only then may it be called again. */
export function readsDirectly(socket: net.Socket): boolean {
  return (socket as unknown as Internals)[RECEIVE_BUFFER] !== undefined
}

/**
 * Replaces a receive buffer from within its `received`. The old one must still forward data, in
 * case a version of Node.js does not allow this.
 */
export function replaceReceiveBuffer(socket: net.Socket, receiveBuffer: ReceiveBuffer): void {
  const internals = socket as unknown as Internals
  if (internals[RECEIVE_BUFFER] !== undefined) internals[RECEIVE_BUFFER] = receiveBuffer
}
