/** Import this module on demand: the library takes about 0.15 s of CPU time to load. */
// The library needs this polyfill while it loads.
import 'reflect-metadata'
import { createPrivateKey, createPublicKey, generateKeyPair, subtle } from 'node:crypto'
import { isIP } from 'node:net'
import { promisify } from 'node:util'
import * as x509 from '@peculiar/x509'

const KEY_BITS = 2048
const SIGNATURE = { name: 'RSASSA-PKCS1-v1_5', hash: 'SHA-256' }
/** Days for which a certificate is valid by default. */
const DAYS = 3650
const DAY_MS = 86_400_000

/** A private key and its certificate, as PEM. */
export interface KeyAndCertificate {
  readonly key: string
  readonly cert: string
}

export interface CertificateOptions {
  /** Common name. Default `localhost`. */
  readonly name?: string
  /** Default 3650. */
  readonly days?: number
  /** Whether it may sign others. */
  readonly isAuthority?: boolean
  /** The signing authority's name and RSA key. Default: self-signed. */
  readonly issuer?: { readonly name: string; readonly key: string }
  /** Host names and IP addresses of a server, for clients that verify them. Default: none. */
  readonly hosts?: readonly string[]
}

/** Creates a key and a certificate (RFC 5280). */
export async function makeCertificate(
  options: CertificateOptions = {}
): Promise<KeyAndCertificate> {
  const { name = 'localhost', days = DAYS, isAuthority = false, issuer, hosts = [] } = options
  const nowMs = Date.now()
  const { privateKey, publicKey } = await promisify(generateKeyPair)('rsa', {
    modulusLength: KEY_BITS,
    publicKeyEncoding: { type: 'spki', format: 'der' },
    privateKeyEncoding: { type: 'pkcs1', format: 'pem' }
  })
  const signerKey = issuer?.key ?? privateKey
  const signer = createPrivateKey(signerKey).export({ type: 'pkcs8', format: 'der' })
  // Strict verifiers, such as Python's since 3.13, require the key ids and an authority's usage.
  const extensions: x509.Extension[] = [
    new x509.BasicConstraintsExtension(isAuthority, undefined, true),
    await x509.SubjectKeyIdentifierExtension.create(publicKey)
  ]
  if (isAuthority)
    extensions.push(new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true))
  if (hosts.length > 0)
    extensions.push(
      new x509.SubjectAlternativeNameExtension(
        hosts.map(value => ({ type: isIP(value) === 0 ? 'dns' : 'ip', value }))
      ),
      new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth]),
      await x509.AuthorityKeyIdentifierExtension.create(
        createPublicKey(signerKey).export({ type: 'spki', format: 'der' })
      )
    )
  const certificate = await x509.X509CertificateGenerator.create({
    subject: commonName(name),
    issuer: commonName(issuer?.name ?? name),
    // A client's clock may be slow.
    notBefore: new Date(nowMs - DAY_MS),
    notAfter: new Date(nowMs + days * DAY_MS),
    extensions,
    publicKey,
    signingKey: await subtle.importKey('pkcs8', signer, SIGNATURE, false, ['sign'])
  })
  return { key: privateKey, cert: `${certificate.toString('pem')}\n` }
}

/** Encodes the name as UTF8String, as existing authorities have it: some peers compare bytes. */
function commonName(name: string): x509.Name {
  return new x509.Name([{ CN: [{ utf8String: name }] }])
}
