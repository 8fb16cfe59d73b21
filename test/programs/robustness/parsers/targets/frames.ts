/** What arrives at a remoting port, up to the fields of a header. */
import {
  declarations,
  decodeCommand,
  encodeCommand,
  FRAME_BYTES_MAX,
  type Frame,
  FrameReader,
  JobHeader,
  ProtocolError,
  PullHeader,
  peekCode,
  pullHeaderFromCommand,
  RequestCode,
  SendHeader,
  SerializeType,
  SignedValues,
  scanPullHeader,
  scanSendHeader,
  sendHeaderFromCommand,
  typedRequest
} from '../../../../../src/protocol/index.ts'
import { hostileField } from '../../hostile.ts'
import { commandIn, recordedExchanges } from '../../recorded.ts'
import { inChunks, MIB, type Parser, repeated, runOf, type Turn } from '../parser.ts'
import { JSON_WORDS, variedJson, withUint32 } from '../samples.ts'

const PREFIX_BYTES = 8
/** A server rejects a longer header without parsing it. */
const SERVER_HEADER_BYTES_MAX = MIB
const BINARY_FIXED_BYTES = 21
const BINARY_FIELDS = ['\x00\x05§\x00\x00\x00\x01v', '\x00\x01a\x00\x00\x00\x011']

const recorded = recordedExchanges().flatMap(({ request, response }) =>
  response === null ? [request] : [request, response]
)
const commands = recorded.map(commandIn)
const [send, job, pull] = [new SendHeader(), new JobHeader(), new PullHeader()]
const signed = new SignedValues()
const SENDS: readonly number[] = [
  RequestCode.SEND_MESSAGE,
  RequestCode.SEND_MESSAGE_V2,
  RequestCode.SEND_BATCH_MESSAGE
]

const hot = commands.filter(({ code }) => SENDS.includes(code) || code === RequestCode.PULL_MESSAGE)

/** Reads a header in the hot path's way and in the general one, as a broker does if that fails. */
function readHeader(frame: Frame): void {
  if (frame.header.length > SERVER_HEADER_BYTES_MAX) return
  const code = peekCode(frame)
  if (SENDS.includes(code)) scanSendHeader(frame, frame.end % 2 === 0 ? send : job, signed)
  else if (code === RequestCode.PULL_MESSAGE) scanPullHeader(frame, pull)
  const command = decodeCommand(frame)
  if (SENDS.includes(command.code)) sendHeaderFromCommand(command, send)
  else if (command.code === RequestCode.PULL_MESSAGE) pullHeaderFromCommand(command, pull)
  else if (declarations.has(command.code)) {
    const { header } = typedRequest(command.code as RequestCode, command)
    // A field is parsed when it is read.
    for (const name in declarations.get(command.code)!.fields) Reflect.get(header, name)
  }
}

function parse(bytes: Buffer, turn: Turn): boolean {
  const reader = new FrameReader()
  inChunks(bytes, turn, chunk => {
    reader.push(chunk)
    for (let frame = reader.next(); frame !== null; frame = reader.next()) readHeader(frame)
  })
  return reader.pendingBytes === 0
}

/** Returns a parser for frames without a body, whose input is the header. */
function headerParser(
  name: string,
  serializeType: SerializeType,
  vary: (...parameters: Parameters<typeof variedJson>) => Buffer
): Parser {
  return {
    name,
    bytesMax: SERVER_HEADER_BYTES_MAX,
    sample(random, bytes) {
      const command = random.pick(random.chance(1 / 2) ? hot : commands)
      const extFields = { ...command.extFields }
      for (const name in extFields)
        if (random.chance(1 / 20)) extFields[name] = hostileField(random, name)
      const header = encodeCommand({ ...command, extFields, serializeType })[0]!.subarray(
        PREFIX_BYTES
      )
      return random.chance(1 / 2) ? header : vary(random, header, bytes)
    },
    parse(header, turn) {
      const prefix = Buffer.alloc(PREFIX_BYTES)
      prefix.writeUInt32BE(4 + header.length, 0)
      prefix.writeUInt32BE((serializeType << 24) | header.length, 4)
      return parse(Buffer.concat([prefix, header]), turn)
    },
    handled: [ProtocolError]
  }
}

/** Makes the fields of a binary header reach its end. */
function withAllFields(header: Buffer): Buffer {
  if (header.length < BINARY_FIXED_BYTES) return header
  const fieldsAt = BINARY_FIXED_BYTES + header.readUInt32BE(13)
  return withUint32(header, fieldsAt - 4, header.length - fieldsAt)
}

export const parsers: readonly Parser[] = [
  {
    name: 'stream',
    bytesMax: FRAME_BYTES_MAX + MIB,
    sample: (random, bytes) => repeated(random.pick(recorded), bytes),
    parse,
    handled: [ProtocolError]
  },
  { ...headerParser('json-header', SerializeType.JSON, variedJson), words: JSON_WORDS },
  {
    ...headerParser('binary-header', SerializeType.ROCKETMQ, (random, header, bytes) =>
      Buffer.concat([header, runOf(random.pick(BINARY_FIELDS), bytes)])
    ),
    words: BINARY_FIELDS,
    seal: withAllFields
  }
]
