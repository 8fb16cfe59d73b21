/** Byte 6 of a frame. Unknown ones are ignored. */
export const FrameType = {
  hello: 1,
  helloReply: 2,
  append: 3,
  appendReply: 4,
  vote: 5,
  voteReply: 6,
  timeoutNow: 7,
  repair: 8,
  repairReply: 9,
  /**
   * Checks the connection. The reply is a pong with the time, on the same connection. No header.
   */
  ping: 10,
  pong: 11,
  snapshotOffer: 12,
  snapshotDone: 13,
  /** A follower requests a chunk of an offered snapshot, on its own stream. */
  fileRange: 14,
  fileRangeReply: 15,
  keepAlive: 16
} as const
