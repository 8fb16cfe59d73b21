/** Probes a server's TLS. RocketMQ has its settings in Java's options, which no request reports. */
import { X509Certificate } from 'node:crypto'
import { isTlsError, type Platform, TLS_DEFAULTS, type TlsSettings } from '../platform/index.ts'
import { encodeCommand, parseHostText, RequestCode, requestOf } from '../protocol/index.ts'

const TIMEOUT_MS = 20_000
const TOPIC = 'TBW102'
const DAY_MS = 86_400_000
/** Test mode's certificate. Netty's is valid until the year 9999. */
const GENERATED = { name: /^CN=(localhost|example\.com)$/, nettyDaysMin: 365_000, days: 3651 }

/** The connections that a server accepts. */
export interface TlsProfile {
  readonly mode: TlsSettings['mode']
  readonly requiresClientCertificate: boolean
  /** Its certificate, then the issuers. Empty if it has none that a client could trust. */
  readonly chain: readonly X509Certificate[]
}

interface Attempt {
  readonly isServed: boolean
  /** Code of the error that ended the connection; empty if there was none. */
  readonly code: string
  readonly chain: readonly X509Certificate[]
}

/** Rejects if the server is unreachable or silent, which says nothing about its TLS. */
export async function probeTls(
  platform: Platform,
  address: string,
  timeoutMs = TIMEOUT_MS
): Promise<TlsProfile> {
  const anonymous = { ...TLS_DEFAULTS, connects: true }
  const [plain, secure] = await Promise.all([
    attempt(platform, address, false, timeoutMs),
    attempt(platform, address, anonymous, timeoutMs)
  ])
  let { chain } = secure
  const { client } = platform.tls ?? TLS_DEFAULTS
  // Before TLS 1.3, a handshake without the required certificate does not complete.
  if (chain.length === 0 && client.certPath !== null) {
    const identified = { ...anonymous, testMode: false, client: { ...client, verifiesPeer: false } }
    chain = (await attempt(platform, address, identified, timeoutMs)).chain
  }
  const hasTls = secure.isServed || isTlsFailure(secure) || chain.length > 0
  if (!hasTls && !plain.isServed) throw new Error(`${address} closes every connection`)
  return {
    mode: hasTls ? (plain.isServed ? 'permissive' : 'enforcing') : 'disabled',
    requiresClientCertificate: hasTls && !secure.isServed,
    chain: chain[0] === undefined || isGenerated(chain[0]) ? [] : chain
  }
}

/** Tries a server with the TLS settings of this process. Rejects like `probeTls`. */
export function probeOwnTls(
  platform: Platform,
  address: string,
  timeoutMs = TIMEOUT_MS
): Promise<Attempt> {
  return attempt(platform, address, true, timeoutMs)
}

function isTlsFailure(error: { code: string }): boolean {
  return isTlsError(error) || error.code === 'EPROTO'
}

/**
 * Sends a request for a broker and one for a name server: RocketMQ 4 ignores unknown ones. They are
 * unsigned, because they may be in plaintext, and a rejection is a response too.
 */
function attempt(
  { network, clock }: Platform,
  address: string,
  tls: boolean | TlsSettings,
  timeoutMs: number
): Promise<Attempt> {
  return new Promise((resolve, reject) => {
    const server = parseHostText(address)
    if (server === null) throw new Error(`"${address}" is not an address`)
    const { address: host, port } = server
    const socket = network.connect({ host, port, timeoutMs, tls })
    const timer = clock.after(timeoutMs, () =>
      socket.destroy(new Error(`${address} does not respond`))
    )
    let chain: readonly X509Certificate[] = []
    let isServed = false
    socket.onConnect(() => {
      chain = socket.peerCertificates?.().map(raw => new X509Certificate(raw)) ?? []
      socket.write([
        ...encodeCommand(requestOf(RequestCode.GET_MAX_OFFSET, { topic: TOPIC, queueId: 0 })),
        ...encodeCommand(requestOf(RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic: TOPIC }))
      ])
    })
    socket.onData({
      nextSpace: () => Buffer.alloc(1024),
      received: () => {
        isServed = true
        socket.destroy()
      }
    })
    socket.onClose((error: NodeJS.ErrnoException | null) => {
      timer.cancel()
      const code = error?.code ?? ''
      if (error === null || isTlsFailure({ code }) || code === 'ECONNRESET' || code === 'EPIPE')
        resolve({ isServed, code, chain })
      else reject(error)
    })
  })
}

function isGenerated({ subject, issuer, ca, validFrom, validTo }: X509Certificate): boolean {
  const days = (Date.parse(validTo) - Date.parse(validFrom)) / DAY_MS
  const hasValidity = days === GENERATED.days || days > GENERATED.nettyDaysMin
  return hasValidity && !ca && subject === issuer && GENERATED.name.test(subject)
}
