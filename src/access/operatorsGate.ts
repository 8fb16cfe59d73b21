import { type Logger, OwnMachine, type Platform } from '../platform/index.ts'
import {
  accessKeyOf,
  declarations,
  type InitialUser,
  isSignedWith,
  type Origin,
  previousPasswordAt,
  type RemotingCommand,
  UNSIGNED_BODY_BYTES_MAX
} from '../protocol/index.ts'
import { Account } from './account.ts'
import { type AuditFiles, AuditTrail, type HandlerResult } from './audit/trail.ts'
import { AccessGate } from './gate.ts'
import { PasswordGuesses } from './passwordGuesses.ts'
import { provenAccount } from './proof.ts'
import { rejectionTexts5 } from './rejectionTexts.ts'
import type { Rules } from './rules.ts'

/** The brokers' decision about a request; 'unknown' if none has made one. */
export type Verdict = 'allowed' | 'unknown' | { readonly refusal: string }

type Handle = (request: RemotingCommand) => HandlerResult

const NO_BROKER =
  'Only the accounts in the file of this server are valid now, because no leader of a broker group could check others.'

export interface OperatorsGateOptions {
  readonly users: readonly InitialUser[]
  readonly rules: Rules
  readonly platform: Platform
  readonly logger: Logger
  /** Name of the server in its audit events. */
  readonly server: string
  readonly auditFiles?: AuditFiles | undefined
  /** Decides about requests that prove no account of `users`. It must not reject. */
  readonly askBrokers?: (request: RemotingCommand, origin: Origin) => Promise<Verdict>
}

/**
 * Access control and audit trail of a server that stores only the super users in its
 * configuration, such as a name server. Without users it allows everything.
 */
export class OperatorsGate {
  readonly #gate: AccessGate
  readonly #audit: AuditTrail
  readonly #guesses: PasswordGuesses
  readonly #askBrokers: OperatorsGateOptions['askBrokers']

  constructor({ users, auditFiles: files, askBrokers, ...options }: OperatorsGateOptions) {
    this.#askBrokers = askBrokers
    this.#guesses = new PasswordGuesses(options.platform.clock)
    const { clock } = options.platform
    const accounts = new Map(
      users.map(user => {
        const common = {
          name: user.username,
          secretKey: user.password,
          isSuper: true,
          enabled: true,
          policies: null
        }
        const withPrevious = new Account({ ...common, previousSecretKey: user.previousPassword })
        const current = new Account(common)
        const find = (): Account =>
          previousPasswordAt(user, clock.wallMs()) === undefined ? current : withPrevious
        return [user.username, find]
      })
    )
    const exempt = accounts.size === 0 ? null : new Set<number>()
    this.#audit = new AuditTrail({ ...options, cluster: '', files })
    this.#gate = new AccessGate({
      accounts: { find: name => accounts.get(name)?.(), trusts: () => false, onChange: () => {} },
      rules: options.rules,
      cluster: '',
      words: rejectionTexts5,
      logger: options.logger,
      ownMachine: new OwnMachine(options.platform),
      unsigned: exempt,
      exemptCodes: exempt,
      guesses: this.#guesses,
      denied: this.#audit.denied
    })
  }

  /** Handles a request if it is allowed. Returns its response or rejection. */
  pass(request: RemotingCommand, origin: Origin, handle: Handle): HandlerResult {
    const isForBrokers = this.#mayAskBrokers(request)
    // The body is a view of the socket's buffer, which does not outlive this call.
    const kept = isForBrokers
      ? { ...request, body: request.body && Buffer.from(request.body) }
      : request
    const admit = (): HandlerResult =>
      this.#audit.watch(kept, origin.remoteAddress, () => handle(kept))
    return this.#gate.throttled(kept, origin, () => {
      const account = this.#gate.account(accessKeyOf(kept))
      if (isForBrokers && provenAccount(account, kept, isSignedWith) === null)
        return this.#passByBrokers(kept, origin, admit)
      return this.#gate.rejection(kept, origin) ?? admit()
    })
  }

  #mayAskBrokers(request: RemotingCommand): boolean {
    if (this.#askBrokers === undefined || !this.#gate.isOn) return false
    const { permission, needsFileAccount } = declarations.get(request.code)!
    if (permission.open === true || needsFileAccount === true) return false
    return accessKeyOf(request) !== '' && (request.body?.length ?? 0) <= UNSIGNED_BODY_BYTES_MAX
  }

  async #passByBrokers(
    request: RemotingCommand,
    origin: Origin,
    admit: () => HandlerResult
  ): Promise<RemotingCommand | null> {
    const name = accessKeyOf(request)
    // The brokers slow down guesses of their passwords. A guess of one in the file must delay the
    // next guess at once, and not only after their response.
    const isInFile = this.#gate.account(name) !== undefined
    if (isInFile) this.#guesses.failed(name, origin, true)
    const verdict = await this.#askBrokers!(request, origin)
    if (verdict === 'allowed') {
      if (isInFile) this.#guesses.retract(name, origin)
      return await admit()
    }
    const reason =
      verdict === 'unknown' ? `${rejectionTexts5.badSignature(name)} ${NO_BROKER}` : verdict.refusal
    return this.#gate.rejectUnproven(request, origin, reason)
  }

  stop(): void {
    this.#audit.stop()
  }
}
