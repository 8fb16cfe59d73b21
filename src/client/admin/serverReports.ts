/** Tells the brokers that a proxy, gateway or console runs, so that they notice its absence. */
import {
  type MemoryUsage,
  PeriodicTask,
  processMemoryUsage,
  reasonOf
} from '../../platform/index.ts'
import {
  DENIED_REPORT_MS,
  MemoryReport,
  RequestCode,
  ResponseCode,
  SERVER_REPORT_MS,
  type ServerKind
} from '../../protocol/index.ts'
import type { Requester } from '../cluster/requester.ts'
import { isRejection } from '../errors.ts'
import { NameServerAdmin } from './adminNameServer.ts'

/** Pause after a rejection that may be intended, ms. */
const REJECTED_PAUSE_MS = 600_000
/** Time for which a silent broker may delay the server's stop, ms. */
const LAST_REPORT_MS = 1_000
/** With 4.x accounts, a denial is a SYSTEM_ERROR. */
const DENIALS = [ResponseCode.NO_PERMISSION, ResponseCode.SYSTEM_ERROR]
const ACCOUNT_SETTINGS: Readonly<Record<ServerKind, string>> = {
  proxy: 'innerClientAuthenticationCredentials in rmq-proxy.json',
  mqtt: 'accessKey and secretKey in mqtt.conf',
  jms: 'accessKey and secretKey in amqp.conf',
  console: 'rocketmq.config.accessKey and rocketmq.config.secretKey'
}

/** A broker that gets reports. */
interface Recipient {
  /** Monotonic time before which it gets none, ms. */
  pausedUntilMs: number
  hasFailed: boolean
}

/**
 * Reports to every member, so that a new leader hears this server even while the name servers are
 * down. One member also gets the usage of memory, for its metrics and conditions.
 */
export class ServerReports {
  readonly #requester: () => Requester
  readonly #kind: ServerKind
  /** Unlike the client id, this name stays the same after a restart. */
  readonly #name: string
  readonly #task: PeriodicTask
  /** By address, leaders first. */
  #recipients = new Map<string, Recipient>()

  /** Sends the first report at once. `requester` returns the server's present client. */
  constructor(requester: () => Requester, kind: ServerKind, port: number) {
    const { platform, clientId } = requester()
    this.#requester = requester
    this.#kind = kind
    this.#name = `${kind}@${clientId.split('@')[0]}:${port}`
    this.#task = new PeriodicTask(platform.clock, () => this.#report()).after(0)
  }

  /** Announces the server's stop, and ends the reports. Never rejects. */
  async stop(): Promise<void> {
    if (!this.#task.isScheduled) return
    this.#task.cancel()
    const fields = { server: this.#name, stopping: true }
    const { caller } = this.#requester()
    await Promise.allSettled(
      this.#due().map(([address]) =>
        caller.request(address, RequestCode.REPORT_SERVER, fields, { timeoutMs: LAST_REPORT_MS })
      )
    )
  }

  async #report(): Promise<number> {
    // The known members get their report while a slow name server is being asked for new ones.
    const updated = this.#updateRecipients()
    if (this.#recipients.size === 0) await updated
    const due = this.#task.isScheduled ? this.#due() : []
    const [forMemory] = due.find(([, { hasFailed }]) => !hasFailed) ?? due[0] ?? []
    for (const [address, recipient] of due)
      void this.#send(address, recipient, address === forMemory)
    await updated
    return SERVER_REPORT_MS
  }

  #due(): [string, Recipient][] {
    const nowMs = this.#requester().platform.clock.monotonicMs()
    return [...this.#recipients].filter(([, { pausedUntilMs }]) => pausedUntilMs <= nowMs)
  }

  /** Keeps the known members if no name server lists any. */
  async #updateRecipients(): Promise<void> {
    const membership = await new NameServerAdmin(this.#requester()).membership().catch(() => null)
    const members = [...(membership?.brokers.values() ?? [])]
      .flatMap(({ addresses }) => [...addresses])
      .sort(([a], [b]) => a - b)
    if (members.length === 0) return
    this.#recipients = new Map(
      members.map(([, address]) => [
        address,
        this.#recipients.get(address) ?? { pausedUntilMs: 0, hasFailed: false }
      ])
    )
  }

  async #send(address: string, recipient: Recipient, withMemory: boolean): Promise<void> {
    const { caller, platform, logger } = this.#requester()
    // Brokers of 0.6.0 need a body.
    const body = MemoryReport.encode({
      server: this.#name,
      shares: withMemory ? this.#shares() : []
    })
    try {
      await caller.request(address, RequestCode.REPORT_SERVER, { server: this.#name }, { body })
      recipient.hasFailed = false
    } catch (error) {
      const reason = reasonOf(error)
      logger.debug('The server could not report to a broker', { address, reason })
      // A console may have the account of a team, which may not report.
      const isIntended = this.#kind === 'console' && /permission/i.test(reason)
      // It is the first request with the server's own account, which may be missing.
      if (withMemory && !isIntended && isRejection(error, ResponseCode.NO_PERMISSION))
        logger.warn('LMQ6030: The brokers deny this server: it needs a super user', {
          settings: ACCOUNT_SETTINGS[this.#kind],
          reason
        })
      const pauseMs = isIntended ? REJECTED_PAUSE_MS : this.#pauseAfter(error)
      recipient.hasFailed = true
      recipient.pausedUntilMs = platform.clock.monotonicMs() + pauseMs
    }
  }

  #pauseAfter(error: unknown): number {
    if (isRejection(error, ResponseCode.REQUEST_CODE_NOT_SUPPORTED)) return REJECTED_PAUSE_MS
    if (!DENIALS.some(code => isRejection(error, code))) return 0
    // A proxy without an account only relays the requests of its clients.
    return this.#requester().hasAccount ? DENIED_REPORT_MS : REJECTED_PAUSE_MS
  }

  #shares(): MemoryReport['shares'] {
    const process = processMemoryUsage()
    if (process === null || this.#kind === 'console') return []
    return Object.entries<MemoryUsage>({ ...this.#requester().platform.memory.shares, process })
      .filter(([, { limitBytes }]) => limitBytes > 0)
      .map(([share, { usedBytes, limitBytes }]) => ({
        share,
        usedBytes: Math.round(usedBytes),
        limitBytes: Math.round(limitBytes)
      }))
  }
}

/** Starts the reports of a proxy or gateway. One that is embedded in an application sends none. */
export function reportsOfProcess(
  requester: Requester,
  kind: ServerKind,
  port: number
): ServerReports | null {
  return processMemoryUsage() === null ? null : new ServerReports(() => requester, kind, port)
}
