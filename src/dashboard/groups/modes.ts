/** How a group receives its messages. Heartbeats do not say it: workers register as `push`. */
import type { ConsumerConnection } from '../../client/index.ts'
import { isProgram } from '../clients/software.ts'
import type { OutstandingCounts } from './open.ts'

export const MODES = ['push', 'pull', 'pop', 'worker', 'gRPC push', 'gRPC simple'] as const
type Mode = (typeof MODES)[number]

/** Returns null if nothing consumes. Gateways pop without a connection. */
export function modeOf(
  connection: ConsumerConnection | undefined,
  { isPopping, isLeased }: Pick<OutstandingCounts, 'isPopping' | 'isLeased'>
): Mode | null {
  if (connection === undefined) return isPopping && !isLeased ? 'pop' : null
  const { connectionSet, consumeType } = connection
  const isPush = consumeType === 'CONSUME_PASSIVELY'
  const allRun = (program: string): boolean =>
    connectionSet.every(member => isProgram(member, program))
  if (allRun('ledgermq-proxy')) return isPush ? 'gRPC push' : 'gRPC simple'
  if (isPush && (isLeased || isPopping) && allRun('ledgermq-client')) return 'worker'
  if (isPopping || consumeType === 'CONSUME_POP') return 'pop'
  return isPush ? 'push' : 'pull'
}

/** Returns whether all members receive from all queues, instead of owning some. */
export function sharesQueues(mode: Mode | null): boolean {
  return mode !== null && mode !== 'push' && mode !== 'pull'
}
