import {
  type FieldsOf,
  type FoundMessages,
  type MessageCopy,
  type OpenMessages,
  RequestCode,
  type TrackedMessage
} from '../../protocol/index.ts'
import type { ReceivedMessage } from '../message/received.ts'
import { AdminPart } from './adminPart.ts'
import { createResendSender, resend } from './resend.ts'

/** Options for requests that search many topics. */
const SEARCHING = { timeoutMs: 15_000 }

/**
 * Identifies a message by the log position of one of its copies, or by its producer-assigned id.
 */
type Tracked = ({ offset: number } | { topic: string; uniqueKey: string }) & {
  /** Groups to include in addition to the topic's known consumer groups. */
  groups: readonly string[]
}

/**
 * Tracks individual messages, and retries or skips them.
 *
 * @internal
 */
export class TrackingAdmin extends AdminPart {
  /** FIND_MESSAGES. */
  async find(broker: string, key: string, after: string): Promise<FoundMessages> {
    return await this.caller.query(broker, RequestCode.FIND_MESSAGES, { key, after }, SEARCHING)
  }

  /** TRACK_MESSAGE. */
  async track(broker: string, { groups, ...message }: Tracked): Promise<TrackedMessage> {
    const fields: FieldsOf<typeof RequestCode.TRACK_MESSAGE> = {
      ...message,
      groups: groups.join(',')
    }
    return await this.caller.query(broker, RequestCode.TRACK_MESSAGE, fields, SEARCHING)
  }

  /** GET_OPEN_MESSAGES. */
  async open(broker: string): Promise<OpenMessages> {
    return await this.caller.query(broker, RequestCode.GET_OPEN_MESSAGES)
  }

  /**
   * Redelivers a message to one group with a fresh retry count. `body` replaces the original body.
   */
  async resend(
    broker: string,
    group: string,
    message: ReceivedMessage,
    body: Buffer | null
  ): Promise<void> {
    const sender = createResendSender(this.instance, false)
    try {
      await resend(this.instance, sender, { group, message, body, broker })
    } finally {
      sender.close()
    }
  }

  /** DISCARD_DEAD_LETTERS. */
  async discard(broker: string, group: string, positions: readonly number[]): Promise<void> {
    const fields = { group, positions: positions.join(' ') }
    await this.caller.request(broker, RequestCode.DISCARD_DEAD_LETTERS, fields, SEARCHING)
  }

  /** CONSUMER_SEND_MSG_BACK (36): dead-letters a copy for its group. */
  async deadLetter(
    broker: string,
    { group, position }: MessageCopy,
    reason: string
  ): Promise<void> {
    const fields = { group, offset: position, delayLevel: -1, reason }
    await this.caller.request(broker, RequestCode.CONSUMER_SEND_MSG_BACK, fields)
  }

  /** ACK_MESSAGE (200051) for a copy with a handle. */
  async acknowledge(broker: string, copy: MessageCopy): Promise<void> {
    await this.caller.request(broker, RequestCode.ACK_MESSAGE, handleFields(copy))
  }

  /** CHANGE_MESSAGE_INVISIBLETIME (200053): ends the invisible time of a copy with a handle. */
  async release(broker: string, copy: MessageCopy): Promise<void> {
    const fields = { ...handleFields(copy), invisibleTime: 0 }
    await this.caller.request(broker, RequestCode.CHANGE_MESSAGE_INVISIBLETIME, fields)
  }
}

function handleFields(copy: MessageCopy): FieldsOf<typeof RequestCode.ACK_MESSAGE> {
  const { group, topic, queueId, queueOffset, handle } = copy
  return { consumerGroup: group, topic, queueId, offset: queueOffset, extraInfo: handle }
}
