import { promisify } from 'node:util'
import { unzip } from 'node:zlib'
import type { SendParts } from '../../client/parts.ts'
import { Mutex } from '../../platform/index.ts'
import {
  COMPRESSED_SYS_FLAG,
  compressBody,
  MessageProperty,
  MessageSysFlag,
  propertiesText
} from '../../protocol/index.ts'
import { rejectionOf } from '../status.ts'
import { msOf } from '../times.ts'
import { Code, Encoding, type Message, MessageType } from '../wire/index.ts'

/** Largest decompressed body, bytes. */
const UNPACKED_BYTES_MAX = 64 * 1024 * 1024

/** Clients declare GZIP, but the C++ client sends zlib format. */
const unpack = promisify(unzip)
/** Unpacks one body at a time, because each may grow a thousandfold. */
const unpacking = new Mutex()

/** Converts a checked message for the brokers. `remoteAddress` is the client's. */
export async function storedParts(
  message: Message,
  topic: string,
  remoteAddress: string,
  nowMs: number,
  unpackedBytesMax: number
): Promise<SendParts> {
  const { body, systemProperties: system } = message
  const isHalf = system?.messageType === MessageType.TRANSACTION
  const isPacked = system?.bodyEncoding === Encoding.GZIP
  const bornMs = msOf(system?.bornTimestamp, nowMs)
  const packedFlag = isPacked ? COMPRESSED_SYS_FLAG : 0
  const properties = propertiesOf(message, topic, isHalf, bornMs, remoteAddress)
  return {
    topic,
    uniqueKeys: system?.messageId ?? '',
    body: isPacked
      ? await repacked(body, unpackedBytesMax)
      : Buffer.from(body.buffer, body.byteOffset, body.length),
    sysFlag: packedFlag | (isHalf ? MessageSysFlag.transactionPrepared : 0),
    flag: 0,
    propertiesText: propertiesText(properties),
    batch: false,
    reply: false,
    bornTimestamp: bornMs,
    reconsumeTimes: 0,
    maxReconsumeTimes: null
  }
}

function propertiesOf(
  { userProperties, systemProperties: system }: Message,
  topic: string,
  isHalf: boolean,
  bornMs: number,
  remoteAddress: string
): Map<string, string> {
  const properties = new Map(Object.entries(userProperties))
  const put = (name: string, value: string | undefined): void => {
    if (value !== undefined && value !== '') properties.set(name, value)
  }
  put(MessageProperty.UNIQ_KEY, system?.messageId)
  put(MessageProperty.TAGS, system?.tag)
  put(MessageProperty.KEYS, system?.keys.join(' '))
  put(MessageProperty.WAIT, 'true')
  put(MessageProperty.PGROUP, topic)
  put(MessageProperty.SHARDING_KEY, system?.messageGroup)
  put(MessageProperty.LITE_TOPIC, system?.liteTopic)
  put(MessageProperty.PRIORITY, system?.priority?.toString())
  put('TRACE_CONTEXT', system?.traceContext)
  put('BORN_TIMESTAMP', String(bornMs))
  put('__BORNHOST', system?.bornHost || remoteAddress)
  if (system?.deliveryTimestamp !== undefined)
    put(MessageProperty.TIMER_DELIVER_MS, String(msOf(system.deliveryTimestamp, 0)))
  if (isHalf) {
    put(MessageProperty.TRAN_MSG, 'true')
    const recoveryMs = msOf(system?.orphanedTransactionRecoveryDuration, 0)
    if (recoveryMs > 0)
      put(MessageProperty.CHECK_IMMUNITY_TIME_IN_SECONDS, String(Math.ceil(recoveryMs / 1000)))
  }
  return properties
}

/**
 * Compresses a gzip body in zlib's format, the only one that 4.x clients and some 5.x clients read.
 */
async function repacked(body: Uint8Array, bytesMax: number): Promise<Buffer> {
  const maxOutputLength = Math.min(bytesMax, UNPACKED_BYTES_MAX)
  try {
    return await unpacking.run(async () => compressBody(await unpack(body, { maxOutputLength })))
  } catch (error) {
    throw rejectionOf(Code.MESSAGE_CORRUPTED, error)
  }
}
