import {
  MessageProperty,
  MessageSysFlag,
  parseOffsetMessageId,
  type RemotingCommand,
  RequestCode,
  ResponseCode
} from '../../protocol/index.ts'
import type { Connection } from '../../remoting/index.ts'
import { MessageAdmin } from '../admin/adminMessages.ts'
import type { ClientInstance } from '../cluster/instance.ts'
import type { Promised } from '../consume/listener.ts'
import { asError, badArgument, ClientError, refused } from '../errors.ts'
import { checkMessage, isDelayed, type Message } from '../message/outgoing.ts'
import { type ReceivedMessage, readMessages } from '../message/received.ts'
import { pause } from '../sleeper.ts'
import { Producer } from './producer.ts'
import type { ProducerOptions } from './producerOptions.ts'
import type { SendOptions } from './producerParts.ts'
import type { SendResult } from './sendRequest.ts'

/**
 * Time for which the end of a transaction is repeated without a leader, ms. Later the broker asks.
 */
const END_WITHIN_MS = 5_000
const END_PAUSE_MS = 100
/** Time for the answer to an end, ms. */
const END_TIMEOUT_MS = 3_000
/** Remark of `EndTransactionProcessor` about a half message that it does not find any more. */
const NOT_FOUND = /^Find prepared transaction message failed/
/** Pause between attempts to start, ms. */
const ATTEND_PAUSE_MS = 1_000
/** Most concurrent questions from brokers; further ones are repeated by the broker. */
const CHECKS_MAX = 1_000

/** Decision about a half message. `unknown` makes the broker ask later. */
export type TransactionVerdict = 'commit' | 'rollback' | 'unknown'

/** The application's part of a transaction. Exceptions count as `unknown`. */
export interface TransactionListener {
  /** Called when the half message is stored. Runs the local transaction and returns its result. */
  executeLocal(
    message: Message,
    stored: SendResult
  ): TransactionVerdict | Promised<TransactionVerdict>
  /**
   * Called when a broker asks about an unfinished transaction, perhaps one of another process of
   * the group.
   */
  checkLocal(message: ReceivedMessage): TransactionVerdict | Promised<TransactionVerdict>
}

/** Options of a transaction producer. Invalid values are rejected with BAD_ARGUMENT. */
export interface TransactionProducerOptions extends ProducerOptions {
  /** The application's part of each transaction. */
  listener: TransactionListener
  /**
   * Whether `sendInTransaction` waits until the broker has ended the transaction, and learns if it
   * was `discarded` before. Default false, as for RocketMQ's clients.
   */
  awaitsEnd?: boolean
}

/** Result of a transactional send. */
export interface TransactionResult extends SendResult {
  /** The listener's decision. The broker is told without waiting for an answer. */
  readonly verdict: TransactionVerdict
  /**
   * Whether the message was gone when its `commit` came: a check had answered `rollback`, or the
   * broker had given up asking. Always false without `awaitsEnd`.
   */
  readonly discarded: boolean
}

type CheckFields = NonNullable<RemotingCommand['extFields']>

interface End {
  readonly topic: string
  readonly tags: string | null
  readonly keys: string | null
  readonly region: string | null
  readonly halfQueueOffset: string
  readonly commitLogOffset: string
  readonly messageId: string
  readonly transactionId: string | null
  readonly fromCheck: boolean
}

/** The producers that brokers reach over an instance's connections, by group. */
const producersOf = new WeakMap<ClientInstance, Map<string, TransactionProducer>>()

/**
 * Sends messages that are delivered after the listener returned `commit`. The broker stores a half
 * message at once, shows it to nobody, and asks any producer of the group if it hears of no end.
 */
export class TransactionProducer extends Producer {
  readonly #listener: TransactionListener
  readonly #awaitsEnd: boolean
  #checking = 0

  /** With a `host`, this producer uses that one's connections, and is closed with it. */
  constructor(options: TransactionProducerOptions, host?: Producer) {
    super(options, host)
    this.#listener = options.listener
    this.#awaitsEnd = options.awaitsEnd ?? false
    const producers = producersOf.get(this.instance) ?? new Map<string, TransactionProducer>()
    producersOf.set(this.instance, producers.set(this.group, this))
    this.instance.caller.remoting.onRequest(
      RequestCode.CHECK_TRANSACTION_STATE,
      ({ extFields, body }, connection) => {
        const fields = extFields ?? {}
        // The body is a view of the socket's buffer, so copy it.
        const [message] = readMessages(body && Buffer.from(body), fields['bname'] ?? '')
        const producer = producers.get(message?.properties.get(MessageProperty.PGROUP) ?? '')
        if (producer !== undefined) producer.#asked(message!, fields, connection)
        return null
      }
    )
  }

  /**
   * Starts, however long that takes, and shows the producer to the topic's brokers: they may have
   * questions about transactions of a process that crashed. Resolves early after `close`.
   */
  async attend(topic: string): Promise<void> {
    while (!this.closed) {
      try {
        await this.start()
        // Not awaited: it waits for a topic that does not exist yet.
        this.queues(topic).catch(() => {})
        return
      } catch (error) {
        if (this.closed) return
        if (!(error instanceof ClientError) || !error.retryable) throw error
        await pause(this.instance.platform.clock, ATTEND_PAUSE_MS)
      }
    }
  }

  /**
   * Sends a half message, then runs the listener. Rejects, without calling the listener, if the
   * message could not be stored.
   */
  async sendInTransaction(message: Message, options: SendOptions = {}): Promise<TransactionResult> {
    checkMessage(message)
    if (isDelayed(message)) throw badArgument('a message in a transaction can not be delayed')
    const stored = await this.sendMarked(message, options, {
      sysFlag: MessageSysFlag.transactionPrepared,
      properties: {
        [MessageProperty.TRAN_MSG]: 'true',
        [MessageProperty.PGROUP]: this.group
      }
    })
    // Stored less safely than configured: roll back without calling the listener, as RocketMQ does.
    const verdict =
      stored.status === 'SEND_OK'
        ? await this.#ask(() => this.#listener.executeLocal(message, stored))
        : 'rollback'
    const place = parseOffsetMessageId(stored.offsetMessageId)
    let discarded = false
    if (place !== null && verdict !== 'unknown')
      discarded = await this.#end(verdict, this.instance.routes.groupOf(stored.queue), null, {
        topic: this.instance.namespace.full(message.topic),
        tags: message.tag ?? null,
        keys: keysText(message.keys),
        region: null,
        halfQueueOffset: String(stored.queueOffset),
        commitLogOffset: String(place.physicalOffset),
        messageId: stored.messageId,
        transactionId: stored.messageId,
        fromCheck: false
      })
    return { ...stored, verdict, discarded }
  }

  async #ask(
    listener: () => TransactionVerdict | Promised<TransactionVerdict>
  ): Promise<TransactionVerdict> {
    try {
      return verdictOf(await listener())
    } catch (error) {
      this.instance.report(
        'The listener of transactions failed: the broker will ask again',
        error,
        {
          group: this.group
        }
      )
      return 'unknown'
    }
  }

  /**
   * CHECK_TRANSACTION_STATE (39): answers with END_TRANSACTION, over the same connection or its
   * successor.
   */
  #asked(message: ReceivedMessage, fields: CheckFields, connection: Connection): void {
    if (this.#checking >= CHECKS_MAX) return
    this.#checking++
    this.#answer(message, fields, connection)
      .catch((error: unknown) =>
        this.instance.logger.warn('A question about a transaction could not be answered', {
          group: this.group,
          error: asError(error).message
        })
      )
      .finally(() => {
        this.#checking--
      })
  }

  async #answer(
    message: ReceivedMessage,
    fields: CheckFields,
    connection: Connection
  ): Promise<void> {
    const [plain] = this.instance.namespace.plainMessages([message])
    const verdict = await this.#ask(() => this.#listener.checkLocal(plain ?? message))
    if (verdict === 'unknown') return
    await this.#end(verdict, fields['bname'] ?? null, connection.remoteAddress, {
      topic: message.topic,
      tags: message.tag,
      keys: keysText(message.keys),
      region: message.properties.get(MessageProperty.MSG_REGION) ?? null,
      halfQueueOffset: fields['tranStateTableOffset'] ?? '',
      commitLogOffset: fields['commitLogOffset'] ?? '',
      messageId: message.messageId,
      transactionId: fields['transactionId'] ?? null,
      fromCheck: true
    })
  }

  /**
   * Sends the end to the leader, or to the broker that asked. Gives up silently, because the broker
   * asks again. Resolves to whether the message of a commit had been discarded, as far as known.
   */
  async #end(
    verdict: 'commit' | 'rollback',
    brokerName: string | null,
    asker: string | null,
    end: End
  ): Promise<boolean> {
    const { caller, platform, logger } = this.instance
    const decision =
      verdict === 'commit' ? MessageSysFlag.transactionCommit : MessageSysFlag.transactionRollback
    const command = caller.command(
      RequestCode.END_TRANSACTION,
      {
        topic: end.topic,
        producerGroup: this.group,
        tranStateTableOffset: end.halfQueueOffset,
        commitLogOffset: end.commitLogOffset,
        commitOrRollback: decision,
        fromTransactionCheck: end.fromCheck,
        msgId: end.messageId,
        transactionId: end.transactionId,
        bname: brokerName
      },
      null
    )
    const untilMs = platform.clock.monotonicMs() + END_WITHIN_MS
    for (;;) {
      try {
        const address = asker ?? (await this.instance.leader(end.topic, brokerName ?? ''))
        const isAwaited = this.#awaitsEnd && !end.fromCheck
        const discarded = isAwaited && (await this.#confirmed(address, command, verdict, end))
        if (!isAwaited) await caller.sendOneway(address, command)
        this.#trace(verdict, end, address)
        return discarded
      } catch (error) {
        if (this.instance.closed || platform.clock.monotonicMs() >= untilMs) {
          logger.warn('The end of a transaction could not be sent: the broker will ask', {
            group: this.group,
            error: asError(error).message
          })
          return false
        }
        // The broker that asked is gone; the current leader of its group also accepts the end.
        if (brokerName !== null) asker = null
        await pause(platform.clock, END_PAUSE_MS)
        await this.instance.routes.refresh(end.topic).catch(() => null)
      }
    }
  }

  /**
   * Sends the end and waits for its answer. Resolves to whether a commit came too late. A broker
   * that does not answer may have done it, and asks if not.
   */
  async #confirmed(
    address: string,
    command: RemotingCommand,
    verdict: 'commit' | 'rollback',
    end: End
  ): Promise<boolean> {
    const answer = await this.instance.caller
      .send(address, command, END_TIMEOUT_MS)
      .catch((error: unknown) => {
        if (error instanceof ClientError && error.code === 'TIMEOUT') return null
        throw error
      })
    if (answer === null || answer.code === ResponseCode.SUCCESS) return false
    if (!NOT_FOUND.test(answer.remark ?? '')) throw refused(address, answer.code, answer.remark)
    if (verdict === 'rollback') return false
    // A check, or an attempt whose answer was lost, may have committed it.
    const delivered = new MessageAdmin(this.instance).byUniqueKey(end.topic, end.messageId)
    return delivered.then(
      found => found.length === 0,
      () => false
    )
  }

  #trace(verdict: 'commit' | 'rollback', end: End, storeHost: string): void {
    this.tracer?.ended({
      topic: this.instance.namespace.plain(end.topic),
      messageId: end.messageId,
      tags: end.tags,
      keys: end.keys,
      region: end.region,
      storeHost,
      transactionId: end.transactionId ?? end.messageId,
      verdict: verdict === 'commit' ? 'COMMIT_MESSAGE' : 'ROLLBACK_MESSAGE',
      fromCheck: end.fromCheck
    })
  }
}

function verdictOf(said: string): TransactionVerdict {
  if (said === 'commit' || said === 'rollback' || said === 'unknown') return said
  throw new TypeError(`the listener returned "${said}", not 'commit', 'rollback' or 'unknown'`)
}

/** Formats keys as in the property. */
function keysText(keys: string | readonly string[] | undefined): string | null {
  if (keys === undefined || keys.length === 0) return null
  return typeof keys === 'string' ? keys : keys.join(' ')
}
