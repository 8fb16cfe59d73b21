import { type GatewayMessage, type GatewayStored, ResponseCode } from '../../../protocol/index.ts'
import type { MessageInput, TopicSettings } from '../../../store/index.ts'
import { type AccountUsage, type Quotas, REJECTION_DELAY_MS } from '../../core/quotas/index.ts'
import { storedBytes } from '../../core/stats/index.ts'
import type { SendRejection } from '../../produce/validation/index.ts'

interface Sent {
  messages: number
  bytes: number
  delayMs: number
}

/** Applies the quotas of the accounts whose messages are in one request of a gateway. */
export class Senders {
  readonly #quotas: Quotas
  readonly #isTransaction: boolean
  readonly #sent = new Map<AccountUsage, Sent>()

  /** A transaction is counted at its end; otherwise a large one would always exceed the rate. */
  constructor(quotas: Quotas, isTransaction: boolean) {
    this.#quotas = quotas
    this.#isTransaction = isTransaction
  }

  usageOf({ account = '' }: GatewayMessage): AccountUsage | null {
    return this.#quotas.of(account)
  }

  /** Counts the outcome of a message's checks. Returns it, or the rejection by a quota. */
  count(
    usage: AccountUsage,
    topic: TopicSettings,
    input: MessageInput | SendRejection
  ): MessageInput | SendRejection {
    const sent = this.#sent.get(usage) ?? { messages: 0, bytes: 0, delayMs: 0 }
    this.#sent.set(usage, sent)
    if ('remark' in input) {
      if (input.code === ResponseCode.FLOW_CONTROL)
        sent.delayMs = Math.max(sent.delayMs, REJECTION_DELAY_MS)
      return input
    }
    const bytes = storedBytes(input)
    // The earlier messages of this request are not in the log yet.
    const rejection = this.#quotas.sendRejection(usage, topic, sent.bytes + bytes)
    if (rejection !== null) return this.count(usage, topic, rejection)
    sent.messages += 1
    sent.bytes += bytes
    if (!this.#isTransaction) sent.delayMs = usage.sent(1, bytes)
    return input
  }

  /** Ends the request. Returns the accounts that the gateway should slow down. */
  finish(): GatewayStored['slowed'] {
    const slowed: GatewayStored['slowed'] = []
    for (const [usage, { messages, bytes, delayMs }] of this.#sent) {
      const ms = Math.max(delayMs, this.#isTransaction ? usage.sent(messages, bytes) : 0)
      if (ms > 0) slowed.push({ account: usage.name, ms: Math.ceil(ms) })
    }
    return slowed
  }
}
