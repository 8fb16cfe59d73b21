import type net from 'node:net'
import { type SystemCall, systemFunction } from '../process/systemFunction.ts'
import { handleOf } from './acceptQueue.ts'
import type { StreamPositions } from './connectionRecord.ts'
import { countersOf, loadTcpInfo } from './tcpInfo.ts'

/** Returns null if the connection has ended, or the kernel does not count. */
export type PositionsOf = (socket: net.Socket) => StreamPositions | null

/** Linux: tcp(7). */
const SIOCINQ = 0x541b
const SIOCOUTQ = 0x5411
/** Attempts to read the counters and the queues without a packet in between. */
const ATTEMPTS_MAX = 16

/** Resolves to null on other systems than Linux, and without the foreign function interface. */
export async function loadStreamPositions(): Promise<PositionsOf | null> {
  if (!(await loadTcpInfo())) return null
  const control = await systemFunction<SystemCall>('int ioctl(int fd, unsigned long op, void *to)')
  if (control === null) return null
  return socket => {
    const fd = handleOf(socket)?.fd ?? -1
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
