import {
  ByteRange,
  findProperty,
  MessageProperty,
  PROPERTIES_BYTES_MAX,
  RETRY_PREFIX,
  type SendHeader
} from '../../../protocol/index.ts'
import { encodePair, type PropertyScan } from '../intake/propertyScan.ts'

/** Bytes reserved for TRANSACTION_CHECK_TIMES, which a check adds. */
const CHECK_TIMES_BYTES = 48
const GROUP_NAME = Buffer.from(MessageProperty.PGROUP)
const UNIQUE_KEY_NAME = Buffer.from(MessageProperty.UNIQ_KEY)

/**
 * Returns whether TRAN_MSG = true makes this a half message. A message that a consumer sends back
 * is not one, although a committed message keeps the property.
 */
export function isHalf(header: SendHeader, properties: PropertyScan): boolean {
  if (!properties.isTransaction) return false
  const isRetry = properties.delayLevel > 0 || header.topic.startsWith(RETRY_PREFIX)
  return !(header.reconsumeTimes > 0 && isRetry)
}

/**
 * Adds the destination and the transaction id to a half message's properties. As in 5.3 the id is
 * the UNIQ_KEY. Returns it, '' if there is none, or null if the properties get too long.
 */
export function appendHalfPairs(properties: PropertyScan, realTargetPairs: string): string | null {
  const id = textOf(properties, UNIQUE_KEY_NAME)
  if (!properties.appendPairs(realTargetPairs)) return null
  if (id !== '' && !properties.append(encodePair(MessageProperty.TRANSACTION_ID, id))) return null
  return properties.length + CHECK_TIMES_BYTES <= PROPERTIES_BYTES_MAX ? id : null
}

/** Returns PGROUP, the group that receives the transaction's checks; '' if there is none. */
export function groupOfHalf(properties: PropertyScan): string {
  return textOf(properties, GROUP_NAME)
}

function textOf({ stored }: PropertyScan, name: Buffer): string {
  const value = new ByteRange()
  return findProperty(stored, 0, stored.length, name, value)
    ? stored.toString('utf8', value.start, value.end)
    : ''
}
