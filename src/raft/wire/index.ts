export { decodeConfiguration, encodeConfiguration } from './configuration.ts'
export { STRING_CHARS_MAX } from './fields.ts'
export {
  type FileRange,
  type FileRangeReply,
  fileRangeCodec,
  fileRangeReplyCodec
} from './fileRange.ts'
export {
  encodeFrameHead,
  FRAME_BYTES_MAX,
  FRAME_PREFIX_BYTES,
  type Frame,
  HANDSHAKE_FRAME_BYTES_MAX,
  PeerFrameReader,
  WireError
} from './frame.ts'
export { FrameType } from './frameType.ts'
export {
  Capability,
  type HandshakeRejection,
  type Hello,
  type HelloReply,
  helloCodec,
  helloReplyCodec,
  OWN_CAPABILITIES,
  pongCodec,
  WIRE_PROTOCOL,
  WireRejectCode
} from './handshake.ts'
export { decodeMessage, encodeMessage } from './messages.ts'
