/**
 * Preloaded into a broker (`node --import`) to inject faults that are only possible inside the
 * process. Reads one line of JSON per connection on the socket named by LEDGERMQ_CHAOS_SOCKET:
 * `{"stallMs": 500}` blocks the event loop, `{"clockOffsetMs": -60000}` shifts the wall clock,
 * `{"disk": {…}}` makes the disk slow or faulty, `{"disk": null}` restores it.
 * The broker does not start while a file with the socket's name and the ending `.hold` exists.
 */
import fs, { readlinkSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import process from 'node:process'

/**
 * Effect on operations on files whose path contains `path`. A write into a file with O_DSYNC is a
 * `write` and a `sync`.
 */
export interface DiskFault {
  readonly operations: readonly ('read' | 'write' | 'sync')[]
  readonly path: string
  /** EIO, ENOSPC, …; null: it only takes long. */
  readonly code: string | null
  readonly delayMs: number
}

export interface InjectOrder {
  readonly stallMs?: number
  readonly clockOffsetMs?: number
  readonly disk?: DiskFault | null
}

type Callback = (error: Error | null, ...results: unknown[]) => void
type Operation = (descriptor: number, ...args: unknown[]) => void

const path = process.env['LEDGERMQ_CHAOS_SOCKET']
let disk: DiskFault | null = null

/** Returns the fault that applies to this operation on an open file. */
function faultOf(descriptor: number, operation: 'read' | 'write' | 'sync'): DiskFault | null {
  if (disk === null) return null
  const hits =
    disk.operations.includes(operation) ||
    (operation === 'write' && disk.operations.includes('sync') && isDurable(descriptor))
  if (!hits) return null
  return readlinkSync(`/proc/self/fd/${descriptor}`).includes(disk.path) ? disk : null
}

function isDurable(descriptor: number): boolean {
  const flags = /^flags:\s*(\d+)/m.exec(
    fs.readFileSync(`/proc/self/fdinfo/${descriptor}`, 'latin1')
  )?.[1]
  return (Number.parseInt(flags ?? '0', 8) & fs.constants.O_DSYNC) !== 0
}

/** Wraps a callback-style node:fs function with the fault. */
function patch(
  name: 'read' | 'write' | 'writev' | 'fdatasync',
  operation: 'read' | 'write' | 'sync'
): void {
  const real = fs[name] as unknown as Operation
  const patched: Operation = (descriptor, ...args) => {
    const fault = faultOf(descriptor, operation)
    if (fault === null) {
      real(descriptor, ...args)
      return
    }
    const { code, delayMs } = fault
    setTimeout(() => {
      if (code === null) real(descriptor, ...args)
      else {
        const callback = args.at(-1) as Callback
        callback(Object.assign(new Error(`${code}: planted, ${operation}`), { code }))
      }
    }, delayMs)
  }
  Object.assign(fs, { [name]: patched })
}

if (path !== undefined) {
  const wallMs = Date.now.bind(Date)
  let offsetMs = 0
  Date.now = () => wallMs() + offsetMs
  patch('read', 'read')
  patch('write', 'write')
  patch('writev', 'write')
  patch('fdatasync', 'sync')
  const never = new Int32Array(new SharedArrayBuffer(4))
  while (fs.existsSync(`${path}.hold`)) Atomics.wait(never, 0, 0, 100)
  rmSync(path, { force: true })
  createServer(socket => {
    socket.on('data', data => {
      const order = JSON.parse(data.toString()) as InjectOrder
      if (order.clockOffsetMs !== undefined) offsetMs = order.clockOffsetMs
      if (order.disk !== undefined) disk = order.disk
      if (order.stallMs !== undefined) Atomics.wait(never, 0, 0, order.stallMs)
      socket.end()
    })
    socket.on('error', () => socket.destroy())
  })
    .listen(path)
    .unref()
}
