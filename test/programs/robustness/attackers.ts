import net from 'node:net'
import tls from 'node:tls'
import {
  declarations,
  decodeCommand,
  FrameReader,
  isOtherGroup,
  mayGetNoResponse,
  type RemotingCommand,
  RequestCode
} from '../../../src/protocol/index.ts'
import type { SeededRandom } from '../../helpers/seededRandom.ts'
import type { FrameMaker } from './frames.ts'

/** Requests in flight on one connection. */
const WAITING_MAX = 8
/** A slower response counts as missing; no request of the fuzzer is held for longer than 200 ms. */
const RESPONSE_MS_MAX = 15_000
/** A connection that once sent a heartbeat and no further one is closed after 120 s, and rightly. */
const CONNECTION_MS_MAX = 60_000
/** A partial frame is abandoned after this time. */
const LYING_MS = 300

/** The name in the recorded frames. A broker with another one would reject them unread. */
export const TARGET_NAME = 'RaftNode00'

/**
 * Whether a request may get no response: an END_TRANSACTION that decides nothing, an offset query
 * for another group, or a request whose client may take any error for a result.
 */
function mayBeSilent(command: RemotingCommand): boolean {
  const { code, extFields } = command
  if (declarations.get(code)?.silenceForGo) return mayGetNoResponse(command)
  if (code !== RequestCode.QUERY_CONSUMER_OFFSET) return code === RequestCode.END_TRANSACTION
  return isOtherGroup(extFields?.['bname'] || extFields?.['n'] || '', TARGET_NAME)
}

export interface Findings {
  requests: number
  answers: number
  /** Responses by response code. */
  codes: Map<number, number>
  /** Connections that bytes which are no frames were thrown at. */
  noises: number
  /** Violations, as sentences. */
  complaints: string[]
}

/**
 * Sends complete frames with hostile content. Each must get a response, and none may close the
 * connection.
 */
export class RequestAttacker {
  readonly #maker: FrameMaker
  readonly #findings: Findings
  readonly #port: number
  readonly #waiting = new Map<number, { code: number; sentMs: number; text: string }>()
  #socket: net.Socket | null = null
  #connectedMs = 0
  #wake: (() => void) | null = null
  #running = true

  constructor(port: number, maker: FrameMaker, findings: Findings) {
    this.#port = port
    this.#maker = maker
    this.#findings = findings
  }

  async run(): Promise<void> {
    while (this.#running) {
      const socket = this.#socket ?? (await this.#connect())
      const { bytes, command } = this.#maker.next()
      if (command === null) continue
      const oneway = (command.flag & 2) !== 0
      if (!oneway && !mayBeSilent(command)) {
        const text = JSON.stringify(command.extFields)?.slice(0, 700) ?? ''
        const body = command.body?.subarray(0, 100).toString('latin1')
        this.#waiting.set(command.opaque, {
          code: command.code,
          sentMs: performance.now(),
          text: `v${command.version} ${text} body ${command.body?.length} ${body}`
        })
      }
      this.#findings.requests += 1
      const capacityLeft = socket.write(bytes)
      if (!capacityLeft || this.#waiting.size >= WAITING_MAX) await this.#progress()
      this.#checkForLate()
      if (performance.now() - this.#connectedMs > CONNECTION_MS_MAX) await this.#renew()
    }
    await this.#settle()
    this.#socket?.destroy()
  }

  /** Stops sending; `run` ends when the pending requests have responses. */
  stop(): void {
    this.#running = false
    this.#wake?.()
  }

  async #renew(): Promise<void> {
    await this.#settle()
    const socket = this.#socket
    this.#socket = null
    socket?.destroy()
  }

  async #settle(): Promise<void> {
    while (this.#waiting.size > 0 && this.#socket !== null) {
      await this.#progress()
      this.#checkForLate()
    }
  }

  /** Waits until a response arrives, the connection ends, or a second has passed. */
  async #progress(): Promise<void> {
    await new Promise<void>(resolve => {
      const timer = setTimeout(resolve, 1_000)
      this.#wake = () => {
        clearTimeout(timer)
        resolve()
      }
    })
    this.#wake = null
  }

  #checkForLate(): void {
    const nowMs = performance.now()
    for (const [opaque, { code, sentMs, text }] of this.#waiting) {
      if (nowMs - sentMs < RESPONSE_MS_MAX) return
      this.#waiting.delete(opaque)
      this.#complain(`no answer to ${code}: ${text}`)
    }
  }

  async #connect(): Promise<net.Socket> {
    const socket = net.connect({ port: this.#port, host: '127.0.0.1', noDelay: true })
    await new Promise<void>((resolve, reject) => {
      socket.once('connect', resolve)
      socket.once('error', reject)
    })
    const reader = new FrameReader()
    socket.on('data', chunk => this.#received(reader, chunk))
    socket.on('error', () => {})
    socket.on('close', () => {
      if (this.#socket !== socket) return
      if (this.#waiting.size > 0 || this.#running) {
        const open = [...this.#waiting.values()].map(({ code, text }) => `${code} ${text}`)
        this.#complain(`a well-formed request cost its connection, one of: ${open.join(' | ')}`)
      }
      this.#waiting.clear()
      this.#socket = null
      this.#wake?.()
    })
    this.#socket = socket
    this.#connectedMs = performance.now()
    return socket
  }

  #received(reader: FrameReader, chunk: Buffer): void {
    reader.push(chunk)
    for (let frame = reader.next(); frame !== null; frame = reader.next()) {
      const response = decodeCommand(frame)
      // Requests of the server's own, like notices of group changes.
      if ((response.flag & 1) === 0) continue
      const asked = this.#waiting.get(response.opaque)
      this.#waiting.delete(response.opaque)
      this.#findings.answers += 1
      const { codes } = this.#findings
      codes.set(response.code, (codes.get(response.code) ?? 0) + 1)
      if (response.code === 3 && asked !== undefined) this.#maker.learnUnsupported(asked.code)
      if (response.code !== 0 && (response.remark === null || response.remark === ''))
        this.#complain(`code ${response.code} without a remark to ${asked?.code}: ${asked?.text}`)
      const bug =
        /undefined|is not defined|is not a function|Cannot read|Cannot destructure|call stack|out of range/
      if (response.code === 1 && bug.test(response.remark ?? ''))
        this.#complain(`${asked?.code} is answered "${response.remark}": ${asked?.text}`)
    }
    this.#wake?.()
  }

  #complain(text: string): void {
    const { complaints } = this.#findings
    if (complaints.length < 200) complaints.push(`port ${this.#port}: ${text}`)
  }
}

/**
 * Throws bytes that are no frames, one connection after the other, some within TLS: each must end,
 * by the server's hand or by ours.
 */
export class NoiseAttacker {
  readonly #random: SeededRandom
  readonly #ports: readonly number[]
  readonly #maker: FrameMaker
  readonly #findings: Findings
  readonly #host: string
  #running = true

  constructor(
    ports: readonly number[],
    random: SeededRandom,
    maker: FrameMaker,
    findings: Findings,
    host = '127.0.0.1'
  ) {
    this.#host = host
    this.#ports = ports
    this.#random = random
    this.#maker = maker
    this.#findings = findings
  }

  async run(): Promise<void> {
    while (this.#running) await this.#throw(this.#random.pick(this.#ports))
  }

  stop(): void {
    this.#running = false
  }

  #throw(port: number): Promise<void> {
    return new Promise(resolve => {
      const wire = net.connect({ port, host: this.#host, noDelay: true })
      const socket = this.#random.chance(1 / 4)
        ? tls.connect({ socket: wire, rejectUnauthorized: false })
        : wire
      let timer: NodeJS.Timeout | null = null
      wire.on('connect', () => {
        this.#findings.noises += 1
        for (let n = this.#random.below(3); n >= 0; n--) socket.write(this.#maker.next().bytes)
        const way = this.#random.below(4)
        if (way === 0) socket.end()
        if (way === 1) wire.resetAndDestroy()
        else
          timer = setTimeout(() => wire.destroy(), way === 0 ? 2_000 : this.#random.below(LYING_MS))
        if (way !== 3) socket.resume()
      })
      socket.on('error', () => {})
      wire.on('close', () => {
        if (timer !== null) clearTimeout(timer)
        resolve()
      })
    })
  }
}
