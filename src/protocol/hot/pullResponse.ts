import { putBytes, putInt16, putInt32 } from '../bytes.ts'
import { type ClientVersion, CommandFlag, SerializeType } from '../frames/command.ts'
import { languageName } from '../frames/languageCodes.ts'
import { writeDecimal } from './decimal.ts'
import { binaryKey, numberEntry } from './responseTemplate.ts'

/** The variable values of a pull response. The writer only reads them. */
export interface PullResponse {
  opaque: number
  /** Copied from the request. */
  serializeType: number
  /** 0, 19, 20 or 21; all four header fields are present with these. */
  code: number
  /** Store status such as FOUND, at most 255 characters, or null. */
  remark: string | null
  suggestWhichBrokerId: number
  nextBeginOffset: number
  minOffset: number
  maxOffset: number
  /** Added to the messages' queue offsets by clients; null unless it is a static topic of 5.x. */
  offsetDelta: number | null
}

/** Maximum size of a pull response's head. */
export const PULL_RESPONSE_HEAD_BYTES_MAX = 2048

/**
 * Maximum number of cached encoded remarks. There are about a dozen; any beyond this number are
 * encoded each time.
 */
const REMARKS_MAX = 64
const REMARK_CHARACTERS_MAX = 255

/**
 * Writes the head of a pull response, length word included. The messages follow as they are stored.
 */
export class PullResponseWriter {
  readonly #version: number
  readonly #language: number
  readonly #jsonFlag: Buffer
  readonly #jsonTail: Buffer
  readonly #remarks = new Map<string, { json: Buffer; utf8: Buffer }>()

  constructor(options: ClientVersion) {
    this.#version = options.version
    this.#language = options.language
    this.#jsonFlag = Buffer.from(
      `"},"flag":${CommandFlag.response},"language":"${languageName(options.language)}","opaque":`
    )
    this.#jsonTail = Buffer.from(`,"serializeTypeCurrentRPC":"JSON","version":${options.version}}`)
  }

  /**
   * Writes the head at `at`, where PULL_RESPONSE_HEAD_BYTES_MAX must be free, for a body of
   * `bodyBytes`. Returns the head's size.
   */
  write(target: Uint8Array, at: number, response: PullResponse, bodyBytes: number): number {
    const end =
      response.serializeType === SerializeType.ROCKETMQ
        ? this.#binary(target, at + 8, response)
        : this.#json(target, at + 8, response)
    putInt32(target, at, end - at - 4 + bodyBytes)
    putInt32(target, at + 4, (response.serializeType << 24) | (end - at - 8))
    return end - at
  }

  #json(target: Uint8Array, from: number, response: PullResponse): number {
    let at = putBytes(target, from, JSON_CODE)
    at = writeDecimal(target, at, response.code)
    at = putBytes(target, at, JSON_SUGGEST)
    at = writeDecimal(target, at, response.suggestWhichBrokerId)
    at = putBytes(target, at, JSON_NEXT)
    at = writeDecimal(target, at, response.nextBeginOffset)
    at = putBytes(target, at, JSON_MIN)
    at = writeDecimal(target, at, response.minOffset)
    at = putBytes(target, at, JSON_MAX)
    at = writeDecimal(target, at, response.maxOffset)
    if (response.offsetDelta !== null) {
      at = putBytes(target, at, JSON_DELTA)
      at = writeDecimal(target, at, response.offsetDelta)
    }
    at = putBytes(target, at, this.#jsonFlag)
    at = writeDecimal(target, at, response.opaque)
    if (response.remark !== null) {
      at = putBytes(target, at, JSON_REMARK)
      at = putBytes(target, at, this.#remark(response.remark).json)
    }
    return putBytes(target, at, this.#jsonTail)
  }

  #binary(target: Uint8Array, from: number, response: PullResponse): number {
    putInt16(target, from, response.code)
    target[from + 2] = this.#language
    putInt16(target, from + 3, this.#version)
    putInt32(target, from + 5, response.opaque)
    putInt32(target, from + 9, CommandFlag.response)
    let at = from + 17
    if (response.remark !== null) at = putBytes(target, at, this.#remark(response.remark).utf8)
    putInt32(target, from + 13, at - from - 17)
    const mapAt = at + 4
    at = numberEntry(target, mapAt, BINARY_SUGGEST, response.suggestWhichBrokerId)
    at = numberEntry(target, at, BINARY_NEXT, response.nextBeginOffset)
    at = numberEntry(target, at, BINARY_MIN, response.minOffset)
    at = numberEntry(target, at, BINARY_MAX, response.maxOffset)
    if (response.offsetDelta !== null)
      at = numberEntry(target, at, BINARY_DELTA, response.offsetDelta)
    putInt32(target, mapAt - 4, at - mapAt)
    return at
  }

  #remark(text: string): { json: Buffer; utf8: Buffer } {
    const known = this.#remarks.get(text)
    if (known !== undefined) return known
    const cut = text.slice(0, REMARK_CHARACTERS_MAX)
    const encoded = { json: Buffer.from(JSON.stringify(cut)), utf8: Buffer.from(cut) }
    if (this.#remarks.size < REMARKS_MAX) this.#remarks.set(text, encoded)
    return encoded
  }
}

const JSON_CODE = Buffer.from('{"code":')
const JSON_SUGGEST = Buffer.from(',"extFields":{"suggestWhichBrokerId":"')
const JSON_NEXT = Buffer.from('","nextBeginOffset":"')
const JSON_MIN = Buffer.from('","minOffset":"')
const JSON_MAX = Buffer.from('","maxOffset":"')
const JSON_DELTA = Buffer.from('","offsetDelta":"')
const JSON_REMARK = Buffer.from(',"remark":')
const BINARY_SUGGEST = binaryKey('suggestWhichBrokerId')
const BINARY_NEXT = binaryKey('nextBeginOffset')
const BINARY_MIN = binaryKey('minOffset')
const BINARY_MAX = binaryKey('maxOffset')
const BINARY_DELTA = binaryKey('offsetDelta')
