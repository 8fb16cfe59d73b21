import type net from 'node:net'
import { type SystemCall, systemFunction } from '../process/systemFunction.ts'
import type { StreamPositions } from './connectionRecord.ts'

/** Returns null if the connection has ended, or the kernel does not count. */
export type PositionsOf = (socket: net.Socket) => StreamPositions | null

/** Linux: tcp(7), and the 64-bit words of `struct tcp_info`. */
const IPPROTO_TCP = 6
const TCP_INFO = 11
const TCP_ESTABLISHED = 1
const SIOCINQ = 0x541b
const SIOCOUTQ = 0x5411
const BYTES_ACKED = 15
const BYTES_RECEIVED = 16
/** Attempts to read the counters and the queues without a packet in between. */
const ATTEMPTS_MAX = 16

/** Resolves to null on other systems than Linux, and without the foreign function interface. */
export async function loadStreamPositions(): Promise<PositionsOf | null> {
  if (process.platform !== 'linux') return null
  const getOption = await systemFunction<SystemCall>(
    'int getsockopt(int fd, int level, int name, void *value, void *bytes)'
  )
  const control = await systemFunction<SystemCall>('int ioctl(int fd, unsigned long op, void *to)')
  if (getOption === null || control === null) return null
  const countersOf = (fd: number): [received: number, acknowledged: number] => {
    const info = new BigUint64Array(BYTES_RECEIVED + 1)
    getOption(fd, IPPROTO_TCP, TCP_INFO, info, Uint32Array.of(info.byteLength))
    if (new Uint8Array(info.buffer)[0] !== TCP_ESTABLISHED) return [0, 0]
    return [Number(info[BYTES_RECEIVED]), Number(info[BYTES_ACKED])]
  }
  return socket => {
    const fd = (socket as { _handle?: { fd: number } | null })._handle?.fd ?? -1
    const [unread, unacknowledged] = [new Int32Array(1), new Int32Array(1)]
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
      const [received, acknowledged] = countersOf(fd)
      if (received === 0 || control(fd, SIOCINQ, unread) || control(fd, SIOCOUTQ, unacknowledged))
        return null
      const after = countersOf(fd)
      if (after[0] === received && after[1] === acknowledged)
        return { read: received - unread[0]!, written: acknowledged + unacknowledged[0]! }
    }
    return null
  }
}
