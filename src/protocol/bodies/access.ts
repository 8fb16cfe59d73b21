import { bean } from '../json/bean.ts'
import { boolean, integer, list, mapOf, type Of, optional, text } from '../json/schema.ts'

/**
 * LedgerMQ's own: a proxy asks whether one of its clients may send a request. Answered with
 * SUCCESS; the field `refusal` gives the reason if the client may not, and the body is
 * `AccessNews`. A request without a body asks for the news only. Like the codes about Raft groups
 * it is sent with JSON headers only.
 */
export const CHECK_ACCESS = 710_005

/**
 * Asks another member of the group which user is connected to it with the id in the field
 * `clientId`. The answer has the field `user` if there is one.
 */
export const CLIENT_OWNER = 710_030

/** Body of CHECK_ACCESS. */
export const AccessQuestion = bean('AccessQuestion', {
  accessKey: text(),
  /** The client's IP address. */
  address: text(),
  /** Code of a request that needs the same permissions. */
  code: integer(),
  fields: mapOf(text()),
  /** Whether the client has proved earlier who it is, so that no signature is needed. */
  isProven: optional(boolean()),
  /** Hexadecimal HmacSHA1 of `signedText` by the client's secret key. */
  signature: text(),
  signedText: text()
})
export type AccessQuestion = Of<typeof AccessQuestion>

/** Users that have changed since a broker was asked about them. Brokers of 0.1.0 send none. */
export const AccessNews = bean('AccessNews', {
  /** Number of changes in this epoch. */
  count: integer(),
  /** Names a broker's list of changes. With another one, any user may have changed. */
  epoch: text(),
  /** Changed users, without as many first ones as the request's field `since` says. */
  users: list(text())
})
export type AccessNews = Of<typeof AccessNews>

/**
 * Fields by which a proxy demands that brokers check a client's request, although they check no
 * others. Their values are empty, so that the client's signature still fits.
 */
export const Demand = { AUTHENTICATION: '__authenticate', AUTHORIZATION: '__authorize' } as const
