import type { Clock, Platform, Socket } from '../../src/platform/index.ts'
import {
  CommandFlag,
  type Frame,
  FrameReader,
  RequestCode,
  ResponseCode
} from '../../src/protocol/index.ts'

const CONNECT_TIMEOUT_MS = 10_000
const PREFIX_BYTES = 8
/** That of the Java client 4.9.8. */
const VERSION = 409
const NO_BODY: Buffer = Buffer.alloc(0)
/** All connections read into it, one after the other. */
const received = Buffer.allocUnsafeSlow(256 * 1024)

export interface ResponseHeader {
  readonly code: number
  readonly flag: number
  readonly opaque: number
  readonly remark?: string
  readonly extFields?: Record<string, string>
}

/** The frame is valid only during the call. */
export type OnResponse = (header: ResponseHeader, frame: Frame) => void

/**
 * A remoting connection that leaves the CPU to the brokers. Unlike `RemotingClient`, it takes
 * fields as JSON text (ASCII), and needs no promise, deadline or copy of the response's body.
 */
export class LightConnection {
  readonly #clock: Clock
  readonly #socket: Socket
  readonly #reader = new FrameReader()
  readonly #pending = new Map<number, OnResponse>()
  #output: Buffer[] = []
  #opaque = 0
  /** Requests must wait for this. A failure is reported to `onClose`. */
  readonly connected: Promise<void>

  constructor({ clock, network }: Platform, address: string, onClose: (error: Error) => void) {
    const [host = '', port] = address.split(':')
    this.#clock = clock
    this.#socket = network.connect({ host, port: Number(port), timeoutMs: CONNECT_TIMEOUT_MS })
    this.connected = new Promise(resolve => this.#socket.onConnect(resolve))
    this.#socket.onData({ nextSpace: () => received, received: bytes => this.#read(bytes) })
    this.#socket.onClose(error => onClose(error ?? new Error(`${address} closed the connection`)))
  }

  /** Writes a request at the end of this tick; one-way if `onResponse` is null. Copies the body. */
  send(code: number, fields: string, onResponse: OnResponse | null, body = NO_BODY): void {
    const opaque = ++this.#opaque
    if (onResponse !== null) this.#pending.set(opaque, onResponse)
    const flag = onResponse === null ? CommandFlag.oneway : 0
    const header = `{"code":${code},"extFields":${fields},"flag":${flag},"language":"JAVA","opaque":${opaque},"serializeTypeCurrentRPC":"JSON","version":${VERSION}}`
    const bodyAt = PREFIX_BYTES + header.length
    const bytes = Buffer.allocUnsafe(bodyAt + body.length)
    bytes.writeUInt32BE(bytes.length - 4, 0)
    bytes.writeUInt32BE(header.length, 4)
    bytes.write(header, PREFIX_BYTES, 'latin1')
    bytes.set(body, bodyAt)
    if (this.#output.push(bytes) === 1) this.#clock.atTickEnd(this.#flush)
  }

  /** Resolves to the fields of the response. Rejects unless its code is SUCCESS. */
  invoke(
    code: number,
    fields: Record<string, string>,
    body = NO_BODY
  ): Promise<Record<string, string>> {
    return new Promise((resolve, reject) => {
      const settle: OnResponse = response => {
        if (response.code === ResponseCode.SUCCESS) resolve(response.extFields ?? {})
        else reject(new Error(`request ${code} got code ${response.code}: ${response.remark}`))
      }
      this.send(code, JSON.stringify(fields), settle, body)
    })
  }

  async createTopic(topic: string, queues: number): Promise<void> {
    await this.invoke(RequestCode.UPDATE_AND_CREATE_TOPIC, {
      topic,
      defaultTopic: 'TBW102',
      readQueueNums: String(queues),
      writeQueueNums: String(queues),
      perm: '6',
      topicFilterType: 'SINGLE_TAG',
      order: 'false'
    })
  }

  close(): void {
    this.#socket.destroy()
  }

  readonly #flush = (): void => {
    this.#socket.write(this.#output)
    this.#output = []
  }

  #read(bytes: number): void {
    this.#reader.push(received.subarray(0, bytes))
    for (let frame = this.#reader.next(); frame !== null; frame = this.#reader.next()) {
      const text = frame.bytes.toString('latin1', frame.headerAt, frame.bodyAt)
      const header = JSON.parse(text) as ResponseHeader
      // The broker's own requests announce changes of a group, which need no response.
      if ((header.flag & CommandFlag.response) === 0) continue
      this.#pending.get(header.opaque)?.(header, frame)
      this.#pending.delete(header.opaque)
    }
  }
}
