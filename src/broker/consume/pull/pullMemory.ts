import { FAIR_FRACTION, type MemoryBudget, MemoryReservation } from '../../../platform/index.ts'
import type { Pull } from './pull.ts'

/**
 * Size up to which a response only counts as output. It is written in the tick in which its read
 * ends, and few reads run at once.
 */
const UNRESERVED_BYTES_MAX = 65_536

/** Returns a pull's memory. Small responses need it too if they could overfill `output`. */
export function reservationFor(pull: Pull, { shares }: MemoryBudget): MemoryReservation {
  const { deliveries, output } = shares
  const { bufferedBytes } = pull.connection
  const isExempt =
    bufferedBytes < UNRESERVED_BYTES_MAX ||
    bufferedBytes < (output.limitBytes - output.usedBytes) * FAIR_FRACTION
  const memory = new MemoryReservation(deliveries, pull, isExempt ? UNRESERVED_BYTES_MAX : 0)
  memory.toleratesStalls = !isExempt
  return memory
}
