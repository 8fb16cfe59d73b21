import type { AuditFiles } from '../access/index.ts'
import type { WritableStore } from '../store/index.ts'
import type { AdminContext } from './admin/context.ts'
import type { Feature } from './core/feature.ts'
import type { OpenMigration } from './features/migration/migration.ts'
import type { SiteFile } from './features/sites/index.ts'

type Opened = 'secrets' | 'server' | 'client' | 'access' | 'address' | 'storeHost'

/** Everything that `openBroker` prepares for a broker. */
export interface BrokerParts extends Pick<AdminContext, 'platform' | 'logger' | 'config' | Opened> {
  readonly store: WritableStore
  readonly openMigration: OpenMigration | undefined
  readonly auditFiles: AuditFiles | undefined
  readonly siteFile: SiteFile
  readonly features: readonly Feature[] | undefined
  /** Stops the broker permanently. */
  readonly fail: (reason: string) => void
  /** Stops the broker and opens it again. */
  readonly restart: (reason: string) => void
}
