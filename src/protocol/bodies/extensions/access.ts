import { bean } from '../../json/bean.ts'
import { boolean, integer, list, mapOf, type Of, optional, text } from '../../json/schema.ts'

/**
 * LedgerMQ extension: a proxy asks whether one of its clients may send a request. The response is
 * SUCCESS; its field `refusal` contains the reason if the client may not, and its body is
 * `AccessUpdates`. A request without a body fetches only the updates. Like the codes for Raft
 * groups, it is sent with JSON headers only.
 */
export const CHECK_ACCESS = 710_005

/**
 * Asks another member of the group which user is connected to it with the id in the field
 * `clientId`. The response contains the field `user` if there is one.
 */
export const CLIENT_OWNER = 710_030

/** Body of CHECK_ACCESS. */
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
  /** Suffices instead of `signature`. Brokers of 0.1.0 ignore it. */
  otherSignature: optional(text()),
  signedText: text()
})
export type AccessQuery = Of<typeof AccessQuery>

/** Users that have changed since a broker was queried about them. Brokers of 0.1.0 send none. */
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
