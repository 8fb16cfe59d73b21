import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

const ADJUST_PERIOD_MS = 5_000
/** With a smaller value a large heap would be collected constantly. */
const PERCENT_MIN = 100
const PERCENT_MAX = 2_000

/**
 * Allows about `bytes` of garbage before the old generation is collected, regardless of the size of
 * the live heap.
 *
 * V8 collects when the heap has grown by a fraction of its live size, buffers included: a broker
 * with 20 MB live that reads 60 MB of messages per second is collected several times a second. With
 * 192 MiB a 1 KiB message cost followers 6.7 µs of CPU instead of 10.4, the leader 11.3 instead of
 * 15.1, and 40 MB more memory.
 */
export function allowGarbage(bytes: number): void {
  const adjust = (): void => {
    const percent = (bytes / getHeapStatistics().used_heap_size) * 100
    const bounded = Math.round(Math.min(Math.max(percent, PERCENT_MIN), PERCENT_MAX))
    setFlagsFromString(`--heap-growing-percent=${bounded}`)
  }
  adjust()
  setInterval(adjust, ADJUST_PERIOD_MS).unref()
}

/**
 * Collects the young generation without V8's worker threads. That is faster if little survives:
 * on busy cores, the event loop would wait for workers that have lost their core.
 */
export function disableParallelScavenge(): void {
  setFlagsFromString('--no-parallel-scavenge')
}

/** V8 counts buffers until they are freed, and collects its whole heap at 64 MiB of them. */
const DROPPED_BYTES_MAX = 32 * 1024 * 1024
let droppedBytes = 0
let collect: ((options?: { type: 'minor' }) => void) | undefined

/**
 * Counts short-lived buffers that Node.js has allocated, and frees them with a minor collection.
 * That takes a millisecond; V8 would wait and then collect the whole heap for twenty.
 */
export function buffersDropped(bytes: number): void {
  droppedBytes += bytes
  if (droppedBytes < DROPPED_BYTES_MAX) return
  droppedBytes = 0
  collector()({ type: 'minor' })
}

/** Collects the whole heap, which stops the event loop for about 1 ms for each live MiB. */
export function collectGarbage(): void {
  collector()()
}

function collector(): NonNullable<typeof collect> {
  if (collect === undefined) {
    setFlagsFromString('--expose-gc')
    collect = runInNewContext('gc')
  }
  return collect!
}

/** Returns the size of the heap at which V8 ends the process, bytes. */
export function heapLimitBytes(): number {
  return getHeapStatistics().heap_size_limit
}
