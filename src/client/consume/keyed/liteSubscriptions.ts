import { Mutex, type Timer } from '../../../platform/index.ts'
import { type LiteSubscription, RequestCode, ResponseCode } from '../../../protocol/index.ts'
import { awaitBrokers } from '../../cluster/failoverRetries.ts'
import { badArgument, ClientError } from '../../errors.ts'
import { checkLiteTopic, integer } from '../../options.ts'
import { changeLiteSubscription } from '../../read/lite.ts'
import type { ConsumeFrom } from '../../read/startOffset.ts'
import type { ConsumerGroup } from '../group.ts'
import type { KeyService } from './keyService.ts'

/** Start position in a lite topic: as for `consumeFrom`, or a number of messages before its end. */
export type LiteFrom = ConsumeFrom | { readonly lastMessages: number }

/** Interval at which the full subscription is resent, ms. Brokers expire it after 3 minutes. */
const RESYNC_MS = 30_000
/** Time in which `close` waits for a leader, ms. */
const CLOSE_WITHIN_MS = 3_000
/** Values of an `OffsetOption` of the type POLICY. */
const POLICIES = { first: 1, last: 2 } as const

/** The lite topics of one consumer, kept in sync on all broker groups of their parent topic. */
export class LiteSubscriptions {
  readonly names = new Set<string>()
  readonly #group: ConsumerGroup
  readonly #service: KeyService
  readonly #parent: string
  /** A periodic resend must not overtake a change. */
  readonly #mutex = new Mutex()
  #timer: Timer | null = null
  #isClosed: boolean = false

  constructor(group: ConsumerGroup, service: KeyService, parent: string) {
    const { instance, options } = group
    this.#group = group
    this.#service = service
    this.#parent = parent
    service.onUnsubscribed = () => {
      if (this.names.size > 0) this.resync()
    }
    instance.caller.onRequest(RequestCode.NOTIFY_UNSUBSCRIBE_LITE, ({ header }) => {
      const { liteTopic = '' } = header
      if (!this.names.delete(liteTopic)) return null
      service.leave(liteTopic)
      instance.events.emit('liteTopicLost', {
        group: instance.namespace.plain(options.group),
        liteTopic
      })
      return null
    })
  }

  /** Rejects if the parent topic or the group is not configured for lite topics. */
  async start(names: readonly string[]): Promise<void> {
    await awaitBrokers(this.#group.instance, this.#parent, this.#group.options.retryWithinMs)
    // A wildcard group rejects any addition, even an empty one.
    if (names.length > 0) await this.add(names)
    else await this.#exclusively(() => this.#send('COMPLETE_ADD', []))
    if (this.#isClosed) return
    this.#timer ??= this.#group.instance.platform.clock.every(RESYNC_MS, () => this.resync())
  }

  add(names: readonly string[], from?: LiteFrom): Promise<void> {
    for (const name of names) checkLiteTopic(name)
    const offsetOption = from === undefined ? undefined : optionOf(from)
    return this.#exclusively(async () => {
      await this.#send('PARTIAL_ADD', names, offsetOption)
      for (const name of names) this.names.add(name)
    })
  }

  remove(name: string): Promise<void> {
    checkLiteTopic(name)
    return this.#exclusively(async () => {
      this.names.delete(name)
      await this.#send('PARTIAL_REMOVE', [name]).finally(() => this.#service.leave(name))
    })
  }

  /** Resends the full subscription, for broker groups that are new or have ended it. */
  resync(): void {
    if (this.#mutex.pending > 1) return
    const { instance, options } = this.#group
    this.#exclusively(() => this.#send('COMPLETE_ADD', [...this.names])).then(
      () => instance.outages.ended(this),
      (error: unknown) => {
        if (this.#isClosed) return
        const text = 'LMQ5021: Lite subscriptions could not be renewed, retrying'
        instance.outages.failed(this, text, error, { group: options.group })
      }
    )
  }

  /** Ends all subscriptions. If that fails, the brokers expire them. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#timer?.cancel()
    await this.#send('COMPLETE_REMOVE', [], undefined, CLOSE_WITHIN_MS).catch(() => {})
  }

  #exclusively(change: () => Promise<void>): Promise<void> {
    return this.#mutex.run(async () => {
      if (this.#isClosed) throw new ClientError('CLOSED', 'the consumer was closed')
      await change()
    })
  }

  async #send(
    action: LiteSubscription['action'],
    names: readonly string[],
    offsetOption?: LiteSubscription['offsetOption'],
    withinMs = this.#group.options.retryWithinMs
  ): Promise<void> {
    const { instance, options } = this.#group
    const { group } = options
    const topic = this.#parent
    const { clientId } = instance
    const change = { action, clientId, group, topic, liteTopicSet: [...names], offsetOption }
    const exists = await changeLiteSubscription(
      instance,
      { ...change, version: 0 },
      withinMs
    ).catch((error: unknown) => Promise.reject(withAdvice(error, group, topic)))
    if (exists) return
    throw new ClientError(
      'NO_ROUTE',
      `the topic ${topic} does not exist: create it with the attribute +message.type=LITE`
    )
  }
}

/** Adds the remedy to the rejection of a group that is missing, or not bound to the topic. */
function withAdvice(error: unknown, group: string, topic: string): unknown {
  if (!(error instanceof ClientError)) return error
  const { responseCode, message } = error
  const isMissing =
    responseCode === ResponseCode.ILLEGAL_OPERATION && message.includes('not allowed to consume')
  if (!isMissing && responseCode !== ResponseCode.INVALID_PARAMETER) return error
  const advice = `mqadmin updateSubGroup -g ${group} --attributes +lite.bind.topic=${topic}`
  return new ClientError('REFUSED', `${message} (lite topics need ${advice})`, {
    responseCode,
    cause: error
  })
}

function optionOf(from: LiteFrom): LiteSubscription['offsetOption'] {
  if (from === 'first' || from === 'last') return { type: 'POLICY', value: POLICIES[from] }
  if (typeof from !== 'object' || from === null)
    throw badArgument("from must be 'first', 'last', { timestampMs } or { lastMessages }")
  return 'lastMessages' in from
    ? { type: 'TAIL_N', value: integer('lastMessages', from.lastMessages, 0, 0) }
    : { type: 'TIMESTAMP', value: integer('timestampMs', from.timestampMs ?? -1, 0, 0) }
}
