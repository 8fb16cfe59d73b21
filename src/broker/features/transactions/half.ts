import {
  ByteRange,
  findProperty,
  internedProperty,
  MessageProperty,
  PROPERTIES_BYTES_MAX,
  RETRY_PREFIX,
  type SendHeader
} from '../../../protocol/index.ts'
import { type PropertyScan, pairText } from '../../produce/validation/propertyScan.ts'

/** Bytes reserved for TRANSACTION_CHECK_TIMES, which a check adds. */
const CHECK_TIMES_BYTES = 48
const GROUP_NAME = Buffer.from(MessageProperty.PGROUP)
const UNIQUE_KEY_NAME = Buffer.from(MessageProperty.UNIQ_KEY)
const key = new ByteRange()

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
  const id = findProperty(properties.bytes, 0, properties.length, UNIQUE_KEY_NAME, key)
    ? properties.bytes.toString('utf8', key.start, key.end)
    : ''
  const idPair = id === '' ? '' : pairText(MessageProperty.TRANSACTION_ID, id)
  if (!properties.appendPairs(realTargetPairs + idPair)) return null
  return properties.length + CHECK_TIMES_BYTES <= PROPERTIES_BYTES_MAX ? id : null
}

/** Returns PGROUP, the group that receives the transaction's checks; '' if there is none. */
export function groupOfHalf({ bytes, length }: PropertyScan): string {
  return internedProperty(bytes, 0, length, GROUP_NAME) ?? ''
}
