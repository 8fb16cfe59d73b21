import { Version } from '../versions.ts'
import { LanguageCode } from './languageCodes.ts'

/** Encoding of a header; the top byte of the header length word (`RemotingCommand`). */
export const SerializeType = { JSON: 0, ROCKETMQ: 1 } as const
export type SerializeType = (typeof SerializeType)[keyof typeof SerializeType]

/** Bits of `flag`. */
export const CommandFlag = { response: 1, oneway: 2 } as const

/**
 * Version and language in every frame that LedgerMQ sends. Clients check the version before they
 * use features. The language is OTHER, because 4.9 does not know NODE_JS.
 */
export const OWN_VERSION = Version.V5_5_0
export const OWN_LANGUAGE = LanguageCode.OTHER

/** The header fields by which a remoting client is recognized. */
export type ClientVersion = Readonly<Pick<RemotingCommand, 'language' | 'version'>>

/** Returns whether a client is LedgerMQ's, which knows our extensions. See also `abilitiesOf`. */
export function isOwnClient(sender: Partial<ClientVersion>): boolean {
  return sender.language === OWN_LANGUAGE && sender.version === OWN_VERSION
}

/** A frame's content, decoded. */
export interface RemotingCommand {
  /** Request or response code. */
  code: number
  /** LanguageCode of the sender. */
  language: number
  /** Version ordinal of the sender. */
  version: number
  /** Correlation id, int32; a response copies the request's. */
  opaque: number
  /** CommandFlag bits. */
  flag: number
  /** Error text of a response, or store status of a pull response; otherwise mostly null. */
  remark: string | null
  /** Custom header: all values are text. */
  extFields: Record<string, string> | null
  /** null when the frame had no body. */
  body: Buffer | null
  serializeType: number
}

/** Creates a request with opaque 0; the connection that sends it assigns the number. */
export function request(
  code: number,
  extFields: Record<string, string> | null = null,
  body: Buffer | null = null
): RemotingCommand {
  return {
    code,
    language: OWN_LANGUAGE,
    version: OWN_VERSION,
    opaque: 0,
    flag: 0,
    remark: null,
    extFields,
    body,
    serializeType: SerializeType.JSON
  }
}

/**
 * Creates a response. The connection that sends it copies opaque and serialize type from the
 * request.
 */
export function response(
  code: number,
  remark: string | null = null,
  extFields: Record<string, string> | null = null,
  body: Buffer | null = null
): RemotingCommand {
  return {
    code,
    language: OWN_LANGUAGE,
    version: OWN_VERSION,
    opaque: 0,
    flag: CommandFlag.response,
    remark,
    extFields,
    body,
    serializeType: SerializeType.JSON
  }
}

export function isOneway(command: { flag: number }): boolean {
  return (command.flag & CommandFlag.oneway) !== 0
}

/** Maximum fields of a binary header, and values of a JSON header. Real ones have up to 50. */
export const HEADER_FIELDS_MAX = 1_024
