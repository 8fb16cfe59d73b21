import { topicNeed } from '../../../access/index.ts'
import type { AccessRequirement, Sender } from '../../../protocol/index.ts'
import {
  BatchReader,
  decodeProperties,
  isGroupTopic,
  isLightQueue,
  MessageProperty,
  ProtocolError,
  PUB,
  type SendHeader,
  SUB
} from '../../../protocol/index.ts'
import type { Gate } from '../../core/access.ts'
import type { PropertyScan } from '../../produce/validation/propertyScan.ts'
import { ILLEGAL, type SendRejection } from '../../produce/validation/rejection.ts'

/**
 * Returns why the sender may not use the destinations in the scanned properties, or null if it may.
 * Only two properties can route a message outside its topic:
 *
 *   · INNER_MULTI_DISPATCH puts the message into light message queues
 *   · RETRY_TOPIC, in a retry or dead-letter topic, is the topic under which consumers receive it
 *
 * REAL_TOPIC and REAL_QID need no check: the broker appends its own, and the last ones count.
 */
export function destinationRejection(
  scan: PropertyScan,
  topic: string,
  sender: Sender,
  gate: Gate
): SendRejection | null {
  const denial = gate.isOn ? gate.checkPermissions(sender, needsOf(scan, topic)) : null
  return denial === null ? null : { code: denial.code, remark: denial.remark ?? '' }
}

/**
 * Like `destinationRejection`, for a send or batch that another group may store. Overwrites `scan`.
 * That group sees neither the client's address nor, always, its signature.
 */
export function forwardRejection(
  scan: PropertyScan,
  { topic, properties, batch }: SendHeader,
  body: Buffer,
  sender: Sender,
  gate: Gate
): SendRejection | null {
  if (!gate.isOn) return null
  const check = (source: Buffer, start: number, end: number): SendRejection | null => {
    if (!scan.scan(source, start, end - start)) return ILLEGAL
    const isRouted = scan.dispatch !== '' || isGroupTopic(topic)
    return isRouted ? destinationRejection(scan, topic, sender, gate) : null
  }
  let rejection = check(properties, 0, properties.length)
  if (!batch) return rejection
  try {
    for (const reader = new BatchReader(body); rejection === null && reader.next(); )
      rejection = check(body, reader.propertiesStart, reader.propertiesEnd)
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error
    return { code: ILLEGAL.code, remark: error.message }
  }
  return rejection
}

function needsOf(scan: PropertyScan, topic: string): AccessRequirement[] {
  if (!isGroupTopic(topic))
    return scan.dispatch
      .split(',')
      .filter(isLightQueue)
      .map(name => topicNeed(name, PUB))
  const origin = decodeProperties(scan.stored).get(MessageProperty.RETRY_TOPIC)
  return origin === undefined ? [] : [topicNeed(origin, SUB)]
}
