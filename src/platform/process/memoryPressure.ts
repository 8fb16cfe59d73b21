import { readFileSync } from 'node:fs'
import { getHeapStatistics } from 'node:v8'
import type { Clock } from '../clock.ts'
import type { MemoryUsage } from '../memory/memoryBudget.ts'
import { backgroundClock } from '../real/realClock.ts'
import { collectGarbage } from './garbage.ts'
import { trimAllocator } from './releaseProgram.ts'

/** The rest of the limit is for the supervisor, the kernel's buffers, and growth between checks. */
const PRESSURE_FRACTION = 3 / 4
/** Fraction of the limit that must be allocated between two forced collections. */
const GARBAGE_FRACTION_MIN = 1 / 16
/** Fastest expected growth. The next check comes before that would cause pressure. */
const GROWTH_BYTES_PER_MS = 1024 * 1024
const CHECK_MS_MIN = 20
const CHECK_MS_MAX = 5_000
const TRIM_PERIOD_MS = 1_000

/** The memory of this process. */
export interface ProcessMemory {
  /** Returns the bytes that the kernel cannot reclaim. */
  residentBytes(): number
  /** Returns the bytes of objects and buffers, live or not. */
  allocatedBytes(): number
  collect(): void
  /** Returns freed memory to the system. */
  trim(): void
}

const realMemory: ProcessMemory = {
  residentBytes() {
    try {
      const kib = /^RssAnon:\s*(\d+)/m.exec(readFileSync('/proc/self/status', 'latin1'))?.[1]
      if (kib !== undefined) return 1024 * Number(kib)
    } catch {
      // This is not Linux, or no descriptor is free.
    }
    const heap = getHeapStatistics()
    return heap.total_physical_size + heap.external_memory
  },
  allocatedBytes() {
    const heap = getHeapStatistics()
    return heap.used_heap_size + heap.external_memory
  },
  collect: collectGarbage,
  trim: () => void trimAllocator()
}

let processLimitBytes: number | null = null

/** Returns the unreclaimable memory of this process and its limit; null in an embedded server. */
export function processMemoryUsage(): MemoryUsage | null {
  return processLimitBytes === null
    ? null
    : { usedBytes: realMemory.residentBytes(), limitBytes: processLimitBytes }
}

/**
 * Frees garbage whenever the process approaches `limitBytes`, like Go's soft memory limit. V8 knows
 * only the limit of its heap, which excludes buffers.
 */
export function collectUnderPressure(
  limitBytes: number,
  memory: ProcessMemory = realMemory,
  clock: Pick<Clock, 'after' | 'monotonicMs'> = backgroundClock
): void {
  if (memory === realMemory) processLimitBytes = limitBytes
  let liveBytes = 0
  let nextTrimMs = 0
  const check = (): void => {
    const freeBytes = limitBytes * PRESSURE_FRACTION - memory.residentBytes()
    const allocatedBytes = memory.allocatedBytes()
    // V8 collects too, and frees buffers only a moment after a collection.
    liveBytes = Math.min(liveBytes, allocatedBytes)
    if (freeBytes < 0 && allocatedBytes - liveBytes >= limitBytes * GARBAGE_FRACTION_MIN) {
      memory.collect()
      liveBytes = memory.allocatedBytes()
    }
    if (freeBytes < 0 && clock.monotonicMs() >= nextTrimMs) {
      nextTrimMs = clock.monotonicMs() + TRIM_PERIOD_MS
      memory.trim()
    }
    const safeMs = Math.floor(freeBytes / GROWTH_BYTES_PER_MS)
    clock.after(Math.min(Math.max(safeMs, CHECK_MS_MIN), CHECK_MS_MAX), check)
  }
  check()
}
