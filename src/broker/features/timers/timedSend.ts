import {
  ByteRange,
  findProperty,
  MessageProperty,
  RETRY_PREFIX,
  ResponseCode
} from '../../../protocol/index.ts'
import type { LiveConfig } from '../../config/index.ts'
import { type PropertyScan, pairText } from '../../produce/validation/propertyScan.ts'
import { recallHandle } from './recallHandle.ts'

const MS_PER_SECOND = 1_000
const longText = /^[+-]?\d{1,19}$/
const UNIQUE_KEY_NAME = Buffer.from(MessageProperty.UNIQ_KEY)

/** The result for a timer message. */
export type Timing =
  /** The time has passed: the message is stored as usual. */
  | { kind: 'now' }
  /**
   * The properties now route it to the timer topic. The handle recalls the message; null if it has
   * no UNIQ_KEY or is a retry.
   */
  | { kind: 'later'; handle: string | null }
  | { kind: 'refused'; code: number; remark: string; setting?: string }
  /** The properties have become too long. */
  | { kind: 'tooLong' }

/**
 * Returns the due time that the properties request, or null if it is not a number. The first of
 * TIMER_DELAY_SEC, TIMER_DELAY_MS and TIMER_DELIVER_MS wins, as in RocketMQ's `HookUtils`.
 */
export function dueTime(
  timerProperties: ReadonlyMap<string, string>,
  nowMs: number
): number | null {
  const seconds = timerProperties.get(MessageProperty.TIMER_DELAY_SEC)
  if (seconds !== undefined) return shifted(nowMs, seconds, MS_PER_SECOND)
  const delay = timerProperties.get(MessageProperty.TIMER_DELAY_MS)
  if (delay !== undefined) return shifted(nowMs, delay, 1)
  return shifted(0, timerProperties.get(MessageProperty.TIMER_DELIVER_MS) ?? '', 1)
}

function shifted(fromMs: number, text: string, unitMs: number): number | null {
  return longText.test(text) ? fromMs + Number(text) * unitMs : null
}

/**
 * Returns TIMER_OUT_MS: rounded down, and an exact multiple one step earlier, as in RocketMQ's
 * wheel.
 */
export function slotTime(dueMs: number, precisionMs: number): number {
  return (Math.ceil(dueMs / precisionMs) - 1) * precisionMs
}

/**
 * Handles a scanned timer message. One that must wait gets its real topic and queue, RocketMQ's
 * TIMER_OUT_MS, and TIMER_DELIVER_MS, the millisecond of its delivery.
 */
export function scheduleTimerMessage(
  scan: PropertyScan,
  target: { topic: string; realTargetPairs: string },
  config: LiveConfig,
  nowMs: number
): Timing {
  const { values, settings } = config
  if (!values.timerWheelEnable)
    return {
      kind: 'refused',
      code: ResponseCode.SYSTEM_ERROR,
      remark: 'accurate timer message is not enabled, timerWheelEnable is false'
    }
  const timerProperties = scan.timers!
  const maxMs = values.timerMaxDelaySec * MS_PER_SECOND
  const dueMs = dueTime(timerProperties, nowMs)
  // RocketMQ's wheel supports tombstones; here RECALL_MESSAGE (370) cancels a message.
  if (
    dueMs === null ||
    dueMs - nowMs > maxMs ||
    timerProperties.has(MessageProperty.TIMER_DEL_UNIQKEY)
  )
    return {
      kind: 'refused',
      code: ResponseCode.MESSAGE_ILLEGAL,
      remark: `timer message illegal, the delay time should not be bigger than the max delay ${maxMs}ms; or if set del msg, the delay time should be bigger than the current time`,
      setting: 'timerMaxDelaySec'
    }
  if (dueMs <= nowMs) return { kind: 'now' }
  const { bytes, length } = scan
  const value = new ByteRange()
  const key = findProperty(bytes, 0, length, UNIQUE_KEY_NAME, value)
    ? bytes.toString('utf8', value.start, value.end)
    : null
  const times =
    pairText(MessageProperty.TIMER_DELIVER_MS, dueMs) +
    pairText(MessageProperty.TIMER_OUT_MS, slotTime(dueMs, values.timerPrecisionMs))
  if (!scan.appendPairs(times + target.realTargetPairs)) return { kind: 'tooLong' }
  const { topic } = target
  if (key === null || topic.startsWith(RETRY_PREFIX)) return { kind: 'later', handle: null }
  const handle = recallHandle({ topic, brokerName: settings.brokerName, dueMs, uniqueKey: key })
  return { kind: 'later', handle }
}
