import type { GatewayNotices, GatewayStorage } from '../gateway/index.ts'
import { type Clock, type Logger, reasonOf } from '../platform/index.ts'
import { type MqttMessage, storedProperties } from './message.ts'
import { GATEWAY_TOPIC, NOTICE_TOPIC } from './names.ts'
import { NO_HOST } from './publisher.ts'

export type Notice =
  | { readonly release: string; readonly owner: string }
  | { readonly made: string }

export interface NoticesHost {
  readonly home: GatewayStorage
  readonly notices: GatewayNotices<Notice>
  readonly clock: Clock
  readonly logger: Logger
  /** The gateway `owner` is to give up a client's session. */
  released(clientId: string, owner: string): void
  /** A RocketMQ topic may be new. */
  made(topic: string): void
}

/** Messages between gateways, through their RocketMQ topic. */
export class Notices {
  readonly #host: NoticesHost

  constructor(host: NoticesHost) {
    this.#host = host
  }

  askFor(clientId: string, owner: string): void {
    this.#tell({ release: clientId, owner })
  }

  made(topic: string): void {
    this.#tell({ made: topic })
  }

  /** Handles the message if it is a notice. */
  take(rocketTopic: string, { topic, payload }: MqttMessage): boolean {
    if (rocketTopic !== GATEWAY_TOPIC || topic !== NOTICE_TOPIC) return false
    const { notices, logger } = this.#host
    try {
      const notice = notices.read(payload.toString('utf8'))
      if (notice === null) return true
      if ('release' in notice) this.#host.released(notice.release, notice.owner)
      else this.#host.made(notice.made)
    } catch (error) {
      logger.warn('A notice of another gateway is ignored', { reason: reasonOf(error) })
    }
    return true
  }

  #tell(notice: Notice): void {
    const { home, notices, clock } = this.#host
    const message = {
      topic: GATEWAY_TOPIC,
      spread: 0,
      bornTimestamp: Math.round(clock.wallMs()),
      bornHost: NO_HOST,
      properties: storedProperties(
        NOTICE_TOPIC,
        GATEWAY_TOPIC,
        { clientId: '' },
        { qos: 1, retain: false }
      ),
      body: Buffer.from(notices.sign(notice))
    }
    home.send(message, [], null)
  }
}
