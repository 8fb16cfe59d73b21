import { getPreparedTransactionOffset, RESENT_MARK } from '../../../protocol/index.ts'
import type { Own as EpochTables } from '../../epochs/table.ts'
import type { StoredMessageView } from '../../storedMessageView.ts'
import { tagsHash } from '../../tagsCode.ts'
import { feedsLightQueues } from './lightQueue.ts'
import type { LightTable } from './lightTable.ts'

const COMMA = 0x2c

/** Adds an applied message to the light message queues that it names. */
export function dispatch(
  { light, gaps, epochs }: EpochTables & { readonly light: LightTable },
  message: StoredMessageView,
  topic: string
): void {
  if (!light.isOn || message.lightOffsetsEnd <= 0) return
  const { bytes, lightNamesEnd, lightOffsetsEnd } = message
  const isResent = getPreparedTransactionOffset(bytes, message.at) === RESENT_MARK
  if (!feedsLightQueues(topic, isResent)) return
  const tags = tagsHash(message)
  let at = message.lightNamesStart
  let offsetAt = message.lightOffsetsStart
  while (offsetAt < lightOffsetsEnd && at < lightNamesEnd) {
    const end = indexOf(bytes, COMMA, at, lightNamesEnd)
    const offsetEnd = indexOf(bytes, COMMA, offsetAt, lightOffsetsEnd)
    const queue = offsetEnd > offsetAt ? light.obtainApplied(bytes, at, end) : null
    if (queue !== null) {
      let unit = numberOf(bytes, offsetAt, offsetEnd)
      // An empty light message queue can begin at any offset, without a gap.
      if (unit !== queue.maxOffset && queue.maxOffset > 0) {
        gaps.record(queue.name, 0, queue.maxOffset, unit, epochs)
        unit = gaps.of(queue.name, 0).unitOf(unit)
      }
      light.arrivals.push(light.append(queue, unit, message, tags))
    }
    at = end + 1
    offsetAt = offsetEnd + 1
  }
}

/** Returns `end` if the byte is not there. */
function indexOf(bytes: Uint8Array, byte: number, start: number, end: number): number {
  let at = start
  while (at < end && bytes[at] !== byte) at++
  return at
}

/** Reads ASCII digits. */
function numberOf(bytes: Uint8Array, start: number, end: number): number {
  let value = 0
  for (let at = start; at < end; at++) value = value * 10 + bytes[at]! - 48
  return value
}
