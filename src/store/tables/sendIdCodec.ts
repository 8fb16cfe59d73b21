/**
 * The ids of sends in the log. An entry lists those of its messages in its last
 * command, an empty offset commit.
 *
 *   (u48 producer id · u48 sequence · u32 offset in the entry's body · u16 messages) …
 */

import type { SendId } from '../../protocol/index.ts'
import { encodeCommand, TRAILER_LENGTH_BYTES } from './commandCodec.ts'
import type { Command } from './commands.ts'

export const SEND_ID_BYTES = 18
/** Size of the command without any id, in bytes. */
export const SEND_IDS_HEAD_BYTES = encodeSendIds([]).length
/** Most bytes that an id adds to its entry. */
export const SEND_ID_BYTES_MAX = SEND_IDS_HEAD_BYTES + SEND_ID_BYTES + TRAILER_LENGTH_BYTES

/** Where a send is stored. */
export interface SendPosition {
  /** Log position of its first message. The others follow it. */
  readonly physicalOffset: number
  readonly messages: number
}

/** Remembers the ids. A store without it only writes them to the log. */
export interface SendIds {
  /** The sends that this leader has appended in its term. */
  readonly accepted: {
    add(producerId: number, sequence: number, position: number, messages: number): void
  }
  /** Called with the ids of an entry whose body begins at this log position. */
  applied(ids: Buffer, bodyPosition: number): void
  roleChanged(): void
}

/** Returns the command for an entry's sends, whose positions are still relative to its body. */
export function encodeSendIds(sends: readonly (SendId & SendPosition)[]): Buffer {
  const sendIds = Buffer.allocUnsafe(sends.length * SEND_ID_BYTES)
  let at = 0
  for (const { producerId, sequence, physicalOffset, messages } of sends) {
    at = sendIds.writeUIntBE(producerId, at, 6)
    at = sendIds.writeUIntBE(sequence, at, 6)
    at = sendIds.writeUInt32BE(physicalOffset, at)
    at = sendIds.writeUInt16BE(messages, at)
  }
  return encodeCommand({ type: 'commitOffsets', offsets: [], sendIds })
}

/** Removes the command with the ids from those of an entry, and returns the ids, if it has any. */
export function takeSendIds(commands: Command[]): Buffer | undefined {
  const last = commands.at(-1)
  if (last?.type !== 'commitOffsets' || last.sendIds === undefined) return undefined
  commands.pop()
  return last.sendIds
}
