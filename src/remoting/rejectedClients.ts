import type { Clock, Logger, Socket } from '../platform/index.ts'
import { ResponseCode, response } from '../protocol/index.ts'
import { SocketConnection } from './connection.ts'
import { Endpoint } from './endpoint.ts'
import { type RemotingLimits, serverLimits } from './limits.ts'

const KIB = 1_024

/** Enough for a client to ask and read why it is rejected. A larger frame ends the connection. */
const LIMITS: RemotingLimits = {
  ...serverLimits,
  connectionsMax: 64,
  idleMs: 5_000,
  frameBytesMax: 256 * KIB,
  inputTotalMaxBytes: 1_024 * KIB,
  outputPauseBytes: 16 * KIB,
  outputTotalMaxBytes: 1_024 * KIB
}

/**
 * Has the connections of clients that may not use a server, and responds to each of their requests
 * with the reason. They reach no handler, and take no connection or memory from admitted clients.
 */
export class RejectedClients {
  readonly #endpoint: Endpoint

  constructor(clock: Clock, logger: Logger) {
    this.#endpoint = new Endpoint(clock, logger, LIMITS)
    this.#endpoint.defaultHandler = (_request, { attachment: reason }) =>
      response(ResponseCode.NO_PERMISSION, String(reason))
    this.#endpoint.start()
  }

  add(socket: Socket, reason: string): void {
    const { connections } = this.#endpoint
    if (connections.size >= LIMITS.connectionsMax) socket.destroy()
    else new SocketConnection(this.#endpoint, socket, null).attachment = reason
  }

  async stop(): Promise<void> {
    await this.#endpoint.endAll('server stopping', 0)
    this.#endpoint.stop()
  }
}
