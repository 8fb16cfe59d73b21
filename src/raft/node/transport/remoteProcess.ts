import type { Socket } from '../../../platform/index.ts'
import { type HandshakeRejection, type Hello, WireRejectCode } from '../../wire/index.ts'

/**
 * Pings are sent every second. A process that missed two may be dead, and the new one may be its
 * restart.
 */
const PING_TIMEOUT_MS = 2500
/**
 * For smaller differences in age, the processes' random ids decide, so that all members decide
 * alike.
 */
const SAME_AGE_MS = 1000

/** The process at the other end of a connection. */
export interface RemoteProcess {
  readonly socket: Socket | null
  /** uid of its disk. */
  readonly nodeUid: string
  /** '' if its version does not report one. */
  readonly processId: string
  /** Time at which it opened its node, by this process' monotonic clock. */
  readonly startedMs: number
  lastSeenMs: number
}

export function remoteProcessOf(hello: Hello, socket: Socket | null, nowMs: number): RemoteProcess {
  const { nodeUid, processId, aliveMs } = hello
  return { socket, nodeUid, processId, startedMs: nowMs - aliveMs, lastSeenMs: nowMs }
}

/**
 * Whether both processes are running. Usually another process under the same id is the next start
 * of the first.
 */
export function areBothRunning(
  known: RemoteProcess,
  incoming: RemoteProcess,
  nowMs: number
): boolean {
  return known.processId !== incoming.processId && nowMs - known.lastSeenMs < PING_TIMEOUT_MS
}

export function isOlder(a: RemoteProcess, b: RemoteProcess): boolean {
  const startDeltaMs = b.startedMs - a.startedMs
  return Math.abs(startDeltaMs) < SAME_AGE_MS ? a.processId < b.processId : startDeltaMs > 0
}

export function duplicateProcessRejection(
  id: string,
  { socket }: RemoteProcess
): HandshakeRejection {
  const remark = `an older process runs as ${id} already, at ${socket?.remoteAddress}: two machines have one dLegerSelfId and its data, as after a copy. Stop this one, and start it with an id and an empty store of its own`
  return { code: WireRejectCode.copy, remark }
}
