/** Reads the state of a connection from Linux, which Node.js does not expose (tcp(7)). */
import { linuxFunction } from '../process/systemFunction.ts'

const IPPROTO_TCP = 6
const TCP_INFO = 11
const TCP_ESTABLISHED = 1
/** Offset of `tcpi_bytes_acked`. */
const BYTES_ACKED = 120

const info = Buffer.alloc(BYTES_ACKED + 8)
const infoBytes = new Uint32Array(1)
let getOption: ((...args: unknown[]) => number) | null = null

/** Enables the other functions, unless the system lacks what they need. */
export async function loadTcpInfo(): Promise<void> {
  getOption ??= await linuxFunction('int getsockopt(int, int, int, void *, void *)')
}

function read(fd: number): boolean {
  infoBytes[0] = info.length
  return getOption?.(fd, IPPROTO_TCP, TCP_INFO, info, infoBytes) === 0
}

/** Returns whether the peer has closed or reset the connection; false if that is unknown. */
export function hasPeerLeft(fd: number): boolean {
  return read(fd) && info[0] !== TCP_ESTABLISHED
}

/** Returns the bytes that the peer has acknowledged; null if that is unknown. */
export function acknowledgedBytes(fd: number): number | null {
  const isKnown = read(fd) && infoBytes[0] === info.length
  // Some sandboxes imitate Linux, and leave it at 0.
  return (isKnown && Number(info.readBigUInt64LE(BYTES_ACKED))) || null
}
