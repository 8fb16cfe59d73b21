import http from 'node:http'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import { reasonOf } from '../logging/reasonOf.ts'
import { type Listener, unmapIpv4 } from '../network.ts'
import { type ListenAddress, openHttpPort } from '../sockets/openPort.ts'
import type { ProtectedMode } from '../sockets/protectedMode.ts'

const gzipped = promisify(gzip)
/** Further connections are closed at once. */
const CONNECTIONS_MAX = 256
/** Limit for a request to arrive, ms. */
const REQUEST_TIMEOUT_MS = 5_000

export interface TextResponse {
  readonly status: number
  readonly body: string
  /** Default: plain text. */
  readonly type?: string
}

export interface TextServerOptions extends ListenAddress {
  /** Rejects clients by their address. By default, all are admitted. */
  readonly protectedMode?: Pick<ProtectedMode, 'rejection'> | undefined
  /** Returns null for an unknown path. An exception becomes a 500 response with its message. */
  readonly handle: (path: string) => Promise<TextResponse | null>
}

const NOT_FOUND: TextResponse = { status: 404, body: '' }

/**
 * Serves texts over HTTP to monitoring. It takes a tenth of the memory of `serveHttp`. Rejects with
 * the system error (EADDRINUSE, EACCES …).
 */
export async function serveText(options: TextServerOptions): Promise<Listener> {
  const server = http.createServer((request, response) => {
    const path = (request.url ?? '/').split('?', 1)[0]!
    const rejection =
      options.protectedMode?.rejection(unmapIpv4(request.socket.remoteAddress)) ?? null
    const result =
      rejection === null ? options.handle(path) : Promise.resolve({ status: 403, body: rejection })
    result
      .catch((error: unknown) => ({ status: 500, body: reasonOf(error) }))
      .then(result => send(request, response, result ?? NOT_FOUND))
      .catch(() => response.destroy())
  })
  server.maxConnections = CONNECTIONS_MAX
  server.requestTimeout = REQUEST_TIMEOUT_MS
  return openHttpPort(server, options)
}

async function send(
  request: http.IncomingMessage,
  response: http.ServerResponse,
  { status, body, type = 'text/plain; charset=utf-8' }: TextResponse
): Promise<void> {
  response.statusCode = status
  response.setHeader('content-type', type)
  if (!/\bgzip\b/.test(request.headers['accept-encoding']?.toString() ?? '')) {
    response.end(body)
    return
  }
  response.setHeader('content-encoding', 'gzip')
  response.end(await gzipped(body))
}
