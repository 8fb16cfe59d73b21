import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { type Logger, silentLogger } from '../logger.ts'
import { inheritClient } from '../sockets/proxyProtocol.ts'
import type { TlsSettings } from './tls.ts'
import { FileIdentity, SelfSignedIdentity, type TlsIdentity } from './tlsIdentity.ts'

const HANDSHAKE_TIMEOUT_MS = 10_000

/** @throws Error that describes the problem with a server's files. */
export async function checkTls({ testMode, server }: TlsSettings): Promise<void> {
  if (!testMode) await new FileIdentity(server, 'server', silentLogger).current()
}

/**
 * Adds TLS to open connections. Loads `node:tls` on demand, which would add 10 ms to the start of
 * every program.
 */
export class Encryption {
  readonly settings: TlsSettings
  readonly #server: TlsIdentity
  readonly #client: TlsIdentity
  readonly #protocols: readonly string[]

  /** `protocols` are offered by ALPN; none for RocketMQ's own. `logger` reports unusable files. */
  constructor(
    settings: TlsSettings,
    protocols: readonly string[] = [],
    logger: Logger = silentLogger
  ) {
    this.settings = settings
    this.#protocols = protocols
    this.#server = settings.testMode
      ? SelfSignedIdentity.fallbackFor(settings.server)
      : new FileIdentity(settings.server, 'server', logger)
    this.#client = new FileIdentity(settings.client, 'client', logger)
  }

  /** Logs if the server's files have become unusable. Test mode has none, and loads nothing. */
  checkFiles(): void {
    if (!this.settings.testMode) this.#server.current().catch(() => {})
  }

  /**
   * Resolves after the handshake. `received` returns the bytes already read from `plain`, which is
   * paused.
   */
  async accept(plain: Socket, received: () => Buffer): Promise<TLSSocket> {
    const { testMode, clientCertificate, server } = this.settings
    const requestsCert = !testMode && clientCertificate !== 'none'
    const identity = await this.#server.current()
    const { createServer } = await import('node:tls')
    if (plain.destroyed) throw new Error('closed during the TLS handshake')
    plain.unshift(received())
    return new Promise((resolve, reject) => {
      // A server for this connection only, without a port: in a shared one the connection could not
      // be identified.
      const one = createServer({
        ...identity,
        ...(this.#protocols.length === 0 ? {} : { ALPNProtocols: [...this.#protocols] }),
        handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
        requestCert: requestsCert,
        rejectUnauthorized: false
      })
      one.once('tlsClientError', reject)
      one.once('secureConnection', secure => {
        inheritClient(secure, plain)
        const hasPeerCertificate = secure.getPeerX509Certificate() !== undefined
        const isAccepted = hasPeerCertificate
          ? secure.authorized || !server.verifiesPeer
          : clientCertificate !== 'require'
        if (!requestsCert || isAccepted) resolve(secure)
        else
          reject(
            new Error(
              hasPeerCertificate
                ? `the client certificate is not trusted: ${secure.authorizationError}`
                : 'the client certificate is missing'
            )
          )
      })
      one.emit('connection', plain)
    })
  }

  /** Resolves at once; the socket emits `secureConnect` after the handshake. */
  async connect(plain: Socket): Promise<TLSSocket> {
    const { testMode, client } = this.settings
    const identity = testMode ? {} : await this.#client.current()
    const { connect } = await import('node:tls')
    return connect({
      ...identity,
      socket: plain,
      rejectUnauthorized: !testMode && client.verifiesPeer,
      // As in RocketMQ, the certificate's issuer is verified but not its name, because brokers are
      // known by address.
      checkServerIdentity: () => undefined
    })
  }
}
