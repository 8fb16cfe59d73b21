import type net from 'node:net'
import { acknowledgedBytes } from './tcpInfo.ts'

interface Handle {
  /** The TCP handle below TLS. */
  readonly _parent?: Handle
  readonly fd?: number
  readonly bytesWritten?: number
  readonly writeQueueSize?: number
}

/**
 * Implements `Socket.sentBytes`. Node.js' public counters change only when a write is complete, and
 * its own only when a third of the kernel's buffer is free, which takes a slow link many seconds.
 */
export function sentBytesOf(socket: net.Socket): number {
  const { _handle: handle } = socket as unknown as { _handle?: Handle | null }
  const tcp = handle?._parent ?? handle
  const acknowledged = acknowledgedBytes(tcp?.fd ?? -1)
  if (acknowledged !== null) return acknowledged
  return tcp?.bytesWritten === undefined || tcp.writeQueueSize === undefined
    ? socket.bytesWritten - socket.writableLength
    : tcp.bytesWritten - tcp.writeQueueSize
}
