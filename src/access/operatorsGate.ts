import { type Logger, OwnMachine, type Platform } from '../platform/index.ts'
import type { InitialUser, Origin, RemotingCommand } from '../protocol/index.ts'
import { Account } from './account.ts'
import { type AuditFiles, AuditTrail, type HandlerResult } from './audit/trail.ts'
import { AccessGate } from './gate.ts'
import { PasswordGuesses } from './passwordGuesses.ts'
import { rejectionTexts5 } from './rejectionTexts.ts'
import type { Rules } from './rules.ts'

export interface OperatorsGateOptions {
  readonly users: readonly InitialUser[]
  readonly rules: Rules
  readonly platform: Platform
  readonly logger: Logger
  /** Name of the server in its audit events. */
  readonly server: string
  readonly auditFiles?: AuditFiles | undefined
}

/**
 * Access control and audit trail of a server that knows only the super users in its configuration,
 * such as a name server. Without users it allows everything.
 */
export class OperatorsGate {
  readonly #gate: AccessGate
  readonly #audit: AuditTrail

  constructor({ users, auditFiles: files, ...options }: OperatorsGateOptions) {
    const accounts = new Map(
      users.map(({ username: name, password: secretKey, previousPassword }) => [
        name,
        new Account({
          name,
          secretKey,
          previousSecretKey: previousPassword,
          isSuper: true,
          enabled: true,
          policies: null
        })
      ])
    )
    const exempt = accounts.size === 0 ? null : new Set<number>()
    this.#audit = new AuditTrail({ ...options, cluster: '', files })
    this.#gate = new AccessGate({
      accounts: { find: name => accounts.get(name), trusts: () => false, onChange: () => {} },
      rules: options.rules,
      cluster: '',
      words: rejectionTexts5,
      logger: options.logger,
      ownMachine: new OwnMachine(options.platform),
      unsigned: exempt,
      exemptCodes: exempt,
      guesses: new PasswordGuesses(options.platform.clock),
      denied: this.#audit.denied
    })
  }

  /** Handles a request if it is allowed. Returns its response or rejection. */
  pass(request: RemotingCommand, origin: Origin, handle: () => HandlerResult): HandlerResult {
    return this.#gate.throttled(
      request,
      origin,
      () =>
        this.#gate.rejection(request, origin) ??
        this.#audit.watch(request, origin.remoteAddress, handle)
    )
  }

  stop(): void {
    this.#audit.stop()
  }
}
