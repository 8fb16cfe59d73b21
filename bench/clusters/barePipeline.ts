/**
 * One node of the floor (the baseline): the minimum that three Node.js processes must do to keep a
 * replicated log.
 *
 *   node build/bench/clusters/barePipeline.js follower|leader warm|fresh FILE
 *
 * Forked by floor.ts. Sends `{ port }` to its parent over IPC; a leader first receives `{
 * followers: [port, port] }`. On every connection, a frame is a four-byte big-endian length
 * followed by that many bytes.
 *
 * The leader batches the frames of one event loop tick into a block, writes it to its file and
 * sends it to both followers. A follower writes it and responds with the number of blocks written.
 * Each process has one write in flight, followed by fdatasync; data that arrives meanwhile forms
 * the next write. Once two of the three have a block, the leader responds to each frame in it.
 * The pipeline parses no headers, validates nothing, and keeps no queue or index.
 */
import {
  closeSync,
  fdatasync,
  fdatasyncSync,
  ftruncateSync,
  openSync,
  writeSync,
  writev
} from 'node:fs'
import net from 'node:net'
import process from 'node:process'

const LENGTH_BYTES = 4
/** Same length as a send response in the remoting protocol. */
const RESPONSE_BYTES = 160
/** The ring reuses these bytes; they are written once before the first client connects. */
const RING_BYTES = 256 * 1024 * 1024
/** A fresh file is truncated at this size to free its blocks; a full disk would end the run. */
const FRESH_BYTES_MAX = 4 * 1024 * 1024 * 1024
const FILL_BYTES = 4 * 1024 * 1024
const QUORUM = 2

interface Block {
  /** The frames, each with its length. */
  bytes: Buffer
  /** How many nodes have it on disk. */
  written: number
  /** How many frames of which connection it holds. */
  askers: Map<net.Socket, number>
}

/** A file with one write open at a time. Calls back with the number of blocks that became durable. */
class Disk {
  readonly #fd: number
  readonly #ring: boolean
  readonly #durable: (blocks: number) => void
  #position = 0
  #waiting: Buffer[] = []
  #busy = false

  constructor(path: string, ring: boolean, durable: (blocks: number) => void) {
    this.#fd = openSync(path, 'w')
    this.#ring = ring
    this.#durable = durable
    if (ring) {
      const fill = Buffer.alloc(FILL_BYTES, 1)
      for (let at = 0; at < RING_BYTES; at += FILL_BYTES)
        writeSync(this.#fd, fill, 0, FILL_BYTES, at)
      fdatasyncSync(this.#fd)
    }
    process.once('exit', () => closeSync(this.#fd))
  }

  write(bytes: Buffer): void {
    this.#waiting.push(bytes)
    if (!this.#busy) this.#next()
  }

  #next(): void {
    const blocks = this.#waiting
    this.#waiting = []
    this.#busy = true
    const length = blocks.reduce((sum, { length }) => sum + length, 0)
    if (this.#position + length > (this.#ring ? RING_BYTES : FRESH_BYTES_MAX)) {
      this.#position = 0
      if (!this.#ring) ftruncateSync(this.#fd)
    }
    writev(this.#fd, blocks, this.#position, error => {
      if (error !== null) throw error
      this.#position += length
      fdatasync(this.#fd, failure => {
        if (failure !== null) throw failure
        this.#busy = false
        this.#durable(blocks.length)
        if (this.#waiting.length > 0) this.#next()
      })
    })
  }
}

/** Cuts what a socket brings into runs of whole frames; `take` gets a run and the number of frames in it. */
function onFrames(socket: net.Socket, take: (run: Buffer, frames: number) => void): void {
  let partial: Buffer[] = []
  let partialBytes = 0
  let missingBytes = 0
  socket.on('data', chunk => {
    let bytes = chunk
    if (partialBytes > 0) {
      partial.push(chunk)
      partialBytes += chunk.length
      if (partialBytes < missingBytes) return
      bytes = Buffer.concat(partial, partialBytes)
      partial = []
      partialBytes = 0
    }
    let end = 0
    let frames = 0
    missingBytes = LENGTH_BYTES
    while (bytes.length - end >= LENGTH_BYTES) {
      const frameBytes = LENGTH_BYTES + bytes.readInt32BE(end)
      missingBytes = frameBytes
      if (bytes.length - end < frameBytes) break
      end += frameBytes
      frames += 1
      missingBytes = LENGTH_BYTES
    }
    if (end < bytes.length) {
      partial = [bytes.subarray(end)]
      partialBytes = bytes.length - end
    }
    if (frames > 0) take(bytes.subarray(0, end), frames)
  })
}

function listen(onConnection: (socket: net.Socket) => void): void {
  const server = net.createServer({ noDelay: true }, socket => {
    // A load that ends resets its connections.
    socket.on('error', () => socket.destroy())
    onConnection(socket)
  })
  server.listen(0, '127.0.0.1', () => {
    process.send!({ port: (server.address() as net.AddressInfo).port })
  })
}

function follower(path: string, ring: boolean): void {
  let leader: net.Socket
  const disk = new Disk(path, ring, blocks => {
    const response = Buffer.allocUnsafe(LENGTH_BYTES)
    response.writeInt32BE(blocks)
    leader.write(response)
  })
  listen(socket => {
    leader = socket
    // The block arrives as one frame that wraps its frames.
    onFrames(socket, (run, blocks) => {
      let at = 0
      for (let i = 0; i < blocks; i += 1) {
        const end = at + LENGTH_BYTES + run.readInt32BE(at)
        disk.write(run.subarray(at + LENGTH_BYTES, end))
        at = end
      }
    })
  })
}

class Leader {
  readonly #disk: Disk
  readonly #followers: net.Socket[] = []
  /** Pending blocks, oldest first, and the number of the first one. */
  #open: Block[] = []
  #firstOpen = 0
  #tickRuns: Buffer[] = []
  #tickBytes = 0
  #tickSenders = new Map<net.Socket, number>()

  constructor(path: string, ring: boolean, followerPorts: readonly number[]) {
    let ownWritten = 0
    this.#disk = new Disk(path, ring, blocks => {
      this.#count(ownWritten, blocks)
      ownWritten += blocks
    })
    for (const port of followerPorts) {
      const socket = net.connect({ host: '127.0.0.1', port, noDelay: true })
      this.#followers.push(socket)
      this.#countResponses(socket)
    }
    listen(socket => {
      onFrames(socket, (run, frames) => this.#take(socket, run, frames))
    })
  }

  #take(requester: net.Socket, run: Buffer, frames: number): void {
    if (this.#tickBytes === 0) setImmediate(() => this.#endTick())
    this.#tickRuns.push(run)
    this.#tickBytes += run.length
    this.#tickSenders.set(requester, (this.#tickSenders.get(requester) ?? 0) + frames)
  }

  #endTick(): void {
    const framed = Buffer.allocUnsafe(LENGTH_BYTES + this.#tickBytes)
    framed.writeInt32BE(this.#tickBytes)
    let at = LENGTH_BYTES
    for (const run of this.#tickRuns) at += run.copy(framed, at)
    const bytes = framed.subarray(LENGTH_BYTES)
    this.#open.push({ bytes, written: 0, askers: this.#tickSenders })
    this.#tickRuns = []
    this.#tickBytes = 0
    this.#tickSenders = new Map()
    for (const socket of this.#followers) socket.write(framed)
    this.#disk.write(bytes)
  }

  #countResponses(socket: net.Socket): void {
    let written = 0
    let rest: Buffer = Buffer.alloc(0)
    socket.on('data', chunk => {
      const bytes = rest.length === 0 ? chunk : Buffer.concat([rest, chunk])
      let at = 0
      for (; bytes.length - at >= LENGTH_BYTES; at += LENGTH_BYTES) {
        const blocks = bytes.readInt32BE(at)
        this.#count(written, blocks)
        written += blocks
      }
      rest = bytes.subarray(at)
    })
  }

  /** One node has written `blocks` more, from block number `first` on. */
  #count(first: number, blocks: number): void {
    for (let number = first; number < first + blocks; number += 1) {
      const block = this.#open[number - this.#firstOpen]
      // The slowest node's acknowledgement arrives after the response.
      if (block !== undefined) block.written += 1
    }
    let responded = 0
    for (; (this.#open[responded]?.written ?? 0) >= QUORUM; responded += 1) {
      for (const [requester, frames] of this.#open[responded]!.askers)
        requester.write(responses(frames))
    }
    this.#open.splice(0, responded)
    this.#firstOpen += responded
  }
}

function responses(frames: number): Buffer {
  const bytes = Buffer.alloc(frames * (LENGTH_BYTES + RESPONSE_BYTES))
  for (let at = 0; at < bytes.length; at += LENGTH_BYTES + RESPONSE_BYTES) {
    bytes.writeInt32BE(RESPONSE_BYTES, at)
  }
  return bytes
}

const [role, space, path = ''] = process.argv.slice(2)
process.once('disconnect', () => process.exit(0))
if (role === 'leader') {
  process.once('message', (reported: { followers: number[] }) => {
    new Leader(path, space === 'warm', reported.followers)
  })
} else {
  follower(path, space === 'warm')
}
