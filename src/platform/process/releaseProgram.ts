import { readFileSync } from 'node:fs'
import { performance } from 'node:perf_hooks'
import { systemFunction } from './systemFunction.ts'

/** Linux: MADV_DONTNEED. */
const DONT_NEED = 4
/** Time after which startup is complete, including the first election and V8's collections, ms. */
const SETTLED_MS = 50_000
/** Utilization of the event loop up to which the process is idle. */
const IDLE_UTILIZATION = 0.1

/**
 * After startup, releases the pages into which Linux has loaded the Node.js executable, about 30
 * MB. Most were needed only for startup; the rest are paged in again from the page cache when used.
 * That stalls the process for tens of milliseconds, so it waits for an idle period.
 */
export function releaseExecutablePagesLater(): void {
  if (process.platform !== 'linux') return
  const before = performance.eventLoopUtilization()
  setTimeout(() => {
    if (performance.eventLoopUtilization(before).utilization > IDLE_UTILIZATION)
      releaseExecutablePagesLater()
    else void release()
  }, SETTLED_MS).unref()
}

let mallocTrim: Promise<((keptBytes: number) => number) | null> | undefined

/** Returns the free memory of glibc's allocator to the system. Does nothing with another one. */
export async function trimAllocator(): Promise<void> {
  mallocTrim ??= systemFunction<(keptBytes: number) => number>('int malloc_trim(size_t pad)')
  const trim = await mallocTrim
  trim?.(0)
}

async function release(): Promise<void> {
  await trimAllocator()
  const advise = await systemFunction<(address: number, bytes: number, advice: number) => number>(
    'int madvise(uintptr_t address, size_t bytes, int advice)'
  )
  if (advise === null) return
  for (const [from, to] of unchangedMappings(readFileSync('/proc/self/smaps', 'utf8')))
    advise(from, to - from, DONT_NEED)
}

/** Returns the parts of files that are mapped for reading and never were written to. */
function unchangedMappings(smaps: string): [from: number, to: number][] {
  return smaps.split(/\n(?=[0-9a-f]+-[0-9a-f]+ )/).flatMap(mapping => {
    const range = /^([0-9a-f]+)-([0-9a-f]+) r-.p \S+ \S+ [1-9]/.exec(mapping)
    const isUnchanged = /^Private_Dirty: +0 kB/m.test(mapping) && /^Anonymous: +0 kB/m.test(mapping)
    if (range === null || !isUnchanged) return []
    return [[Number.parseInt(range[1]!, 16), Number.parseInt(range[2]!, 16)]]
  })
}
