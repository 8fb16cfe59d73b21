/** Requests that change secrets (docs/operating/secrets.md). */
import { type Bean, type BeanOf, bean } from '../../json/bean.ts'
import { integer, list, text } from '../../json/schema.ts'

const statusFields = {
  /** Ids of the keys in the member's `secretsKeyPath`, in its order. */
  keyIds: list(text()),
  /** Id of the key that encrypts new secrets; empty if they are stored in clear. */
  activeKeyId: text(),
  /** Number of secrets that this key has not encrypted yet. */
  outdated: integer(),
  /** Users whose previous password is still valid. */
  usersWithOldPassword: list(text())
}
/** How a member protects its secrets. */
export interface SecretsStatus extends BeanOf<typeof statusFields> {}
/** @internal */
export const SecretsStatus: Bean<SecretsStatus> = bean('SecretsStatus', statusFields)
