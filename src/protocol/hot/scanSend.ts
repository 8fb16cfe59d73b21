import { SerializeType } from '../frames/command.ts'
import type { Frame } from '../frames/frame.ts'
import { cacheSendHeader, matchKnownSend } from './knownSends.ts'
import { scanHeader } from './scanHeader.ts'
import type { SendHeader } from './sendHeader.ts'
import type { SignedValues } from './signedValues.ts'

/**
 * Reads a send's header without decoding the frame, also into `signed` if that is given. Returns
 * false if only `sendHeaderFromCommand` can read it.
 */
export function scanSendHeader(
  frame: Frame,
  into: SendHeader,
  signed: SignedValues | null = null
): boolean {
  const isJson = frame.serializeType === SerializeType.JSON
  if (isJson && matchKnownSend(frame, into, signed)) return true
  if (!scanHeader(frame, into)) return false
  if (isJson) cacheSendHeader(frame, into)
  // Another scan of the same bytes leaves the properties where they are.
  return signed === null || signed.scan(frame)
}
