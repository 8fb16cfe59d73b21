import { type MessageFields, storedMessageSize, writeStoredMessage } from '../../protocol/index.ts'
import type { MessageInput } from '../messageInput.ts'

const NOTHING = new Uint8Array(0)

/** Encodes messages, reusing one object for all of them. */
export class MessageWriter {
  readonly #fields: MessageFields = {
    topicBytes: NOTHING,
    queueId: 0,
    flag: 0,
    queueOffset: 0,
    sysFlag: 0,
    bornTimestamp: 0,
    bornHost: NOTHING,
    storeTimestamp: 0,
    storeHost: NOTHING,
    reconsumeTimes: 0,
    preparedTransactionOffset: 0,
    body: NOTHING,
    properties: NOTHING,
    moreProperties: NOTHING
  }

  /**
   * Sets the message for the next `write`, and returns its size in the log. `lightOffsets` is
   * appended to its properties.
   */
  prepare(message: MessageInput, topicBytes: Uint8Array, lightOffsets: Uint8Array): number {
    const fields = this.#fields
    fields.topicBytes = topicBytes
    fields.queueId = message.queueId
    fields.flag = message.flag
    fields.sysFlag = message.sysFlag
    fields.bornTimestamp = message.bornTimestamp
    fields.bornHost = message.bornHost
    fields.storeHost = message.storeHost
    fields.reconsumeTimes = message.reconsumeTimes
    fields.preparedTransactionOffset = message.preparedTransactionOffset
    fields.body = message.body
    fields.properties = message.properties
    fields.moreProperties = lightOffsets
    return storedMessageSize(fields)
  }

  write(into: Buffer, at: number, queueOffset: number): void {
    this.#fields.queueOffset = queueOffset
    writeStoredMessage(into, at, this.#fields)
  }
}
