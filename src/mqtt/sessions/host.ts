import type { Backend } from '../../client/parts.ts'
import type { GatewayStorages } from '../../gateway/index.ts'
import type { Access } from '../access.ts'
import type { ReadTopics } from '../delivery/readTopics.ts'
import type { Router } from '../delivery/router.ts'
import type { SharedSubscriptions } from '../delivery/sharedSubscriptions.ts'
import type { Publisher } from '../publisher.ts'
import type { MqttSession } from './session.ts'

/** The parts of a gateway that its sessions need. */
export interface SessionsHost {
  readonly backend: Backend
  readonly storages: GatewayStorages
  readonly readTopics: ReadTopics<MqttSession>
  readonly router: Router
  readonly publisher: Publisher
  readonly access: Access
  readonly sharedSubscriptions: SharedSubscriptions
  /** Time after which any session ends without a connection. */
  readonly expiryMaxSeconds: number
  /** Requests that the gateway that owns a session release it. */
  requestRelease(clientId: string, owner: string): void
}
