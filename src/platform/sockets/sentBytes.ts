/**
 * The meter for all timeouts that judge progress. It reads the TCP socket, because the layers above
 * it, such as TLS, report a large write only when it is complete.
 */
import type net from 'node:net'
import { acknowledgedBytes } from './tcpInfo.ts'

interface Handle {
  /** The TCP handle below TLS. */
  readonly _parent?: Handle
  readonly fd?: number
  readonly bytesRead?: number
  readonly bytesWritten?: number
  readonly writeQueueSize?: number
}

/**
 * Implements `Socket.sentBytes`. Node.js' public counters change only when a write is complete, and
 * its own only when a third of the kernel's buffer is free, which takes a slow link many seconds.
 */
export function sentBytesOf(socket: net.Socket): number {
  const tcp = tcpHandleOf(socket)
  const acknowledged = acknowledgedBytes(tcp?.fd ?? -1)
  if (acknowledged !== null) return acknowledged
  return tcp?.bytesWritten === undefined || tcp.writeQueueSize === undefined
    ? socket.bytesWritten - socket.writableLength
    : tcp.bytesWritten - tcp.writeQueueSize
}

/** Returns the bytes that were sent and received, including incomplete TLS records. */
export function transferredBytesOf(socket: net.Socket): number {
  return sentBytesOf(socket) + (tcpHandleOf(socket)?.bytesRead ?? socket.bytesRead)
}

function tcpHandleOf(socket: net.Socket): Handle | null | undefined {
  let { _handle: handle } = socket as unknown as { _handle?: Handle | null }
  // A tunnel through an HTTPS proxy has two layers of TLS.
  while (handle?._parent) handle = handle._parent
  return handle
}
