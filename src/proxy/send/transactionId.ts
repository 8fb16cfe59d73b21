import type { SendResult } from '../../client/index.ts'
import { parseOffsetMessageId } from '../../protocol/index.ts'
import { CallRejection } from '../status.ts'
import { Code } from '../wire/index.ts'

/** Position of a transaction's half message. */
export interface HalfPosition {
  readonly brokerName: string
  readonly halfQueueOffset: string
  readonly commitLogOffset: string
}

/**
 * Encodes a transaction id, which is opaque to clients: base64url of `v1 broker halfQueueOffset
 * commitLogOffset`. So any proxy can end the transaction at any time; with RocketMQ only the proxy
 * that took the send can, for 30 s.
 */
export function encodeTransactionId(position: HalfPosition): string {
  const { brokerName, halfQueueOffset, commitLogOffset } = position
  return Buffer.from(`v1 ${halfQueueOffset} ${commitLogOffset} ${brokerName}`).toString('base64url')
}

/** Returns the id for a half message that this broker group just stored. */
export function transactionId(
  { queueOffset, offsetMessageId }: SendResult,
  brokerName: string
): string {
  const position = parseOffsetMessageId(offsetMessageId)
  if (position === null)
    throw new Error(`malformed message id from the broker: "${offsetMessageId}"`)
  return encodeTransactionId({
    brokerName,
    halfQueueOffset: String(queueOffset),
    commitLogOffset: String(position.physicalOffset)
  })
}

/** Throws a CallRejection for an invalid id. */
export function decodeTransactionId(id: string): HalfPosition {
  const text = Buffer.from(id, 'base64url').toString()
  const [, halfQueueOffset, commitLogOffset, brokerName] = /^v1 (\d+) (\d+) (.+)$/.exec(text) ?? []
  if (halfQueueOffset === undefined || commitLogOffset === undefined || brokerName === undefined)
    throw new CallRejection(Code.INVALID_TRANSACTION_ID, 'invalid transaction id')
  return { brokerName, halfQueueOffset, commitLogOffset }
}
