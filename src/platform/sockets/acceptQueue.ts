/**
 * The order in which a server begins connections that arrive faster than it can serve them. If the
 * oldest came first, each client would give up just before its turn, and none would get in.
 */
import type net from 'node:net'
import process from 'node:process'
import { clientConnectionsMax } from '../host.ts'
import { linuxFunction, type SystemCall } from '../process/systemFunction.ts'
import { realHost } from '../real/realHost.ts'
import { hasPeerLeft, loadTcpInfo } from './tcpInfo.ts'

/** Connections that the kernel queues at a port. */
export const BACKLOG = 4096
/** Connections that begin in one event loop tick. Their TLS handshakes take about 30 ms. */
const BATCH = 16
const WAITING_MAX = 20_000

/** Linux: accept(2). */
const SOCK_NONBLOCK_CLOEXEC = 0x80800

/** A socket as Node.js has it below `net`. */
export interface TcpHandle {
  readonly constructor: new (type: 0) => TcpHandle
  readonly fd: number
  onconnection(error: number, client: TcpHandle): void
  open(fd: number): number
  close(): void
}

export function handleOf(owner: net.Server | net.Socket): TcpHandle | null {
  return (owner as unknown as { _handle?: TcpHandle | null })._handle ?? null
}

/** Begins a few items in each event loop tick, the newest first. */
export class NewestFirst<Item> {
  /** Oldest first. */
  readonly waiting: Item[] = []
  readonly #begin: (item: Item) => void
  readonly #tryDrop: (item: Item) => boolean

  /** `tryDrop` ends an item and returns true if its client has left. */
  constructor(begin: (item: Item) => void, tryDrop: (item: Item) => boolean) {
    this.#begin = begin
    this.#tryDrop = tryDrop
  }

  add(item: Item): void {
    if (this.waiting.push(item) === 1) setImmediate(this.#beginBatch)
  }

  readonly #beginBatch = (): void => {
    const { waiting } = this
    while (waiting.length > 0 && this.#tryDrop(waiting[0]!)) waiting.shift()
    const batch = waiting.splice(-BATCH)
    if (waiting.length > 0) setImmediate(this.#beginBatch)
    for (const item of batch) if (!this.#tryDrop(item)) this.#begin(item)
  }
}

/**
 * Makes a listening server empty the kernel's queue in each tick, where Node.js accepts only the
 * oldest connection. Does nothing without Linux or the foreign function interface.
 *
 * Resolves to a function that begins all waiting connections. Closing the server closes them.
 */
export async function queueConnections(server: net.Server): Promise<() => void> {
  // They only imitate the handles of Node.js.
  if ('deno' in process.versions || 'bun' in process.versions) return () => {}
  const accept = await linuxFunction<SystemCall>('int accept4(int, void *, void *, int)')
  await loadTcpInfo()
  const port = handleOf(server)
  if (accept === null || !port?.onconnection) return () => {}
  const onConnection = port.onconnection.bind(port)
  const begin = (client: TcpHandle): void => onConnection(0, client)
  // Descriptors are numbered from 0, so this leaves the server those that it reserves for itself.
  const fdMax = clientConnectionsMax(realHost)
  let isFull = false
  const queue = new NewestFirst(begin, client => {
    // A client may close right after a one-way request, so only a full queue drops it.
    const drops = !server.listening || (isFull && hasPeerLeft(client.fd))
    if (drops) client.close()
    return drops
  })
  port.onconnection = (error, first) => {
    if (error !== 0) return onConnection(error, first)
    queue.add(first)
    for (let { fd } = first; ; ) {
      const mustStop = fd >= fdMax || queue.waiting.length >= WAITING_MAX
      isFull = mustStop && queue.waiting.length > BATCH
      fd = mustStop ? -1 : accept(port.fd, null, null, SOCK_NONBLOCK_CLOEXEC)
      if (fd < 0) return
      const client = new port.constructor(0)
      client.open(fd)
      queue.add(client)
    }
  }
  return () => queue.waiting.splice(0).forEach(begin)
}
