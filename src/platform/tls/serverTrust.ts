/** Decides whether a server's certificate must name the server, and explains a rejection. */
import { X509Certificate } from 'node:crypto'
import type { DetailedPeerCertificate } from 'node:tls'

export const PEM = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----\n?/g
/** Code of the error for a trusted certificate that names other hosts. It is that of Node.js. */
const WRONG_NAME = 'ERR_TLS_CERT_ALTNAME_INVALID'
/** Maximum number of authorities between a certificate and its root. */
const CHAIN_MAX = 10
const UNKNOWN_AUTHORITY = /SELF_SIGNED|UNABLE_TO_(GET_ISSUER|VERIFY_LEAF)|CERT_UNTRUSTED/

/**
 * A public authority signs for everybody, so its certificate proves nothing without the name. A
 * private one signs for the cluster, whose routes have addresses that a certificate may lack.
 */
export class NameRule {
  /** Whether every certificate that OpenSSL accepts is from a private authority. */
  readonly #isAllPrivate: boolean
  readonly #privateRoots: readonly X509Certificate[]

  /** `trusted` is the PEM text of the trust file; undefined for the authorities of Node.js. */
  constructor(trusted: string | undefined, publicRoots: readonly string[]) {
    const compact = (pem: string): string => pem.replace(/\s/g, '')
    const known = new Set(trusted === undefined ? [] : publicRoots.map(compact))
    const all = trusted?.match(PEM) ?? []
    const own = all.filter(pem => !known.has(compact(pem)))
    this.#isAllPrivate = trusted !== undefined && own.length === all.length
    // An intermediate certificate in a file with public roots may be a public one.
    this.#privateRoots = this.#isAllPrivate
      ? []
      : own.map(pem => new X509Certificate(pem)).filter(each => each.subject === each.issuer)
  }

  /** `chain` is a verified certificate, followed by its issuers. */
  needsName(chain: readonly X509Certificate[]): boolean {
    if (this.#isAllPrivate) return false
    for (const [at, link] of chain.entries()) {
      if (this.#privateRoots.some(({ publicKey }) => link.verify(publicKey))) return false
      // The server chooses the chain that it sends, so only signatures count.
      const issuer = chain[at + 1]
      if (issuer === undefined || !link.verify(issuer.publicKey)) break
    }
    return true
  }
}

/** Returns a host as certificates name it, which is without the brackets of an IPv6 address. */
export function withoutBrackets(host: string): string {
  return host.replace(/^\[|\]$/g, '')
}

/** Returns a peer's certificate, followed by its issuers. */
export function chainOf(peer: DetailedPeerCertificate): X509Certificate[] {
  const chain = [peer]
  // A root is its own issuer.
  for (let link = peer.issuerCertificate; link?.raw; link = link.issuerCertificate) {
    if (chain.includes(link) || chain.length > CHAIN_MAX) break
    chain.push(link)
  }
  return chain.map(({ raw }) => new X509Certificate(raw))
}

/** How the user of a program changes whom it trusts. Each text completes "set …". */
export interface TrustSettings {
  readonly authority: string
  /** Absent if verification cannot be turned off. */
  readonly optOut?: string
}

const SERVER_SETTINGS: TrustSettings = {
  authority: 'tls.client.trustCertPath',
  optOut: 'tls.client.authServer=false'
}

/**
 * Rewrites the message of a rejected certificate to have the cause and a remedy. It has no
 * semicolon or parenthesis, because those separate the servers in combined errors.
 */
export function explainDistrust(
  error: NodeJS.ErrnoException,
  host: string,
  { authority, optOut }: TrustSettings = SERVER_SETTINGS
): void {
  const otherwise = optOut === undefined ? '' : `. To accept any certificate, set ${optOut}`
  if (error.code === WRONG_NAME)
    error.message = `its certificate does not name ${host}: use a name that it has, which for a broker is its brokerIP1, or set ${authority} to the file of a private authority${otherwise}`
  else if (UNKNOWN_AUTHORITY.test(error.code ?? ''))
    error.message = `its certificate is not trusted, ${error.message.split(';')[0]}: set ${authority} to the file of its authority${otherwise}`
}
