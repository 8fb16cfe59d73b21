/**
 * Measures a process. Preloaded into a server (`node --import`), it responds to each connection on
 * the socket named by LEDGERMQ_SOAK_SOCKET with a `Usage` in JSON.
 */
import { readdirSync, rmSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import process from 'node:process'
import { text } from 'node:stream/consumers'
import { getHeapCodeStatistics, getHeapSpaceStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

export interface Usage {
  /** MB, without code and its metadata, which grow while V8 finds functions to optimize. */
  readonly heap: number
  /** MB. */
  readonly buffers: number
  /** The part of `buffers` that is in large blocks, MB. Only servers measure it. */
  readonly blocks: number
  /** MB, without V8's young generation, which V8 resizes between 1 and 64 MB with the load. */
  readonly rss: number
  readonly descriptors: number
  /** CPU time since the start, without that of these measurements, ms. */
  readonly cpuMs: number
}

/** Pools and rings grow in steps of at least this size, bytes. */
const BLOCK_BYTES_MIN = 128 * 1024

setFlagsFromString('--expose-gc')
const collectGarbage = runInNewContext('gc') as () => void
let measuringMs = 0
let blocks: WeakRef<ArrayBufferLike>[] = []

/** Returns the CPU time of this process, ms. */
export function cpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

/** Collects garbage, and measures this process. */
export function ownUsage(): Usage {
  const beforeMs = cpuMs()
  collectGarbage()
  // V8 frees buffers in the background, and the next collection waits for that.
  collectGarbage()
  const { rss, arrayBuffers, heapUsed } = process.memoryUsage()
  const code = getHeapCodeStatistics()
  const heap = heapUsed - code.code_and_metadata_size - code.bytecode_and_metadata_size
  const young = getHeapSpaceStatistics().find(space => space.space_name === 'new_space')!
  blocks = blocks.filter(block => block.deref() !== undefined)
  const usage = {
    heap: heap / 1e6,
    buffers: arrayBuffers / 1e6,
    blocks: blocks.reduce((sum, block) => sum + block.deref()!.byteLength, 0) / 1e6,
    rss: (rss - young.physical_space_size) / 1e6,
    descriptors: readdirSync('/dev/fd').length,
    cpuMs: beforeMs - measuringMs
  }
  measuringMs += cpuMs() - beforeMs
  return usage
}

/** Resolves to the usage of the server with this socket. Rejects if it does not run. */
export async function usageAt(path: string): Promise<Usage> {
  return JSON.parse(await text(connect(path)))
}

/** Records the large allocations of the three kinds that pools and rings use. */
function watchBlocks(): void {
  const watched = <View extends ArrayBufferView>(view: View): View => {
    if (view.byteLength >= BLOCK_BYTES_MIN) blocks.push(new WeakRef(view.buffer))
    return view
  }
  const { allocUnsafeSlow } = Buffer
  Buffer.allocUnsafeSlow = bytes => watched(allocUnsafeSlow(bytes))
  globalThis.Float64Array = new Proxy(Float64Array, {
    construct(type, args) {
      const array: Float64Array = Reflect.construct(type, args)
      // With other arguments it may be a view of existing memory.
      return typeof args[0] === 'number' ? watched(array) : array
    }
  })
  // Each read thread has one, from its first read on.
  globalThis.SharedArrayBuffer = new Proxy(SharedArrayBuffer, {
    construct(type, args) {
      const memory: SharedArrayBuffer = Reflect.construct(type, args)
      blocks.push(new WeakRef(memory))
      return memory
    }
  })
}

const path = process.env['LEDGERMQ_SOAK_SOCKET']
if (path !== undefined) {
  watchBlocks()
  rmSync(path, { force: true })
  createServer(socket => socket.on('error', () => {}).end(JSON.stringify(ownUsage())))
    .listen(path)
    .unref()
}
