import { codec, type MessageOf } from './codec.ts'

/**
 * Requests of a follower for the files of a snapshot. They travel on its own stream, and the bytes
 * follow the reply there, so they never delay the leader's appends, which use the leader's stream.
 */
const fileRangeTable = {
  snapshotId: ['string', 1],
  /** Name of a segment, of the derived state, or of a file of moved messages. */
  name: ['string', 2],
  offset: ['uint64', 3],
  length: ['uint64', 4]
} as const

export type FileRange = MessageOf<typeof fileRangeTable>
export const fileRangeCodec = codec('FileRange', fileRangeTable)

const fileRangeReplyTable = {
  offset: ['uint64', 1],
  /** CRC-32 of the payload. */
  crc: ['uint64', 2],
  snapshotId: ['string', 4],
  name: ['string', 5],
  /** The sender no longer keeps this snapshot. */
  gone: ['bool', 6],
  /** Size of a file of moved messages; 0 for other files. */
  fileBytes: ['uint64', 7]
} as const

export type FileRangeReply = MessageOf<typeof fileRangeReplyTable>
export const fileRangeReplyCodec = codec('FileRangeReply', fileRangeReplyTable)
