/**
 * Tells apart servers that are unreachable, untrusted, or deny the account, for all commands and
 * the console. It reads the text of a failure: nothing else is left where a command has combined
 * several errors, and nothing else distinguishes RocketMQ's denials from its other rejections.
 */
import { checkTls, isTlsError, type Platform, reasonOf } from '../../platform/index.ts'
import { probeOwnTls, probeTls } from '../../remoting/index.ts'

/** Time for each connection of a probe, ms. A server that is slower counts as unreachable. */
const PROBE_MS = 5_000
const UNREACHABLE =
  /ECONNREFUSED|E(?:HOST|NET)UNREACH|ENOTFOUND|EAI_AGAIN|ETIMEDOUT|(?:respond|\d) within \d+ ms/
/** A server's address with a reason that TLS may have caused. A server that stops resets too. */
const BROKEN =
  /(?<![\w.:%[\]-])([\w.:%[\]-]+:\d+): (?:(?! [\w.:%[\]-]+:\d)[^;)\n])*?(?:ECONNRESET|EPIPE|closed by the peer|certificate|SSL|TLS|ENOENT|EACCES)[^;)\n]*(?:; if the root CA[^;)\n]*)?/g
/** The remarks of RocketMQ 4 and 5. They do not reveal whether an account exists. */
const DENIALS = [
  ['account', /check signature failed|username cannot be null|No accessKey is configured/i],
  ['account', /No acl config for |User:\S+ is disabled\.|has a published sample password/],
  ['permission', /has no permission to access |Need admin permission |No default permission for /]
] as const

/** The kind of failure for each need. Each need has a remedy in mqadmin and in the console. */
const KINDS = {
  server: 'unreachable',
  /** The server requires TLS, and has no certificate that could be verified. */
  tls: 'untrusted',
  authority: 'untrusted',
  plaintext: 'untrusted',
  clientCertificate: 'untrusted',
  serverCertificate: 'untrusted',
  serverName: 'untrusted',
  renewal: 'untrusted',
  account: 'denied',
  permission: 'denied'
} as const
export type Need = keyof typeof KINDS

/** Why requests have failed. */
export interface Diagnosis {
  /** The kind at the earliest step of a request; null for any other failure. */
  readonly kind: (typeof KINDS)[Need] | null
  /** The failure's text, with causes in place of the errors of sockets. */
  readonly text: string
  readonly needs: readonly Need[]
}

/** Returns whether the text of a failure is a server's denial of the account. */
export function isDenied(text: string): boolean {
  return DENIALS.some(([, remark]) => remark.test(text))
}

/**
 * Classifies the text of a failure of the platform's own requests. Connects again to servers whose
 * connection broke, because they give no reason, unless `platform` is null. Never rejects.
 */
export async function diagnose(platform: Platform | null, failure: string): Promise<Diagnosis> {
  const found = new Set<Need>()
  let text = failure
  const probes = Array.from(failure.matchAll(BROKEN), async ([part, address]) => {
    const distrust = platform && (await distrustOf(platform, address!).catch(() => null))
    found.add(distrust?.[0] ?? 'server')
    if (distrust !== null) text = text.replace(part, () => `${address} ${distrust[1]}`)
  })
  await Promise.all(probes)
  if (UNREACHABLE.test(failure)) found.add('server')
  for (const [need, remark] of DENIALS) if (remark.test(failure)) found.add(need)
  const needs = (Object.keys(KINDS) as Need[]).filter(need => found.has(need))
  const kind = needs[0] === undefined ? null : KINDS[needs[0]]
  if (kind === 'untrusted' || kind === 'denied')
    text = text
      .replace('no name server is reachable', 'no name server can be used')
      .replaceAll('no response from', 'failed at')
  return { kind, text, needs }
}

/** Resolves to null, or rejects, unless TLS is why the server and this process cannot talk. */
async function distrustOf(platform: Platform, address: string): Promise<[Need, string] | null> {
  const { tls } = platform
  const hasCertificate = Boolean(tls?.client.certPath ?? tls?.clientPem?.cert) && !tls?.testMode
  const unusable = tls?.connects ? await checkTls(tls, 'client').then(() => '', reasonOf) : ''
  if (unusable !== '') {
    const isAuthority = unusable.includes(tls!.client.trustCertPath ?? '\0')
    return [isAuthority ? 'authority' : 'clientCertificate', `was not tried: ${unusable}`]
  }
  const own = await probeOwnTls(platform, address, PROBE_MS)
  if (own.isServed) return null
  if (own.code === 'CERT_HAS_EXPIRED') return ['renewal', 'has a certificate that has expired']
  if (own.code === 'CERT_NOT_YET_VALID')
    return ['renewal', 'has a certificate that is not valid yet']
  if (own.code === 'ERR_TLS_CERT_ALTNAME_INVALID')
    return ['serverName', 'has a certificate that names other hosts']
  const { mode, chain, requiresClientCertificate } = await probeTls(platform, address, PROBE_MS)
  const issuer = chain[0]?.issuer.replaceAll('\n', '/')
  if (mode === 'disabled') return tls?.connects ? ['plaintext', 'does not offer TLS'] : null
  if (!tls?.connects) {
    if (mode !== 'enforcing') return null
    return [issuer === undefined ? 'tls' : 'authority', 'requires TLS']
  }
  if (isTlsError(own) && !own.code.startsWith('ERR_SSL'))
    return issuer === undefined
      ? ['serverCertificate', "has the generated certificate of TLS's test mode"]
      : ['authority', `has a certificate from an authority that is not trusted here, ${issuer}`]
  if (hasCertificate)
    return ['clientCertificate', 'rejects the client certificate as untrusted or expired']
  return requiresClientCertificate ? ['clientCertificate', 'requires a client certificate'] : null
}
