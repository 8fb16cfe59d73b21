import { createHash, createHmac, timingSafeEqual } from 'node:crypto'
import { compareText } from './compareText.ts'
import type { RemotingCommand } from './frames/command.ts'

/** Header fields that identify the caller (`SessionCredentials`). */
export const AccessField = {
  ACCESS_KEY: 'AccessKey',
  SIGNATURE: 'Signature',
  SECURITY_TOKEN: 'SecurityToken'
} as const

/**
 * Marks a QUERY_MESSAGE (12) by unique key. Clients sign it. Servers up to 4.9.8 ignore it, and so
 * some clients do too.
 */
const UNIQUE_KEY_QUERY = '_UNIQUE_KEY_QUERY'

/** Largest body that is parsed before its request's signature has been verified, bytes. */
export const UNSIGNED_BODY_BYTES_MAX = 65_536

type Fields = Record<string, string>

/** Credentials of a client. */
export interface Credentials {
  readonly accessKey: string
  readonly secretKey: string
  /** Token of a temporary account; signed like any other field. */
  readonly securityToken?: string | undefined
}

/** Adds access key and signature to a complete request. Signing again replaces them. */
export function signRequest(request: RemotingCommand, credentials: Credentials): void {
  const { accessKey, secretKey, securityToken } = credentials
  const fields: Fields = { ...request.extFields, [AccessField.ACCESS_KEY]: accessKey }
  if (securityToken !== undefined) fields[AccessField.SECURITY_TOKEN] = securityToken
  fields[AccessField.SIGNATURE] = digest(secretKey, fields, request.body, null).toString('base64')
  request.extFields = fields
}

/** Signs the request if there are credentials, and returns it. */
export function signed(request: RemotingCommand, credentials: Credentials | null): RemotingCommand {
  if (credentials !== null) signRequest(request, credentials)
  return request
}

/** Returns a copy of the fields without those that identify the caller. */
export function withoutCredentials(fields: Readonly<Fields>): Fields {
  const copy = { ...fields }
  for (const name of Object.values(AccessField)) delete copy[name]
  return copy
}

/**
 * Whether the request was signed with this secret key. Takes the same time for every wrong
 * signature.
 */
export function isSignedWith(secretKey: string, request: RemotingCommand): boolean {
  const fields = request.extFields ?? {}
  const actual = Buffer.from(fields[AccessField.SIGNATURE] ?? '', 'base64')
  const fits = (leftOut: string | null): boolean =>
    isSame(actual, digest(secretKey, fields, request.body, leftOut))
  return fits(null) || (UNIQUE_KEY_QUERY in fields && fits(UNIQUE_KEY_QUERY))
}

/**
 * Whether a string's hexadecimal signature, as gRPC clients send it, was created with this secret
 * key.
 */
export function isTextSignedWith(secretKey: string, text: string, signature: string): boolean {
  const expected = createHmac('sha1', secretKey).update(text, 'utf8').digest()
  return isSame(Buffer.from(signature, 'hex'), expected)
}

function isSame(actual: Buffer, expected: Buffer): boolean {
  return actual.length === expected.length && timingSafeEqual(actual, expected)
}

/** Compares two secret keys in constant time. */
export function isSameSecret(a: string, b: string): boolean {
  const hash = (text: string): Buffer => createHash('sha256').update(text).digest()
  return timingSafeEqual(hash(a), hash(b))
}

/** Computes HmacSHA1 over the values, in the order of their names, and the body. */
function digest(
  secretKey: string,
  fields: Fields,
  body: Buffer | null,
  leftOut: string | null
): Buffer {
  const hmac = createHmac('sha1', secretKey).update(signedValues(fields, leftOut), 'utf8')
  return (body === null ? hmac : hmac.update(body)).digest()
}

/** Returns the text that a request's signature covers before its body. */
export function signedValues(fields: Readonly<Fields>, leftOut: string | null): string {
  let values = ''
  for (const name of Object.keys(fields).sort(compareText))
    if (name !== AccessField.SIGNATURE && name !== leftOut) values += fields[name]
  return values
}
