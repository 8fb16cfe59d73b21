/** Rejects a request whose header is too long to be parsed. */
import {
  CommandFlag,
  type Frame,
  getInt32,
  ProtocolError,
  ResponseCode,
  response,
  SerializeType
} from '../protocol/index.ts'
import type { OwnedConnection } from './types.ts'

/**
 * Responds with an error, so that the connection's other requests go on: its sender may only have
 * put a document into a property. Throws ProtocolError if the frame is no recognizable request.
 */
export function rejectLongHeader(
  connection: OwnedConnection,
  { header, serializeType }: Frame,
  bytesMax: number
): void {
  const remark = `the header has ${header.length} bytes, limit ${bytesMax}`
  const isBinary = serializeType === SerializeType.ROCKETMQ
  const opaque = isBinary ? getInt32(header, 5) : numberAfter(header, '"opaque":')
  const flag = isBinary ? getInt32(header, 9) : numberAfter(header, '"flag":')
  if (Number.isNaN(opaque) || (flag & CommandFlag.response) !== 0)
    throw new ProtocolError('LMQ_BAD_FRAME', remark)
  connection.respond(
    { opaque: opaque | 0, flag: flag | 0, serializeType },
    response(ResponseCode.SYSTEM_ERROR, remark)
  )
}

/** Returns NaN if the key is missing. Within a string, its quotes would be escaped. */
function numberAfter(header: Buffer, key: string): number {
  const at = header.indexOf(key) + key.length
  return at < key.length ? Number.NaN : Number.parseInt(header.toString('latin1', at, at + 16), 10)
}
