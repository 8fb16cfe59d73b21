import type { CoreContext } from '../../core/context.ts'
import type { AccessControl } from './acl/index.ts'
import type { AccountChanges } from './auth/accountChanges.ts'
import type { AuthService } from './auth/authService.ts'

/** The accounts and policies from which `gate` decides. */
export interface SecurityContext extends CoreContext {
  /** Accounts of 4.x; null if `aclEnable` is off. */
  readonly access: AccessControl | null
  /** Users and policies of 5.3. */
  readonly auth: AuthService
  readonly accountChanges: AccountChanges
}
