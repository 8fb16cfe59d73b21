import { MessageProperty, type Sender, type SendHeader } from '../../../protocol/index.ts'
import { isHalf } from './messageType.ts'
import { type PropertyScan, pairText, Selector } from './propertyScan.ts'

/** Determines which properties of a message are honored. */
export interface Rules {
  /** Whether delays and delivery times apply. */
  readonly delays: boolean
  /** The priority `chooses` the queue, or is `kept` for consumers, in the queue that was chosen. */
  readonly priority: 'chooses' | 'kept'
  /** Whether the topic's message type applies. In JMS, every message has a priority. */
  readonly checksType: 'all' | 'exceptPriority' | false
  /** Whether it joins the light message queues that it names. */
  readonly dispatches: boolean
  /** Whether the caller applies the account's rates, because it can wait for them. */
  readonly skipsRates?: true
  /** The group that finishes a job of the same topic with it, so that its backlog does not grow. */
  readonly replacesJobOf?: string
}

/** A client's send. */
export const SENT: Rules = {
  delays: true,
  priority: 'chooses',
  checksType: 'all',
  dispatches: true
}
/** Stored at once, such as a dead letter. */
export const AT_ONCE: Rules = { ...SENT, delays: false, checksType: false }
/** Part of a batch, which has one queue. */
export const IN_BATCH: Rules = { ...SENT, delays: false, priority: 'kept' }
/** Stays in the queue that the broker chose, such as a retry. */
export const IN_CHOSEN_QUEUE: Rules = {
  delays: true,
  priority: 'kept',
  checksType: 'exceptPriority',
  dispatches: false
}

/** The message that is being checked. One object serves all, so stages must not keep it. */
export class NewMessage {
  readonly properties: PropertyScan
  bodyBytes = 0
  rules: Rules = SENT
  /** The `Selector` bits of its properties, without those that its rules ignore. */
  selectors = 0
  /** The client whose permissions apply to it; null if the broker has checked them. */
  sender: Sender | null = null
  /** The header of its send or batch; null if it came in another way. */
  header: SendHeader | null = null
  /**
   * Whether it is a retry or a dead letter. The broker stores most of those, but RocketMQ's clients
   * send them themselves if that fails.
   */
  hasFailed = false
  /** Queue of its own topic. */
  queueId = 0
  /** Its own topic, or the internal one that holds it while it is delayed or transactional. */
  storedTopic = ''
  /** Queue of that internal topic; -1 without one. */
  holdingQueueId = -1
  /** See `MessageInput.lmqNamesAt`. */
  lmqNamesAt = -1
  /** UNIQ_KEY of a half message, '' without one; null for other messages. */
  transactionId: string | null = null
  /** The recall handle of a timer message; null for other messages. */
  recallHandle: string | null = null

  constructor(properties: PropertyScan) {
    this.properties = properties
  }

  /** Forgets the previous message. The properties of the next one are scanned. */
  begin(rules: Rules, sender: Sender | null, header: SendHeader | null): void {
    this.rules = rules
    this.sender = sender
    this.header = header
    this.selectors = this.properties.selectors === 0 ? 0 : this.#selected(rules, header)
    this.holdingQueueId = this.lmqNamesAt = -1
    this.transactionId = this.recallHandle = null
  }

  /** Returns the selectors of the scanned properties that count for this kind of message. */
  #selected({ delays, priority }: Rules, header: SendHeader | null): number {
    let { selectors } = this.properties
    if (header === null || !isHalf(header, this.properties)) selectors &= ~Selector.transaction
    if (priority === 'kept') selectors &= ~Selector.priority
    return delays ? selectors : selectors & ~(Selector.delayLevel | Selector.timer)
  }

  /** Whether it is a delayed, timer or half message. */
  get isDeferred(): boolean {
    return (this.selectors & (Selector.delayLevel | Selector.timer | Selector.transaction)) !== 0
  }

  /**
   * Stores it in an internal topic, with its own topic and queue as properties between `before` and
   * `after`, which are results of `pairText`. Returns false if the properties become too long.
   */
  holdIn(topic: string, queueId: number, { before = '', after = '' } = {}): boolean {
    const own =
      pairText(MessageProperty.REAL_TOPIC, this.storedTopic) +
      pairText(MessageProperty.REAL_QID, this.queueId)
    this.storedTopic = topic
    this.holdingQueueId = queueId
    return this.properties.appendPairs(before + own + after)
  }
}
