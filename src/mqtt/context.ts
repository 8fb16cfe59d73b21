import type { Admission } from '../gateway/index.ts'
import type { Logger, Platform, ProtectedMode } from '../platform/index.ts'
import type { SessionsHost } from './sessions/host.ts'
import type { Sessions } from './sessions/sessions.ts'
import type { MqttSettings } from './settings.ts'

/** Parts of a gateway, as the handlers of packets see them. */
export interface GatewayContext
  extends Omit<SessionsHost, 'backend' | 'expiryMaxSeconds' | 'requestRelease'> {
  readonly settings: MqttSettings
  readonly platform: Platform
  readonly logger: Logger
  readonly protectedMode: ProtectedMode
  readonly admission: Admission
  readonly sessions: Sessions
}
