import type { Admission, GatewayStorages } from '../gateway/index.ts'
import type { Logger, Platform } from '../platform/index.ts'
import type { Access } from './access.ts'
import type { ReadTopics } from './delivery/readTopics.ts'
import type { Router } from './delivery/router.ts'
import type { SharedSubscriptions } from './delivery/sharedSubscriptions.ts'
import type { Publisher } from './publisher.ts'
import type { MqttSession } from './sessions/session.ts'
import type { Sessions } from './sessions/sessions.ts'
import type { MqttSettings } from './settings.ts'

/** Parts of a gateway, as the handlers of packets see them. */
export interface GatewayContext {
  readonly settings: MqttSettings
  readonly platform: Platform
  readonly logger: Logger
  readonly access: Access
  readonly admission: Admission
  readonly readTopics: ReadTopics<MqttSession>
  readonly router: Router
  readonly publisher: Publisher
  readonly sessions: Sessions
  readonly sharedSubscriptions: SharedSubscriptions
  readonly storages: GatewayStorages
}
