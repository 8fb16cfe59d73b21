import { closeSync, openSync, readSync } from 'node:fs'
import type net from 'node:net'
import {
  type OpenRequest,
  RECORD_BYTES,
  readConnectionRecord
} from '../../platform/sockets/connectionRecord.ts'
import { loadStreamPositions } from '../../platform/sockets/streamPositions.ts'
import { decodeCommand } from '../../protocol/frames/commandCodec.ts'
import { FrameReader } from '../../protocol/frames/frame.ts'
import { loadProtocol, setReading } from './relay.ts'

/** No TLS record begins with these bytes. */
const INVALID_RECORD = Buffer.alloc(8)
/** Time for a client to close its connection after them, before it is reset, ms. */
const CLOSE_MS = 1_000

/**
 * Copies of the connections on which RocketMQ's clients poll one broker process. After a reset,
 * they would wait 30 s for their open pulls: Go's client always, and Java's in a race.
 */
export class KeptConnections {
  readonly #connections = new Map<number, { client: net.Socket; position: number | null }>()
  /** The file with the broker's records; null if it cannot be read. */
  #records: number | null = null

  constructor(recordsPath: string) {
    try {
      this.#records = openSync(recordsPath, 'r')
    } catch (error) {
      process.stderr.write(
        `A crash of the broker will reset its consumers' connections: ${error}\n`
      )
    }
  }

  /** Keeps a connection whose record is at `position`; null if it uses TLS. */
  add(id: number, position: number | null, client: net.Socket): void {
    client.on('error', () => {})
    setReading(client, false)
    if (this.#records === null) client.destroy()
    else this.#connections.set(id, { client, position })
  }

  delete(id: number): void {
    this.#connections.get(id)?.client.destroy()
    this.#connections.delete(id)
  }

  /**
   * Responds to the requests that the dead broker left open, and passes each connection to `relay`.
   * Resets those that cannot be continued.
   */
  async takeOver(relay: (client: net.Socket) => void): Promise<void> {
    const records = this.#records
    if (records === null) return
    const memory = Buffer.alloc(RECORD_BYTES)
    for (const { client, position } of this.#connections.values())
      if (position === null) failTls(client)
    // Loaded when a broker has died, to keep this process small.
    const positionsOf = this.#connections.size === 0 ? null : await loadStreamPositions()
    for (const [id, { client, position }] of this.#connections) {
      if (position === null) continue
      try {
        const { responsesAfterCrash } = await loadProtocol()
        readSync(records, memory, 0, RECORD_BYTES, position)
        const positions = positionsOf?.(client)
        const state = positions && readConnectionRecord(memory, id, positions)
        if (!state) throw new Error('the connection cannot be continued')
        const open = withoutThoseIn(state.input, state.requests).map(({ offset, ...head }) => ({
          extFields: { queueOffset: String(offset) },
          ...head
        }))
        client.write(responsesAfterCrash(open), error => {
          if (error) return
          client.unshift(state.input)
          setReading(client, true)
          relay(client)
        })
      } catch {
        // The broker has set SO_LINGER, so this is a reset.
        client.destroy()
      }
    }
    closeSync(records)
  }
}

/**
 * Makes a TLS client close its connection by itself. Only then does Java's client always fail its
 * open requests at once (`NettyConnectManageHandler.close`).
 */
function failTls(client: net.Socket): void {
  client.write(INVALID_RECORD)
  setTimeout(() => client.destroy(), CLOSE_MS)
}

/** Omits the requests that are still in `input`, because the relay forwards them. */
function withoutThoseIn(input: Buffer, requests: readonly OpenRequest[]): OpenRequest[] {
  const open = new Map(requests.map(each => [each.opaque, each]))
  const reader = new FrameReader()
  reader.push(input)
  for (let frame = reader.next(); frame !== null; frame = reader.next()) {
    const { code, opaque } = decodeCommand(frame)
    if (open.get(opaque)?.code === code) open.delete(opaque)
  }
  return [...open.values()]
}
