import {
  type AccessGate,
  type AccessRequirement,
  type Sender,
  topicNeed
} from '../../../access/index.ts'
import {
  decodeProperties,
  isGroupTopic,
  isLightQueue,
  MessageProperty,
  PUB,
  SUB
} from '../../../protocol/index.ts'
import type { PropertyScan } from './propertyScan.ts'
import type { SendRejection } from './rejection.ts'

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
  gate: AccessGate
): SendRejection | null {
  const denial = gate.isOn ? gate.checkPermissions(sender, needsOf(scan, topic)) : null
  return denial === null ? null : { code: denial.code, remark: denial.remark ?? '' }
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
