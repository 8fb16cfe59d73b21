import http from 'node:http'
import { reasonOf } from '../logging/reasonOf.ts'
import { type Listener, unmapIpv4 } from '../network.ts'
import { type ListenAddress, openHttpPort } from '../sockets/openPort.ts'

export interface HttpServerOptions extends ListenAddress {
  /** Further connections are closed at once. */
  readonly connectionsMax: number
  /** Handles a request from an IP address. An exception becomes a 500 response with its message. */
  readonly handle: (request: Request, address: string) => Response | Promise<Response>
}

/**
 * Serves HTTP with the requests and responses of `fetch`. Rejects with the system error
 * (EADDRINUSE, EACCES …).
 */
export async function serveHttp(options: HttpServerOptions): Promise<Listener> {
  const { getRequestListener } = await import('@hono/node-server')
  const server = http.createServer(
    getRequestListener(
      (request, { incoming }) => options.handle(request, unmapIpv4(incoming.socket.remoteAddress)),
      {
        overrideGlobalObjects: false,
        errorHandler: error => new Response(reasonOf(error), { status: 500 })
      }
    )
  )
  server.maxConnections = options.connectionsMax
  return openHttpPort(server, options)
}
