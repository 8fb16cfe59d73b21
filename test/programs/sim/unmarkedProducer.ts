import { ClientInstance } from '../../../src/client/cluster/instance.ts'
import { ClientError, type MessageQueue, type SendResult } from '../../../src/client/index.ts'
import { type ClientOptions, resolveOptions } from '../../../src/client/options.ts'
import { readSendResponse } from '../../../src/client/send/sendRequest.ts'
import {
  LanguageCode,
  MessageSysFlag,
  parseOffsetMessageId,
  propertiesText,
  RequestCode,
  request,
  requestOf
} from '../../../src/protocol/index.ts'
import { sendExtFields } from '../../helpers/sendFields.ts'

/** Default of `DefaultMQProducer.sendMsgTimeout`, ms. */
const TIMEOUT_MS = 3_000

/** A message object. It keeps the properties that a send adds. */
export interface MessageObject {
  readonly body: string
  readonly properties: Map<string, string>
}

/**
 * Sends to a given queue as RocketMQ's Java client does: a message object gets its UNIQ_KEY once,
 * all its properties are sent, nothing identifies the call, and a timeout closes the connection.
 */
export class UnmarkedProducer {
  timeoutMs = TIMEOUT_MS
  readonly #instance: ClientInstance
  readonly #group: string

  constructor(options: ClientOptions, group: string) {
    this.#group = group
    const membership = { producerGroups: [], consumer: null }
    this.#instance = new ClientInstance(resolveOptions(options), membership)
  }

  async send(message: MessageObject, queue: MessageQueue, sysFlag = 0): Promise<SendResult> {
    const { caller, platform, routes } = this.#instance
    const { properties, body } = message
    const uniqueKeys =
      properties.get('UNIQ_KEY') ??
      Buffer.from(platform.random.bytes(16)).toString('hex').toUpperCase()
    properties.set('UNIQ_KEY', uniqueKeys)
    const fields = sendExtFields({
      ...queue,
      producerGroup: this.#group,
      defaultTopic: 'TBW102',
      defaultTopicQueueNums: 4,
      sysFlag,
      bornTimestamp: Math.round(platform.clock.wallMs()),
      flag: 0,
      properties: propertiesText(properties),
      reconsumeTimes: 0,
      unitMode: false,
      maxReconsumeTimes: null,
      batch: false
    })
    const command = request(RequestCode.SEND_MESSAGE_V2, fields, Buffer.from(body))
    command.language = LanguageCode.JAVA
    routes.watch(queue.topic)
    const address = await this.#instance.leaderOf(queue)
    try {
      const response = await caller.send(address, command, this.timeoutMs)
      return readSendResponse(address, response, { uniqueKeys }, queue)
    } catch (error) {
      if (error instanceof ClientError && error.code === 'TIMEOUT')
        caller.remoting.disconnect(address, 'a send timed out')
      await routes.refresh(queue.topic)
      throw error
    }
  }

  /** Sends a half message, and commits it one-way. Another producer must respond to checks. */
  async sendInTransaction(message: MessageObject, queue: MessageQueue): Promise<SendResult> {
    message.properties.set('TRAN_MSG', 'true').set('PGROUP', this.#group)
    const half = await this.send(message, queue, MessageSysFlag.transactionPrepared)
    const end = requestOf(RequestCode.END_TRANSACTION, {
      topic: queue.topic,
      producerGroup: this.#group,
      tranStateTableOffset: half.queueOffset,
      commitLogOffset: parseOffsetMessageId(half.offsetMessageId)!.physicalOffset,
      commitOrRollback: MessageSysFlag.transactionCommit,
      fromTransactionCheck: false,
      msgId: half.messageId,
      transactionId: half.messageId,
      bname: queue.brokerName
    })
    end.language = LanguageCode.JAVA
    try {
      await this.#instance.caller.sendOneway(await this.#instance.leaderOf(queue), end)
    } catch (error) {
      // The broker checks back.
      if (!(error instanceof ClientError)) throw error
    }
    return half
  }

  close(): Promise<void> {
    return this.#instance.close()
  }
}
