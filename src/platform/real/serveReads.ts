/** The code that runs in a read thread (readThreads.ts). */
import { parentPort, workerData } from 'node:worker_threads'
import { loadNativeCrc32 } from '../files/checksum.ts'
import { COMPLETED, IS_NOTIFIED, ReadRing, RequestCell, SUBMITTED, VERIFIED } from './readRing.ts'
import { SpanReader } from './spanReader.ts'

/** Serves the reads of the main thread until the process ends. */
export async function serveReads(): Promise<never> {
  const { memory, isCacheOnly } = workerData as { memory: SharedArrayBuffer; isCacheOnly: boolean }
  const ring = new ReadRing(memory)
  await loadNativeCrc32()
  const reader = await SpanReader.open(isCacheOnly ? 'cacheIfKnown' : 'disk')
  for (let count = 0; ; ) {
    // The notification of a read that was already served may still arrive.
    while (Atomics.load(ring.counters, SUBMITTED) === count)
      Atomics.wait(ring.counters, SUBMITTED, count)
    const { request, result } = ring.slot(count)
    request[RequestCell.outcome] = reader.serve(request)
    if (request[RequestCell.outcome] === VERIFIED) reader.copyParts(result)
    count = (count + 1) | 0
    Atomics.store(ring.counters, COMPLETED, count)
    if (Atomics.exchange(ring.counters, IS_NOTIFIED, 1) === 0) parentPort!.postMessage(null)
  }
}
