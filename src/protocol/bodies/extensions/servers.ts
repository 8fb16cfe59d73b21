import { bean } from '../../json/bean.ts'
import { integer, list, type Of, text } from '../../json/schema.ts'

/** Interval at which proxies, gateways and consoles send REPORT_SERVER, ms. */
export const SERVER_REPORT_MS = 10_000
/** The same interval while a broker denies the server's account, ms. */
export const DENIED_REPORT_MS = 60_000

/** The kinds of servers that report to brokers. `jms` is the AMQP gateway. */
export const SERVER_KINDS = ['proxy', 'mqtt', 'jms', 'console'] as const
export type ServerKind = (typeof SERVER_KINDS)[number]

/**
 * `stopping`: it has announced its stop moments ago, and may be restarting. `stopped`: it has not
 * returned since. `missing`: it has become silent without an announcement.
 */
export const SERVER_STATES = ['up', 'stopping', 'stopped', 'missing', 'denied'] as const
export type ServerState = (typeof SERVER_STATES)[number]

/** Returns whether a server in this state needs an operator's attention. */
export function isUnavailable(state: string): boolean {
  return state !== 'up' && state !== 'stopping'
}

/** The memory of a gateway or proxy. */
export const MemoryReport = bean('MemoryReport', {
  /** Its kind and address, such as `mqtt@10.0.0.7:1883`. */
  server: text(),
  /** `process` is the whole process. */
  shares: list(bean('ShareUsage', { share: text(), usedBytes: integer(), limitBytes: integer() }))
})
export type MemoryReport = Of<typeof MemoryReport>

const ExpectedServer = bean('ExpectedServer', {
  /** As in `MemoryReport`; that of a name server begins with `namesrv@`. */
  name: text(),
  /** The account with which it signs; empty if it has none. */
  account: text(),
  /** One of `SERVER_STATES`. */
  state: text(),
  /** Time of the last change of the state, ms since 1970; 0 if it is unknown. */
  sinceMs: integer()
})
export type ExpectedServer = Of<typeof ExpectedServer>

/** The name servers, proxies, gateways and consoles that a broker group expects. */
export const ExpectedServers = bean('ExpectedServers', { servers: list(ExpectedServer) })
