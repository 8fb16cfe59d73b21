/** Reads the state of a connection from Linux, which Node.js does not expose (tcp(7)). */
import { systemFunction } from '../process/systemFunction.ts'

const IPPROTO_TCP = 6
const TCP_INFO = 11
const TCP_ESTABLISHED = 1
/** Indexes of `tcpi_bytes_acked` and `tcpi_bytes_received` among the 64-bit words. */
const BYTES_ACKED = 15
const BYTES_RECEIVED = 16

const words = new BigUint64Array(BYTES_RECEIVED + 1)
const info = new Uint8Array(words.buffer)
const infoBytes = new Uint32Array(1)
let getOption: ((...args: unknown[]) => number) | null = null

/** Enables the other functions. Resolves to false if the system lacks what they need. */
export async function loadTcpInfo(): Promise<boolean> {
  if (process.platform === 'linux')
    getOption ??= await systemFunction('int getsockopt(int, int, int, void *, void *)')
  return getOption !== null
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
  return (isKnown && Number(words[BYTES_ACKED])) || null
}

/** Returns the counters of an established connection, in bytes; else zeros. */
export function countersOf(fd: number): [received: number, acknowledged: number] {
  if (!read(fd) || infoBytes[0] !== info.length || info[0] !== TCP_ESTABLISHED) return [0, 0]
  return [Number(words[BYTES_RECEIVED]), Number(words[BYTES_ACKED])]
}
