/** The audit trail (docs/operating/audit.md). */
import { type Bean, type BeanOf, bean } from '../../json/bean.ts'
import { enumeration, integer, list, optional, text } from '../../json/schema.ts'

const eventFields = {
  /** ISO 8601, in UTC. */
  time: text(),
  /** The account that the request named; empty if it named none. */
  account: text(),
  /** The user for whom the account claims to act: that of a console, proxy or gateway. */
  onBehalfOf: optional(text()),
  /** Address of the client. */
  address: text(),
  /** Name of the request code. */
  action: text(),
  /** Such as `Topic:Orders` or `User:shop`; several are separated by spaces. */
  resource: text(),
  /** `unknown` if the leader failed meanwhile; `unauthenticated` if authentication failed. */
  outcome: enumeration(['done', 'failed', 'unknown', 'denied', 'unauthenticated'], 'unknown'),
  /** Why it failed or was denied. */
  reason: optional(text()),
  /** Request parameters, as `name=value` pairs, without secrets and message contents. */
  details: optional(text()),
  /** Number of denials that this event stands for, if more than one. */
  count: optional(integer()),
  /** The server that handled the request. */
  server: text(),
  /** The same in all copies of the event. */
  id: text()
}
/** A change, a read of secrets, or a denial. */
export interface AuditEvent extends BeanOf<typeof eventFields> {}

/** @internal */
export const AuditEvents: Bean<{ events: AuditEvent[] }> = bean('AuditEvents', {
  events: list(bean('AuditEvent', eventFields))
})
