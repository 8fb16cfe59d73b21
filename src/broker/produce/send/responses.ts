import {
  NOT_COMMITTED_REMARK,
  OWN_LANGUAGE,
  OWN_VERSION,
  type RemotingCommand,
  ResponseCode,
  type ResponseTexts,
  response,
  SendResponseWriter,
  Version
} from '../../../protocol/index.ts'
import type { AppendFailure, AppendRejection } from '../../../store/index.ts'
import type { CoreContext } from '../../core/context.ts'
import { DISK_FULL_REMARK, fullDiskText } from '../../core/fullDisk.ts'
import { BUSY, ILLEGAL, type SendRejection } from '../validation/index.ts'

const ILLEGAL_REMARK =
  'the message is illegal, maybe msg body or properties length not matched. msg body length limit %dB, msg properties length limit 32KB.'
const TOPIC_DELETED_REMARK = 'topic not exist, apply first please! It is being deleted.'
const UNAVAILABLE_REMARK =
  'service not available now. This broker does not lead its group, or it is being shut down.'

type Needs = Pick<CoreContext, 'config' | 'store' | 'storeHost'>

/**
 * Builds responses to sends. All contain the region and the trace switch (RocketMQ
 * `SendMessageProcessor`).
 */
export class SendResponses {
  readonly #broker: Needs
  /** The store host in the writers' message ids. */
  #storeHost!: Buffer
  #writer!: SendResponseWriter
  #writerForIds!: SendResponseWriter
  #fields!: ResponseTexts<'SEND_MESSAGE'>

  constructor(broker: Needs) {
    this.#broker = broker
    this.#update()
    broker.config.onChange(() => this.#update())
  }

  #update(): void {
    this.#storeHost = this.#broker.storeHost
    this.#writer = this.#newWriter(false)
    this.#writerForIds = this.#newWriter(true)
    const { regionId, traceOn } = this.#broker.config.settings
    this.#fields = { MSG_REGION: regionId, TRACE_ON: traceOn }
  }

  /** Encoder for responses with code 0. */
  get writer(): SendResponseWriter {
    if (this.#storeHost !== this.#broker.storeHost) this.#update()
    return this.#writer
  }

  /** The same for sends with an id. RocketMQ's clients get only RocketMQ's fields. */
  get writerForIds(): SendResponseWriter {
    if (this.#storeHost !== this.#broker.storeHost) this.#update()
    return this.#writerForIds
  }

  #newWriter(checksOrder: boolean): SendResponseWriter {
    return new SendResponseWriter({
      checksOrder,
      version: OWN_VERSION,
      language: OWN_LANGUAGE,
      regionId: this.#broker.config.settings.regionId,
      traceOn: this.#broker.config.values.traceOn,
      storeHost: this.#storeHost
    })
  }

  error(code: number, remark: string): RemotingCommand {
    return this.withFields(code, remark, {})
  }

  /** Returns a response with fields in addition to the region and trace switch. */
  withFields(
    code: number,
    remark: string | null,
    fields: ResponseTexts<'SEND_MESSAGE'>
  ): RemotingCommand {
    return response(code, remark, { ...fields, ...this.#fields })
  }

  /** Clients recognize the first two words. */
  outOfSequence(): RemotingCommand {
    return this.error(ResponseCode.SYSTEM_ERROR, 'sendId must follow that of an accepted send')
  }

  illegal(): RemotingCommand {
    const { config, store } = this.#broker
    const max = Math.min(config.values.maxMessageSize, store.appendBytesMax)
    return this.error(ResponseCode.MESSAGE_ILLEGAL, ILLEGAL_REMARK.replace('%d', String(max)))
  }

  /** Returns the response to a rejected message. `version` is the client's. */
  rejection(rejection: SendRejection, version: number): RemotingCommand {
    if (rejection === ILLEGAL) return this.illegal()
    const { code, remark } = rejection
    if (code === ResponseCode.INVALID_PARAMETER)
      return this.error(badParameterCode(version), remark)
    // Clients below 5.0 do not retry after code 2, although being busy is transient.
    const isUnknown = code === ResponseCode.SYSTEM_BUSY && version < Version.V5_0_0
    return this.error(isUnknown ? ResponseCode.SYSTEM_ERROR : code, remark)
  }

  /**
   * Returns the response to a rejected append. A request that gets `notLeader` is forwarded
   * instead.
   */
  rejected(reason: AppendRejection, version: number): RemotingCommand {
    switch (reason) {
      case 'busy': {
        const cause = this.#broker.store.isBehind
          ? 'the disk has not kept up with the queues and indexes'
          : `${this.#broker.store.pendingBytes} bytes await their commit`
        return this.rejection({ code: BUSY.code, remark: `${BUSY.remark}: ${cause}` }, version)
      }
      case 'tooLarge':
      case 'illegal':
        return this.illegal()
      case 'topicDeleted':
        return this.error(ResponseCode.TOPIC_NOT_EXIST, TOPIC_DELETED_REMARK)
      case 'diskFull':
        return this.error(
          ResponseCode.SERVICE_NOT_AVAILABLE,
          DISK_FULL_REMARK + fullDiskText(this.#broker)
        )
      case 'stopped':
      case 'notLeader':
        return this.error(ResponseCode.SERVICE_NOT_AVAILABLE, UNAVAILABLE_REMARK)
    }
  }

  /** Returns the response to a failed append. */
  failed(reason: AppendFailure): RemotingCommand {
    if (reason === 'timeout') return this.error(ResponseCode.SYSTEM_ERROR, NOT_COMMITTED_REMARK)
    return this.error(ResponseCode.SERVICE_NOT_AVAILABLE, UNAVAILABLE_REMARK)
  }
}

export function badParameterCode(version: number): number {
  return version >= Version.V5_0_0 ? ResponseCode.INVALID_PARAMETER : ResponseCode.SYSTEM_ERROR
}
