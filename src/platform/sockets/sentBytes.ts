import type net from 'node:net'

interface Handle {
  /** The TCP handle below TLS. */
  readonly _parent?: Handle
  readonly bytesWritten?: number
  readonly writeQueueSize?: number
}

/** Implements `Socket.sentBytes`. Node.js' public counters change only when a write is complete. */
export function sentBytesOf(socket: net.Socket): number {
  const { _handle: handle } = socket as unknown as { _handle?: Handle | null }
  const tcp = handle?._parent ?? handle
  return tcp?.bytesWritten === undefined || tcp.writeQueueSize === undefined
    ? socket.bytesWritten - socket.writableLength
    : tcp.bytesWritten - tcp.writeQueueSize
}
