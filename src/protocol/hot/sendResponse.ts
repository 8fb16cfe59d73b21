import { putBytes, putInt16, putInt32 } from '../bytes.ts'
import { CommandFlag, SerializeType } from '../frames/command.ts'
import { languageName } from '../frames/languageCodes.ts'
import { decimalBytes, writeDecimal, writeHex, writeHexLong } from './decimal.ts'
import { binaryEntry, binaryKey, numberEntry } from './responseTemplate.ts'

/**
 * The variable values of a send response. The writer only reads them, so the caller may pass its
 * own object.
 */
export interface SendResponse {
  opaque: number
  /** Copied from the request. */
  serializeType: number
  /** 0, 10, 11 or 12. All four mean "stored" and include the full header. */
  code: number
  queueId: number
  /** Queue offset; for a batch, that of its first message. */
  queueOffset: number
  physicalOffset: number
  /** Physical offsets of a batch; null for a single message. */
  batchPhysicalOffsets: readonly number[] | null
  /** UNIQ_KEY, which 5.3 returns; null omits it, as 4.9 does. Limited to 255 characters. */
  transactionId: string | null
  /** Recall handle of a timer message, in Base64. Its length is not part of `bytesMax`. */
  recallHandle?: string | null
}

export interface SendResponseOptions {
  version: number
  language: number
  /** The broker's `regionId`. */
  regionId: string
  traceOn: boolean
  /** Whether responses have the field `checksOrder`. */
  checksOrder?: boolean
  /** Store host as in stored messages, 8 or 20 bytes. Every message id begins with it. */
  storeHost: Uint8Array
}

const TRANSACTION_ID_CHARACTERS_MAX = 255
/** As `writeHexLong` writes them. */
const HEX_LONG_BYTES = 16

/** The latest response, with the positions of its varying values and their numbers of digits. */
interface ResponseTemplate {
  readonly bytes: Buffer
  readonly code: number
  readonly queueIdAt: number
  readonly queueIdDigits: number
  readonly queueOffsetAt: number
  readonly queueOffsetDigits: number
  readonly physicalOffsetAt: number
  readonly opaqueAt: number
  readonly opaqueDigits: number
}

/** Writes complete responses to sends, length word included, without creating a command. */
export class SendResponseWriter {
  readonly #version: number
  readonly #language: number
  readonly #hostHex: Buffer
  readonly #jsonEnd: Buffer
  readonly #jsonTail: Buffer
  readonly #binaryEnd: Buffer
  /** The latest JSON response in the plain form. */
  #last: ResponseTemplate | null = null

  constructor(options: SendResponseOptions) {
    this.#version = options.version
    this.#language = options.language
    this.#hostHex = Buffer.alloc(options.storeHost.length * 2)
    writeHex(this.#hostHex, 0, options.storeHost)
    const traceOn = String(options.traceOn)
    const checksOrder = options.checksOrder ? '"checksOrder":"true",' : ''
    this.#jsonEnd = Buffer.from(
      `${checksOrder}"TRACE_ON":"${traceOn}","MSG_REGION":${JSON.stringify(options.regionId)}},"flag":${CommandFlag.response},"language":"${languageName(options.language)}","opaque":`
    )
    this.#jsonTail = Buffer.from(`,"serializeTypeCurrentRPC":"JSON","version":${options.version}}`)
    this.#binaryEnd = Buffer.concat([
      ...(options.checksOrder ? [binaryEntry('checksOrder', 'true')] : []),
      binaryEntry('TRACE_ON', traceOn),
      binaryEntry('MSG_REGION', options.regionId)
    ])
  }

  /** Returns the maximum size of a response, which is the same for all single messages. */
  bytesMax(batchMessages = 1): number {
    return (
      512 +
      this.#jsonEnd.length +
      this.#binaryEnd.length +
      6 * TRANSACTION_ID_CHARACTERS_MAX +
      batchMessages * (this.#hostHex.length + 17)
    )
  }

  /** Writes a frame at `at`, where `bytesMax` bytes must be free, and returns its size. */
  write(target: Uint8Array, at: number, response: SendResponse): number {
    const end =
      response.serializeType === SerializeType.ROCKETMQ
        ? this.#binary(target, at + 8, response)
        : this.#json(target, at + 8, response)
    putInt32(target, at, end - at - 4)
    putInt32(target, at + 4, (response.serializeType << 24) | (end - at - 8))
    return end - at
  }

  #json(target: Uint8Array, from: number, response: SendResponse): number {
    const { recallHandle, batchPhysicalOffsets } = response
    const isPlain = batchPhysicalOffsets === null && !hasTransactionId(response) && !recallHandle
    const last = this.#last
    if (isPlain && last !== null && hasSameLayout(last, response))
      return writeFromTemplate(last, target, from, response)
    let at = putBytes(target, from, JSON_CODE)
    at = writeDecimal(target, at, response.code)
    const queueIdAt = putBytes(target, at, JSON_QUEUE_ID)
    const queueIdEnd = writeDecimal(target, queueIdAt, response.queueId)
    const queueOffsetAt = putBytes(target, queueIdEnd, JSON_QUEUE_OFFSET)
    const queueOffsetEnd = writeDecimal(target, queueOffsetAt, response.queueOffset)
    at = putBytes(target, queueOffsetEnd, JSON_MSG_ID)
    at = this.#messageIds(target, at, response)
    const physicalOffsetAt = at - HEX_LONG_BYTES
    at = putBytes(target, at, JSON_FIELD_END)
    if (hasTransactionId(response)) {
      at = putBytes(target, at, JSON_TRANSACTION_ID)
      at += Buffer.from(JSON.stringify(response.transactionId)).copy(target, at)
      target[at++] = 0x2c
    }
    if (recallHandle) {
      at = putAscii(target, putBytes(target, at, JSON_RECALL_HANDLE), recallHandle)
      at = putBytes(target, at, JSON_FIELD_END)
    }
    const opaqueAt = putBytes(target, at, this.#jsonEnd)
    const opaqueEnd = writeDecimal(target, opaqueAt, response.opaque)
    const end = putBytes(target, opaqueEnd, this.#jsonTail)
    if (isPlain)
      this.#last = {
        bytes: Buffer.from(target.subarray(from, end)),
        code: response.code,
        queueIdAt: queueIdAt - from,
        queueIdDigits: queueIdEnd - queueIdAt,
        queueOffsetAt: queueOffsetAt - from,
        queueOffsetDigits: queueOffsetEnd - queueOffsetAt,
        physicalOffsetAt: physicalOffsetAt - from,
        opaqueAt: opaqueAt - from,
        opaqueDigits: opaqueEnd - opaqueAt
      }
    return end
  }

  #binary(target: Uint8Array, from: number, response: SendResponse): number {
    putInt16(target, from, response.code)
    target[from + 2] = this.#language
    putInt16(target, from + 3, this.#version)
    putInt32(target, from + 5, response.opaque)
    putInt32(target, from + 9, CommandFlag.response)
    putInt32(target, from + 13, 0)
    const mapAt = from + 21
    let at = numberEntry(target, mapAt, BINARY_QUEUE_ID, response.queueId)
    at = numberEntry(target, at, BINARY_QUEUE_OFFSET, response.queueOffset)
    const idAt = putBytes(target, at, BINARY_MSG_ID)
    at = this.#messageIds(target, idAt, response)
    putInt32(target, idAt - 4, at - idAt)
    if (hasTransactionId(response)) {
      const valueAt = putBytes(target, at, BINARY_TRANSACTION_ID)
      at = valueAt + Buffer.from(response.transactionId!).copy(target, valueAt)
      putInt32(target, valueAt - 4, at - valueAt)
    }
    if (response.recallHandle) {
      const valueAt = putBytes(target, at, BINARY_RECALL_HANDLE)
      at = putAscii(target, valueAt, response.recallHandle)
      putInt32(target, valueAt - 4, at - valueAt)
    }
    at = putBytes(target, at, this.#binaryEnd)
    putInt32(target, mapAt - 4, at - mapAt)
    return at
  }

  #messageIds(target: Uint8Array, from: number, response: SendResponse): number {
    let at = putBytes(target, from, this.#hostHex)
    const offsets = response.batchPhysicalOffsets
    if (offsets === null) return writeHexLong(target, at, response.physicalOffset)
    for (let i = 0; i < offsets.length; i++) {
      if (i > 0) {
        target[at] = 0x2c
        at = putBytes(target, at + 1, this.#hostHex)
      }
      at = writeHexLong(target, at, offsets[i]!)
    }
    return at
  }
}

const JSON_CODE = Buffer.from('{"code":')
const JSON_QUEUE_ID = Buffer.from(',"extFields":{"queueId":"')
const JSON_QUEUE_OFFSET = Buffer.from('","queueOffset":"')
const JSON_MSG_ID = Buffer.from('","msgId":"')
const JSON_FIELD_END = Buffer.from('",')
const JSON_TRANSACTION_ID = Buffer.from('"transactionId":')
const JSON_RECALL_HANDLE = Buffer.from('"recallHandle":"')
const BINARY_QUEUE_ID = binaryKey('queueId')
const BINARY_QUEUE_OFFSET = binaryKey('queueOffset')
const BINARY_MSG_ID = binaryKey('msgId')
const BINARY_TRANSACTION_ID = binaryKey('transactionId')
const BINARY_RECALL_HANDLE = binaryKey('recallHandle')

function putAscii(target: Uint8Array, at: number, text: string): number {
  for (let i = 0; i < text.length; i++) target[at + i] = text.charCodeAt(i)
  return at + text.length
}

function hasSameLayout(last: ResponseTemplate, response: SendResponse): boolean {
  return (
    last.code === response.code &&
    last.queueIdDigits === decimalBytes(response.queueId) &&
    last.queueOffsetDigits === decimalBytes(response.queueOffset) &&
    last.opaqueDigits === decimalBytes(response.opaque)
  )
}

/** Copies the latest response and replaces its digits, which takes a quarter of the time. */
function writeFromTemplate(
  last: ResponseTemplate,
  target: Uint8Array,
  from: number,
  response: SendResponse
): number {
  target.set(last.bytes, from)
  writeDecimal(target, from + last.queueIdAt, response.queueId)
  writeDecimal(target, from + last.queueOffsetAt, response.queueOffset)
  writeHexLong(target, from + last.physicalOffsetAt, response.physicalOffset)
  writeDecimal(target, from + last.opaqueAt, response.opaque)
  return from + last.bytes.length
}

function hasTransactionId(response: SendResponse): boolean {
  const id = response.transactionId
  return id !== null && id.length > 0 && id.length <= TRANSACTION_ID_CHARACTERS_MAX
}
