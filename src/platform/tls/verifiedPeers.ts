import { X509Certificate } from 'node:crypto'
import type { SecureContextOptions, TLSSocket } from 'node:tls'
import { PEM } from './serverTrust.ts'
import type { TlsIdentity } from './tlsIdentity.ts'

const CHECK_INTERVAL_MS = 1_000

/**
 * Closes connections whose peer's authority has left the trust file. TLS verifies a certificate
 * only in the handshake, so a revoked one would work for as long as its connection lasts.
 */
export class VerifiedPeers {
  readonly #identity: TlsIdentity
  /** The identity with which each connection was verified last. */
  readonly #sockets = new Map<TLSSocket, SecureContextOptions>()
  #timer: NodeJS.Timeout | undefined

  constructor(identity: TlsIdentity) {
    this.#identity = identity
  }

  /** Watches a connection after its handshake, if the trust file of `identity` has admitted it. */
  add(socket: TLSSocket, identity: SecureContextOptions): void {
    if (identity.ca === undefined || !socket.authorized || socket.destroyed) return
    if (this.#sockets.size === 0)
      this.#timer = setInterval(() => void this.#check().catch(() => {}), CHECK_INTERVAL_MS).unref()
    this.#sockets.set(socket, identity)
    socket.once('close', () => {
      this.#sockets.delete(socket)
      if (this.#sockets.size === 0) clearInterval(this.#timer)
    })
  }

  async #check(): Promise<void> {
    const current = await this.#identity.current()
    const trusted = authoritiesOf(current)
    // The file is empty for a moment while it is overwritten.
    if (trusted.length === 0) return
    let authorities: X509Certificate[] | undefined
    for (const [socket, identity] of this.#sockets) {
      if (identity === current) continue
      this.#sockets.set(socket, current)
      if (authoritiesOf(identity).every(pem => trusted.includes(pem))) continue
      authorities ??= trusted.map(pem => new X509Certificate(pem))
      // A peer with an intermediate authority reconnects, so that OpenSSL verifies its chain.
      const raw: Buffer | undefined = socket.getPeerCertificate()?.raw
      const peer = raw && new X509Certificate(raw)
      if (!authorities.some(({ publicKey }) => peer?.verify(publicKey))) socket.destroy()
    }
  }
}

function authoritiesOf({ ca }: SecureContextOptions): string[] {
  return Array.from(String(ca).match(PEM) ?? [], pem => pem.trim())
}
