import { type Clock, pause } from '../../platform/index.ts'
import {
  decodeStoredMessages,
  MessageProperty,
  MessageSysFlag,
  propertiesText,
  RequestCode,
  ResponseCode,
  type StoredMessage,
  SystemTopic
} from '../../protocol/index.ts'
import { BrokerRejection, type RemoteBroker } from '../live/remoteBroker.ts'

/** Responses of a broker that has stored the message. */
const STORED: readonly number[] = [
  ResponseCode.SUCCESS,
  ResponseCode.FLUSH_DISK_TIMEOUT,
  ResponseCode.FLUSH_SLAVE_TIMEOUT,
  ResponseCode.SLAVE_NOT_AVAILABLE
]
/** Remark of the SYSTEM_ERROR with which RocketMQ 4 reports a slow store. */
const BUSY = /broker busy/
/** Attempts while RocketMQ is busy, and the pause between them in ms. */
const BUSY_ATTEMPTS = 100
const BUSY_MS = 100
/** Keeps RocketMQ from turning a retry into a dead letter. */
const RETRIES_MAX = 0x7fff_ffff
/** Flags that describe the body. RocketMQ derives the others. */
const BODY_FLAGS =
  MessageSysFlag.compressed | MessageSysFlag.compressionMask | MessageSysFlag.multiTags
/** Properties with which RocketMQ would hold a message back again, or reject it. */
const DROPPED = [
  MessageProperty.DELAY,
  MessageProperty.TIMER_DELAY_SEC,
  MessageProperty.TIMER_DELAY_MS,
  MessageProperty.TIMER_DELIVER_MS,
  MessageProperty.TIMER_OUT_MS,
  MessageProperty.TRAN_MSG,
  MessageProperty.TRANSACTION_CHECK_TIMES,
  MessageProperty.TRAN_PREPARED_QUEUE_OFFSET,
  MessageProperty.CRC32,
  // Without it, RocketMQ waits for its replicas.
  MessageProperty.WAIT
]
/** Property with the cutover, and a message's queue offset in the group, or position if pending. */
export const ORIGIN = '_LEDGERMQ_OFFSET'

/** Sends stored messages to a RocketMQ broker as a producer would. */
export class Resender {
  readonly #master: RemoteBroker
  readonly clock: Clock

  constructor(master: RemoteBroker, clock: Clock) {
    this.#master = master
    this.clock = clock
  }

  /** Sends a message to its own queue. */
  send(message: StoredMessage, added: Readonly<Record<string, string>>): Promise<void> {
    return this.#send(message, message.topic, message.queueId, added)
  }

  /** Sends a delayed or half message to the queue for which it waits. */
  sendPending(message: StoredMessage, added: Readonly<Record<string, string>>): Promise<void> {
    const { properties } = message
    const queueId = Number(properties.get(MessageProperty.REAL_QID) ?? 0)
    return this.#send(message, properties.get(MessageProperty.REAL_TOPIC) ?? '', queueId, added)
  }

  async #send(
    message: StoredMessage,
    topic: string,
    queueId: number,
    added: Readonly<Record<string, string>>
  ): Promise<void> {
    const properties = new Map(message.properties)
    // A retry still has the origin that its message got in an earlier rollback.
    for (const name of [...DROPPED, ORIGIN]) properties.delete(name)
    const isHalf = MessageProperty.TRAN_MSG in added
    const fields = {
      producerGroup: properties.get(MessageProperty.PGROUP) ?? 'CLIENT_INNER_PRODUCER',
      topic,
      defaultTopic: SystemTopic.AUTO_CREATE,
      defaultTopicQueueNums: 1,
      queueId,
      sysFlag: (message.sysFlag & BODY_FLAGS) | (isHalf ? MessageSysFlag.transactionPrepared : 0),
      bornTimestamp: message.bornTimestamp,
      flag: message.flag,
      properties: propertiesText([...properties, ...Object.entries(added)]),
      reconsumeTimes: message.reconsumeTimes,
      maxReconsumeTimes: RETRIES_MAX
    }
    for (let attempt = 1; ; attempt++) {
      const response = await this.#master.call(RequestCode.SEND_MESSAGE, fields, message.body)
      if (STORED.includes(response.code)) return
      const isBusy = response.code === ResponseCode.SYSTEM_BUSY || BUSY.test(response.remark ?? '')
      if (!isBusy || attempt === BUSY_ATTEMPTS) {
        const rejection = new BrokerRejection(
          this.#master.address,
          RequestCode.SEND_MESSAGE,
          response
        )
        throw new Error(`a message for ${topic}/${queueId} was not stored: ${rejection.message}`)
      }
      await pause(this.clock, BUSY_MS)
      if (ORIGIN in added && (await this.#lastOrigin(topic, queueId)) === added[ORIGIN]) return
    }
  }

  /** A DLedger leader also reports that it is busy if its followers confirm a message too late. */
  async #lastOrigin(topic: string, queueId: number): Promise<string | undefined> {
    const master = this.#master
    await master.awaitDispatched(null, this.clock)
    const { end = 0 } = (await master.range(topic, queueId)) ?? {}
    const { bytes } = await master.pull(topic, queueId, Math.max(0, end - 1), 1)
    return decodeStoredMessages(bytes)[0]?.properties.get(ORIGIN)
  }
}
