/** Import this module on demand: the library takes about 0.15 s of CPU time to load. */
// The library needs this polyfill while it loads.
import 'reflect-metadata'
import { createPrivateKey, generateKeyPair, subtle } from 'node:crypto'
import { promisify } from 'node:util'
import { BasicConstraintsExtension, Name, X509CertificateGenerator } from '@peculiar/x509'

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
}

/** Creates a key and a certificate (RFC 5280). */
export async function makeCertificate(
  options: CertificateOptions = {}
): Promise<KeyAndCertificate> {
  const { name = 'localhost', days = DAYS, isAuthority = false, issuer } = options
  const nowMs = Date.now()
  const { privateKey, publicKey } = await promisify(generateKeyPair)('rsa', {
    modulusLength: KEY_BITS,
    publicKeyEncoding: { type: 'spki', format: 'der' },
    privateKeyEncoding: { type: 'pkcs1', format: 'pem' }
  })
  const signer = createPrivateKey(issuer?.key ?? privateKey).export({
    type: 'pkcs8',
    format: 'der'
  })
  const certificate = await X509CertificateGenerator.create({
    subject: commonName(name),
    issuer: commonName(issuer?.name ?? name),
    // A client's clock may be slow.
    notBefore: new Date(nowMs - DAY_MS),
    notAfter: new Date(nowMs + days * DAY_MS),
    extensions: [new BasicConstraintsExtension(isAuthority, undefined, true)],
    publicKey,
    signingKey: await subtle.importKey('pkcs8', signer, SIGNATURE, false, ['sign'])
  })
  return { key: privateKey, cert: `${certificate.toString('pem')}\n` }
}

/** Encodes the name as UTF8String, as existing authorities have it: some peers compare bytes. */
function commonName(name: string): Name {
  return new Name([{ CN: [{ utf8String: name }] }])
}
