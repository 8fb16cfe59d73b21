/**
 * Load generator process for the floor (barePipeline.ts). Sends dummy frames, with as many in
 * flight as sendLoad.ts. Responses on a connection arrive in request order.
 *
 *   node build/bench/loads/bareLoad.js --address HOST:PORT --size 1024 --connections 4
 *     --inflight 64 --seconds 10 --rate N --pid leader=123
 */
import net from 'node:net'
import process from 'node:process'
import { parseArgs } from 'node:util'
import { watchedProcesses } from '../harness/processes.ts'
import { beginSchedule, NONE, nowUs, type Slots, scheduleOf, slotsOf } from './slots.ts'
import { Window } from './window.ts'

const { values } = parseArgs({
  options: {
    address: { type: 'string' },
    size: { type: 'string', default: '1024' },
    connections: { type: 'string', default: '4' },
    inflight: { type: 'string', default: '64' },
    seconds: { type: 'string', default: '10' },
    warmup: { type: 'string', default: '2' },
    rate: { type: 'string', default: '0' },
    pid: { type: 'string', multiple: true, default: [] }
  }
})
const LENGTH_BYTES = 4
const sizeBytes = Number(values.size)
const inflight = Number(values.inflight)
const rate = Number(values.rate)
const [host = '127.0.0.1', port = ''] = (values.address ?? '').split(':')
const window = new Window()
const connectionCount = Number(values.connections)
const schedule = scheduleOf(rate, connectionCount)

const frameBytes = LENGTH_BYTES + sizeBytes
/** All frames that can be open on a connection, side by side: any number of them is one write. */
const frames = Buffer.alloc(frameBytes * inflight, 'x')
for (let i = 0; i < inflight; i += 1) frames.writeInt32BE(sizeBytes, i * frameBytes)

class Connection {
  /** It is connected. */
  readonly ready: Promise<void>
  readonly #socket: net.Socket
  readonly #slots: Slots
  #responded = 0
  /** Bytes of a partially received response. */
  #receivedBytes = 0
  #responseBytes = 0

  constructor(number: number) {
    this.#slots = slotsOf(schedule, number, inflight)
    this.#socket = net.connect({ host, port: Number(port), noDelay: true })
    this.ready = new Promise(resolve => {
      this.#socket.on('connect', () => {
        this.poll()
        resolve()
      })
    })
    this.#socket.on('data', chunk => this.#read(chunk))
    this.#socket.on('error', error => fail(error.message))
    this.#socket.on('close', () => fail('the floor closed the connection'))
  }

  /** Sends what is due. */
  poll(): void {
    this.#send(nowUs())
  }

  #send(now: number): void {
    let count = 0
    while (this.#slots.take(now) !== NONE) count += 1
    if (count > 0) this.#socket.write(frames.subarray(0, count * frameBytes))
  }

  #read(chunk: Buffer): void {
    // All responses have the same length as the first one.
    if (this.#responseBytes === 0) this.#responseBytes = LENGTH_BYTES + chunk.readInt32BE(0)
    this.#receivedBytes += chunk.length
    const count = Math.floor(this.#receivedBytes / this.#responseBytes)
    if (count === 0) return
    this.#receivedBytes -= count * this.#responseBytes
    const now = nowUs()
    for (let i = 0; i < count; i += 1) {
      // Responses arrive in send order, so the slots are reused round robin.
      window.acknowledge(this.#slots.release((this.#responded + i) % inflight), now)
    }
    this.#responded += count
    this.#send(now)
  }
}

function fail(why: string): never {
  console.error(why)
  process.exit(1)
}

const connections = Array.from({ length: connectionCount }, (_, i) => new Connection(i))
await Promise.all(connections.map(({ ready }) => ready))
beginSchedule(
  schedule,
  connections.map(connection => () => connection.poll())
)
const watched = watchedProcesses(values.pid)
const report = await window.measure(Number(values.warmup), Number(values.seconds), watched, 1)
console.log(JSON.stringify({ ...report, ...(rate > 0 ? { targetPerSecond: rate } : {}) }))
process.exit(0)
