import type { Admission, GatewayStorages } from '../gateway/index.ts'
import type { Logger, Platform } from '../platform/index.ts'
import type { Access } from './access.ts'
import type { Publisher } from './publisher.ts'
import type { ReadTopics } from './readTopics.ts'
import type { Router } from './router.ts'
import type { MqttSession } from './session.ts'
import type { Sessions } from './sessions.ts'
import type { MqttSettings } from './settings.ts'
import type { SharedSubscriptions } from './sharedSubscriptions.ts'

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
