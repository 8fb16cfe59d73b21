import type { ClientCredentials } from '../gateway/index.ts'

/** Permissions of a connected client. They are valid until its user changes. */
export class Account {
  /** User name; empty if the brokers have no access control. */
  readonly name: string
  /** null if the brokers have no access control. */
  readonly claimant: ClientCredentials | null
  /** Decisions on reading by RocketMQ topic. */
  readonly readable = new Map<string, boolean>()
  /** RocketMQ topics to which it may publish. */
  readonly writable = new Set<string>()
  /** `AccessCheck.changes` before the client was authenticated. */
  readonly sinceChange: number

  constructor(name: string, claimant: ClientCredentials | null, sinceChange: number) {
    this.sinceChange = sinceChange
    this.name = name
    this.claimant = claimant
  }
}
