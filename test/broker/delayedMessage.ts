import {
  encodeProperties,
  type MessageFields,
  storedMessageSize,
  writeStoredMessage
} from '../../src/protocol/index.ts'

export const HOST = Buffer.from([127, 0, 0, 1, 0, 0, 0x2a, 0x9f])

/** Encodes a message for queue 0 of `T` as it waits in a system topic. */
export function waitingMessage(systemTopic: string, body: string): Buffer {
  const fields: MessageFields = {
    topicBytes: Buffer.from(systemTopic),
    queueId: 0,
    flag: 0,
    queueOffset: 0,
    sysFlag: 0,
    bornTimestamp: 1,
    bornHost: HOST,
    storeTimestamp: 1,
    storeHost: HOST,
    reconsumeTimes: 0,
    preparedTransactionOffset: 0,
    body: Buffer.from(body),
    properties: encodeProperties([
      ['REAL_TOPIC', 'T'],
      ['REAL_QID', '0']
    ])
  }
  const bytes = Buffer.alloc(storedMessageSize(fields))
  writeStoredMessage(bytes, 0, fields)
  return bytes
}
