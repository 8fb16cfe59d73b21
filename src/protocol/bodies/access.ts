import { bean } from '../json/bean.ts'
import { integer, mapOf, type Of, text } from '../json/schema.ts'

/**
 * LedgerMQ's own: a proxy asks whether one of its clients may send a request. Answered with
 * SUCCESS; the field `refusal` gives the reason if the client may not. Like the codes about Raft
 * groups it is sent with JSON headers only.
 */
export const CHECK_ACCESS = 710_005

/**
 * Asks another member of the group which user is connected to it with the id in the field `clientId`.
 * The answer has the field `user` if there is one.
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
  /** Hexadecimal HmacSHA1 of `signedText` by the client's secret key. */
  signature: text(),
  signedText: text()
})
export type AccessQuestion = Of<typeof AccessQuestion>
