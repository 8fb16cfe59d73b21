/**
 * A cluster's own certificate authorities: that with which the members of a group authenticate each
 * other, and that with which clients verify the servers.
 */

import { createPrivateKey, X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import { join } from 'node:path'
import type { Disk } from '../disk.ts'
import { readPem } from '../files/text.ts'
import type { KeyAndCertificate } from './certificate.ts'
import { NameRule, PEM, withoutBrackets } from './serverTrust.ts'

const AUTHORITY_DAYS = 3650
/** Apple accepts at most 825 days, and a certificate begins one day before it is issued. */
const ISSUED_DAYS = 824
const DAY_MS = 86_400_000
const SECRET_MODE = 0o600

export interface MemberCertificates {
  /** Whether the authority is new; its certificate must reach all members first. */
  readonly isNewAuthority: boolean
  /** Whether `ca.pem` has lost an authority. */
  readonly revokes: boolean
  /** See `authorityIds`. */
  readonly authorityIds: readonly string[]
  /** Expiry of the members' certificates, ms since 1970. */
  readonly expiresMs: number
}

/** Creates an authority. `purpose` is part of its name. */
export async function makeAuthority(purpose: string): Promise<KeyAndCertificate> {
  const { makeCertificate } = await import('./certificate.ts')
  // Each one needs a name of its own, or the wrong one is tried for a certificate.
  const name = `LedgerMQ ${purpose} ${new Date().toISOString()}`
  return await makeCertificate({ name, days: AUTHORITY_DAYS, isAuthority: true })
}

/**
 * Creates a key and a certificate for 825 days, or until the authority expires. Rejects if it has
 * expired. A server's certificate needs `hosts`.
 */
export async function issueCertificate(
  authority: KeyAndCertificate,
  name: string,
  hosts: readonly string[] = []
): Promise<KeyAndCertificate> {
  const { makeCertificate } = await import('./certificate.ts')
  const { subject, validTo } = new X509Certificate(authority.cert)
  const days = Math.min(ISSUED_DAYS, Math.floor((Date.parse(validTo) - Date.now()) / DAY_MS))
  const issuer = { name: subject.replace(/^CN=/, ''), key: authority.key }
  if (days < 1) throw new Error(`the authority "${issuer.name}" has expired: create a new one`)
  return await makeCertificate({ name, days, issuer, hosts })
}

/**
 * Returns those of `hosts` that a server's certificate does not name. Throws unless it is valid
 * now, matches its key, and leads to a root among the authorities of the PEM text `trusted`.
 */
export function checkCertificate(
  { key, cert }: KeyAndCertificate,
  trusted: string,
  hosts: readonly string[]
): string[] {
  const parse = (text: string) => (text.match(PEM) ?? []).map(pem => new X509Certificate(pem))
  const [own, ...intermediates] = parse(cert)
  if (own === undefined) throw new Error('it has no certificate in PEM format')
  if (!/-BEGIN (RSA |EC )?PRIVATE KEY-----\s+[^P\s]/.test(key))
    throw new Error('its key must be in PEM format, without a password')
  if (!own.checkPrivateKey(createPrivateKey(key))) throw new Error('it does not match its key')
  const authorities = parse(trusted)
  if (authorities.length === 0) throw new Error('the trusted authorities must be in PEM format')
  const unused = new Set([...authorities, ...intermediates])
  for (let link = own; ; ) {
    const { validFrom, validTo, subject, issuer } = link
    if (Date.parse(validFrom) > Date.now() || Date.parse(validTo) < Date.now())
      throw new Error(`${JSON.stringify(subject)} is valid only from ${validFrom} to ${validTo}`)
    if (authorities.includes(link) && subject === issuer) break
    const next = [...unused].find(one => one.subject === issuer && link.verify(one.publicKey))
    if (next === undefined)
      throw new Error(`the trusted authorities lack its issuer ${JSON.stringify(issuer)}`)
    unused.delete(next)
    link = next
  }
  return hosts.filter(host => !(isIP(host) === 0 ? own.checkHost(host) : own.checkIP(host)))
}

/**
 * Resolves to whether a client would reject a server at `host` because of the names in its
 * certificate. Both are PEM texts; `trusted` is undefined for the authorities of Node.js.
 */
export async function certificateLacksName(
  cert: string,
  trusted: string | undefined,
  host: string
): Promise<boolean> {
  const { checkServerIdentity, rootCertificates } = await import('node:tls')
  const chain = (cert.match(PEM) ?? []).map(pem => new X509Certificate(pem))
  if (chain[0] === undefined || !new NameRule(trusted, rootCertificates).needsName(chain))
    return false
  return checkServerIdentity(withoutBrackets(host), chain[0].toLegacyObject()) !== undefined
}

/**
 * Writes `<id>.key` and `<id>.pem` for each member, and creates or reads the authority's `ca.key`
 * and `ca.pem`. With `renewsAuthority`, a new authority replaces the previous one, and
 * `ca-both.pem` has both for the transition. Without it, rejects if only one of the authority's
 * files exists, because running members would reject the result.
 */
export async function writeMemberCertificates(
  disk: Disk,
  directory: string,
  ids: readonly string[],
  renewsAuthority: boolean
): Promise<MemberCertificates> {
  const keyPath = join(directory, 'ca.key')
  const certPath = join(directory, 'ca.pem')
  await disk.makeDirectory(directory)
  const exists = await disk.exists(certPath)
  if (!renewsAuthority && exists !== (await disk.exists(keyPath)))
    throw new Error(
      `${exists ? keyPath : certPath} is missing: restore it, or create a new authority with -a, for all members`
    )
  const isNewAuthority = renewsAuthority || !exists
  if (isNewAuthority) {
    const before = exists ? ((await readPem(disk, certPath)).match(PEM) ?? []) : []
    const created = await makeAuthority('members')
    const both = Buffer.from(created.cert + (before[0] ?? ''))
    if (exists) await disk.writeFileAtomic(join(directory, 'ca-both.pem'), both)
    // Members may read this very directory, so it passes through the same transition.
    await disk.writeFileAtomic(certPath, both)
    await disk.writeFileAtomic(keyPath, Buffer.from(created.key), SECRET_MODE)
  }
  const [authority] = (await readPem(disk, certPath)).match(PEM) ?? []
  if (authority === undefined) throw new Error(`${certPath} has no certificate`)
  const issuer = { cert: authority, key: await readPem(disk, keyPath) }
  for (const id of ids) {
    const { key, cert } = await issueCertificate(issuer, id)
    await disk.writeFileAtomic(join(directory, `${id}.key`), Buffer.from(key), SECRET_MODE)
    await disk.writeFileAtomic(join(directory, `${id}.pem`), Buffer.from(cert))
  }
  const revokes = renewsAuthority && exists
  if (revokes) await disk.writeFileAtomic(certPath, Buffer.from(authority))
  const expiresMs = await expiryOf(disk, join(directory, `${ids[0]}.pem`))
  return { isNewAuthority, revokes, authorityIds: await authorityIds(disk, certPath), expiresMs }
}

/** Returns the first 8 digits of the SHA-256 fingerprint of each certificate in a PEM file. */
export async function authorityIds(disk: Disk, path: string): Promise<string[]> {
  const certificates = await readCertificates(disk, path)
  return certificates.map(each => each.fingerprint256.replaceAll(':', '').slice(0, 8))
}

/**
 * Returns when the certificates of a PEM file expire, ms since 1970: a chain with its earliest one,
 * a list of authorities with its latest one. Rejects if the file has none.
 */
export async function expiryOf(
  disk: Disk,
  path: string,
  kind: 'chain' | 'authorities' = 'chain'
): Promise<number> {
  const ends = (await readCertificates(disk, path)).map(({ validTo }) => Date.parse(validTo))
  return kind === 'chain' ? Math.min(...ends) : Math.max(...ends)
}

/** Reads the certificates of a PEM file. Rejects if it has none, or an invalid one. */
export async function readCertificates(disk: Disk, path: string): Promise<X509Certificate[]> {
  const certificates = (await readPem(disk, path)).match(PEM)
  if (certificates === null) throw new Error('it has no certificate')
  return certificates.map(pem => new X509Certificate(pem))
}
