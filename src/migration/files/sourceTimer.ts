import { MessageProperty } from '../../protocol/index.ts'
import { propertyOf, type StoredMessageView } from '../../store/parts.ts'

const realTopicName = Buffer.from(MessageProperty.REAL_TOPIC)
const tombstoneName = Buffer.from(MessageProperty.TIMER_DEL_UNIQKEY)
const rollsName = Buffer.from(MessageProperty.TIMER_ROLL_TIMES)
const outName = Buffer.from(MessageProperty.TIMER_OUT_MS)
const deliverName = Buffer.from(MessageProperty.TIMER_DELIVER_MS)
const delayName = Buffer.from(MessageProperty.TIMER_DELAY_MS)
const delaySecondsName = Buffer.from(MessageProperty.TIMER_DELAY_SEC)
/** Highest value of `timerPrecisionMs`. */
export const SLOT_MS_MAX = 1000

/** A record of RocketMQ's timer topic (`TimerMessageStore`). */
export interface SourceTimer {
  /** Topic to which the message is delivered when it is due. */
  readonly topic: string
  /** UNIQ_KEY of the message that this record recalls; '' if the record is itself a message. */
  readonly recalls: string
  /** Whether this record supersedes an earlier one: the due time was beyond the wheel's range. */
  readonly isRolled: boolean
  /** Start of the slot in the timer wheel, ms since 1970. */
  readonly slotMs: number
  readonly dueMs: number
}

export function readTimer(message: StoredMessageView): SourceTimer {
  const slotMs = numberOf(message, outName)
  return {
    topic: propertyOf(message, realTopicName) ?? '',
    recalls: propertyOf(message, tombstoneName) ?? '',
    isRolled: propertyOf(message, rollsName) !== null,
    slotMs,
    dueMs: dueTime(message, slotMs)
  }
}

/**
 * RocketMQ stores the start of a slot and delivers at its end. The message's own property is more
 * exact.
 */
function dueTime(message: StoredMessageView, slotMs: number): number {
  const candidatesMs = [
    numberOf(message, deliverName),
    message.storeTimestamp + numberOf(message, delayName),
    message.storeTimestamp + numberOf(message, delaySecondsName) * 1000
  ]
  const requestedMs = candidatesMs.find(ms => ms > slotMs && ms <= slotMs + SLOT_MS_MAX)
  return requestedMs ?? slotMs + SLOT_MS_MAX
}

/** Returns the value of a property; 0 if it is missing. */
function numberOf(message: StoredMessageView, name: Buffer): number {
  return Number(propertyOf(message, name)) || 0
}
