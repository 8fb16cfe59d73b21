/** For raw clients. Frames of HTTP/2 (RFC 9113): u24 length · u8 type · u8 flags · u32 stream · payload. */
export const FRAME_HEAD_BYTES = 9
export const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')

export const FrameType = {
  data: 0,
  headers: 1,
  priority: 2,
  reset: 3,
  settings: 4,
  push: 5,
  ping: 6,
  goAway: 7,
  window: 8,
  continuation: 9
} as const

export const Flag = { endStream: 1, ack: 1, endHeaders: 4, padded: 8, priority: 32 } as const

export const Setting = { streamsMax: 3, windowBytes: 4 } as const

export const ErrorCode = { none: 0, flowControl: 3, refused: 7, cancel: 8, calmDown: 11 } as const

export function frame(type: number, flags: number, stream: number, payload: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(FRAME_HEAD_BYTES + payload.length)
  bytes.writeUIntBE(payload.length, 0, 3)
  bytes[3] = type
  bytes[4] = flags
  bytes.writeUInt32BE(stream, 5)
  bytes.set(payload, FRAME_HEAD_BYTES)
  return bytes
}

/** Returns a frame with one number. */
export function numberFrame(type: number, stream: number, value: number): Buffer {
  const payload = Buffer.allocUnsafe(4)
  payload.writeUInt32BE(value)
  return frame(type, 0, stream, payload)
}

export function settingsFrame(settings: readonly (readonly [number, number])[]): Buffer {
  const payload = Buffer.allocUnsafe(6 * settings.length)
  settings.forEach(([name, value], i) => {
    payload.writeUInt16BE(name, 6 * i)
    payload.writeUInt32BE(value, 6 * i + 2)
  })
  return frame(FrameType.settings, 0, 0, payload)
}

/**
 * Encodes header fields without compression. Blocks do not depend on each other, so that they can
 * be kept.
 */
export function headerBlock(headers: Readonly<Record<string, string>>): Buffer {
  const parts: Buffer[] = []
  for (const [name, value] of Object.entries(headers))
    parts.push(Buffer.of(0), packedText(name), packedText(value))
  return Buffer.concat(parts)
}

function packedText(text: string): Buffer {
  const length: number[] = []
  const bytes = Buffer.from(text, 'latin1')
  if (bytes.length < 0x7f) length.push(bytes.length)
  else {
    let rest = bytes.length - 0x7f
    length.push(0x7f)
    for (; rest >= 0x80; rest >>>= 7) length.push((rest & 0x7f) | 0x80)
    length.push(rest)
  }
  return Buffer.concat([Buffer.from(length), bytes])
}
