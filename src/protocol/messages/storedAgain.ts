/** The one table of which properties a message keeps when it is stored again. */

import { FIRST_POSITION } from '../bodies/extensions/gateway.ts'
import { CALL_NUMBER, SENT_BY, SENT_FOR } from '../bodies/extensions/jobs.ts'
import { DEAD_LETTER_REASON, FAILURE_STACK, RATE_LIMITED, RETRY_REASON } from './failure.ts'
import { MessageProperty } from './properties.ts'

/**
 * Why a message is stored again:
 *
 *   retry        a broker stores it in a retry topic
 *   deadLetter   a broker stores it in a dead letter queue
 *   clientRetry  a consumer sends it to its retry topic, which may dead-letter it
 *   rateLimit    a consumer sends it there to wait for the rate limit of its key
 *   resend       it is delivered to one group again, with a fresh retry count
 *   copy         it is sent as a new message, possibly to another cluster
 *   relocation   it became due after its logical queue moved, and follows that queue
 *
 * Moves that stay in one log and change no topic, as for retention, copy the bytes unchanged.
 */
export type StoreReason =
  'retry' | 'deadLetter' | 'clientRetry' | 'rateLimit' | 'resend' | 'copy' | 'relocation'

type Row = Readonly<Record<StoreReason, 'keep' | 'drop'>>

/** Properties that the producer sets, including all user properties. */
const CONTENT: Row = {
  retry: 'keep',
  deadLetter: 'keep',
  clientRetry: 'keep',
  rateLimit: 'keep',
  resend: 'keep',
  copy: 'keep',
  relocation: 'keep'
}
/** Its identity: only a copy is a new message. */
const IDENTITY: Row = { ...CONTENT, copy: 'drop' }
/** Facts about its first send and its failures so far, which end when it starts afresh. */
const DELIVERY_METADATA: Row = { ...IDENTITY, resend: 'drop' }
/**
 * Storage metadata. Brokers keep them, as RocketMQ does; in a client's send they would
 * be stale or be taken for instructions.
 */
const STORAGE: Row = { ...DELIVERY_METADATA, clientRetry: 'drop', rateLimit: 'drop' }
/** Makes a broker hold back a message that is sent to it. This one has already waited. */
const DEFERRAL: Row = { ...STORAGE, relocation: 'drop' }
/** Valid for one delivery only. */
const RECEIPT: Row = { ...DEFERRAL, retry: 'drop', deadLetter: 'drop' }

const P = MessageProperty
const FAILURE = { DEAD_LETTER_REASON, RETRY_REASON, FAILURE_STACK, RATE_LIMITED } as const
type Name =
  | (typeof P)[keyof typeof P]
  | keyof typeof FAILURE
  | typeof SENT_BY
  | typeof SENT_FOR
  | typeof CALL_NUMBER
  | typeof FIRST_POSITION

/** A reserved property without a row does not compile, and neither does a reason without a cell. */
const ROWS: Readonly<Record<Name, Row>> = {
  [P.KEYS]: CONTENT,
  [P.TAGS]: CONTENT,
  [P.SHARDING_KEY]: CONTENT,
  [P.LITE_TOPIC]: CONTENT,
  [P.PRIORITY]: CONTENT,
  [P.BUYER_ID]: CONTENT,
  [P.UNIQ_KEY]: IDENTITY,
  [SENT_BY]: IDENTITY,
  [SENT_FOR]: IDENTITY,
  // A copy belongs in the same light message queues. Topics of groups ignore their names.
  [P.INNER_MULTI_DISPATCH]: { ...DELIVERY_METADATA, copy: 'keep' },

  [P.WAIT]: DELIVERY_METADATA,
  [P.PGROUP]: DELIVERY_METADATA,
  [P.TRANSACTION_ID]: DELIVERY_METADATA,
  [P.CHECK_IMMUNITY_TIME_IN_SECONDS]: DELIVERY_METADATA,
  [P.TRANSACTION_CHECK_TIMES]: DELIVERY_METADATA,
  [P.TRAN_PREPARED_QUEUE_OFFSET]: DELIVERY_METADATA,
  [P.RETRY_TOPIC]: DELIVERY_METADATA,
  [P.ORIGIN_MESSAGE_ID]: DELIVERY_METADATA,
  [P.RECONSUME_TIME]: DELIVERY_METADATA,
  [P.MAX_RECONSUME_TIMES]: DELIVERY_METADATA,
  [P.FIRST_POP_TIME]: DELIVERY_METADATA,
  [P.ORIGIN_GROUP]: DELIVERY_METADATA,
  [P.CLUSTER]: DELIVERY_METADATA,
  [P.MSG_REGION]: DELIVERY_METADATA,
  [P.TRACE_ON]: DELIVERY_METADATA,
  [P.INSTANCE_ID]: DELIVERY_METADATA,
  [P.MSG_TYPE]: DELIVERY_METADATA,
  [P.CORRELATION_ID]: DELIVERY_METADATA,
  [P.REPLY_TO_CLIENT]: DELIVERY_METADATA,
  [P.TTL]: DELIVERY_METADATA,
  [P.PUSH_REPLY_TIME]: DELIVERY_METADATA,
  [P.ARRIVE_TIME]: DELIVERY_METADATA,
  [P.TRANSFER_FLAG]: DELIVERY_METADATA,
  [P.CORRECTION_FLAG]: DELIVERY_METADATA,
  [P.MQ2_FLAG]: DELIVERY_METADATA,
  [FAILURE.DEAD_LETTER_REASON]: DELIVERY_METADATA,
  [FAILURE.RETRY_REASON]: DELIVERY_METADATA,
  [FAILURE.FAILURE_STACK]: DELIVERY_METADATA,
  [FAILURE.RATE_LIMITED]: DELIVERY_METADATA,
  [CALL_NUMBER]: DELIVERY_METADATA,
  // A dead letter that any tool resends must not expire with its original.
  [FIRST_POSITION]: { ...DELIVERY_METADATA, deadLetter: 'drop' },

  [P.REAL_TOPIC]: STORAGE,
  [P.REAL_QID]: STORAGE,
  [P.TIMER_OUT_MS]: STORAGE,
  [P.TIMER_ENQUEUE_MS]: STORAGE,
  [P.TIMER_DEQUEUE_MS]: STORAGE,
  [P.TIMER_ROLL_TIMES]: STORAGE,
  [P.TIMER_DEL_UNIQKEY]: STORAGE,
  [P.INNER_MULTI_QUEUE_OFFSET]: STORAGE,
  [P.INNER_NUM]: STORAGE,
  [P.INNER_BASE]: STORAGE,
  [P.CRC32]: STORAGE,
  [P.MIN_OFFSET]: STORAGE,
  [P.MAX_OFFSET]: STORAGE,
  [P.CONSUME_START_TIME]: STORAGE,

  [P.DELAY]: DEFERRAL,
  [P.TIMER_DELAY_SEC]: DEFERRAL,
  [P.TIMER_DELAY_MS]: DEFERRAL,
  [P.TIMER_DELIVER_MS]: DEFERRAL,
  [P.TRAN_MSG]: DEFERRAL,

  [P.POP_CK]: RECEIPT
}

const ROW_BY_NAME: ReadonlyMap<string, Row> = new Map(Object.entries(ROWS))

/** Returns the properties that a message keeps when it is stored again, in their order. */
export function keptProperties(
  properties: ReadonlyMap<string, string>,
  reason: StoreReason
): Map<string, string> {
  const kept = new Map<string, string>()
  for (const [name, value] of properties)
    if ((ROW_BY_NAME.get(name) ?? CONTENT)[reason] === 'keep') kept.set(name, value)
  return kept
}
