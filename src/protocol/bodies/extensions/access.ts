import { bean } from '../../json/bean.ts'
import { boolean, integer, list, mapOf, type Of, optional, text } from '../../json/schema.ts'

export const AccessQuery = bean('AccessQuestion', {
  accessKey: text(),
  /** The client's IP address. */
  address: text(),
  /** Code of a request that needs the same permissions. */
  code: integer(),
  fields: mapOf(text()),
  /** Whether the client has already authenticated, so that no signature is needed. */
  isProven: optional(boolean()),
  /** Whether an open connection is checked again, so that a failure is no guess. */
  isRecheck: optional(boolean()),
  /** The port of a client that signs each call anew. It identifies an authenticated connection. */
  port: optional(integer()),
  /** Hexadecimal HmacSHA1 of `signedText` by the client's secret key. */
  signature: text(),
  /** Suffices instead of `signature`. */
  otherSignature: optional(text()),
  signedText: text()
})
export type AccessQuery = Of<typeof AccessQuery>

/** Users that have changed since a broker was queried about them. */
export const AccessUpdates = bean('AccessNews', {
  /** Number of changes in this epoch. */
  count: integer(),
  /** Identifies a broker's list of changes. If it differs, any user may have changed. */
  epoch: text(),
  /** Changed users, skipping as many as the request's field `since` specifies. */
  users: list(text())
})
export type AccessUpdates = Of<typeof AccessUpdates>

/**
 * Fields with which a proxy requires brokers to check a client's request, even if they check no
 * others. Their values are empty, so that the client's signature stays valid.
 */
export const Enforcement = {
  AUTHENTICATION: '__authenticate',
  AUTHORIZATION: '__authorize'
} as const

/** Ranks what a broker checks. */
export const Strictness = { OPEN: 0, AUTHORIZES: 1, AUTHENTICATES: 2, FULL: 3 } as const
