/** Requests that change secrets (docs/operating/secrets.md). */
import { type Bean, type BeanOf, bean } from '../../json/bean.ts'
import { boolean, integer, list, text } from '../../json/schema.ts'

const PollerStatus: Bean<{ name: string; sequence: number; isCurrent: boolean }> = bean(
  'PollerStatus',
  {
    name: text(),
    /** Number of its last poll here. The broker with the highest one knows its state. */
    sequence: integer(),
    /** Whether it has applied all changes of accounts that this member has. */
    isCurrent: boolean()
  }
)

const statusFields = {
  /** Ids of the keys in the member's `secretsKeyPath`, in its order. */
  keyIds: list(text()),
  /** Id of the key that encrypts new secrets; empty if they are stored in clear. */
  activeKeyId: text(),
  /** Number of secrets that this key has not encrypted yet. */
  outdated: integer(),
  /** Users whose previous password is still valid. */
  usersWithOldPassword: list(text()),
  /** Other replaced secrets that the member accepts: `memberKey`, `raftPreviousSecret`. */
  oldSecrets: list(text()),
  /** Ids of the authorities in the member's `raftTlsCaPath`. */
  authorities: list(text()),
  /** Number of connections that have lost a permission, and are about to be closed. */
  closingConnections: integer(),
  /** The proxies and gateways that poll this member for changed accounts. */
  pollers: list(PollerStatus),
  /** Describes each name server that may accept a revoked password of the requested user. */
  nameServerProblems: list(text())
}
/** How a member protects its secrets. */
export interface SecretsStatus extends BeanOf<typeof statusFields> {}
/** @internal */
export const SecretsStatus: Bean<SecretsStatus> = bean('SecretsStatus', statusFields)
