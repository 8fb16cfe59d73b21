import type { Logger, OwnMachine } from '../platform/index.ts'
import type { Origin, RemotingCommand } from '../protocol/index.ts'
import type { Account, Decision } from './account.ts'
import type { PasswordGuesses } from './passwordGuesses.ts'
import type { RejectionTexts } from './rejectionTexts.ts'
import type { Rules } from './rules.ts'

/** The users of a server, or the accounts of 4.x. */
export interface Accounts {
  /**
   * Returns the same object until the user or its policies change, so that it can be compared;
   * undefined for an unknown name.
   */
  find(name: string): Account | undefined
  /** Returns whether a user of this name is on record, even as deleted. */
  hasExisted?(name: string): boolean
  /** Returns whether clients at this address need no account; 4.x only. */
  trusts(host: Buffer): boolean
  /** Calls the listener after each change of accounts, and possibly after other changes. */
  onChange(listener: () => void): void
}

export interface GateOptions {
  readonly accounts: Accounts
  readonly rules: Rules
  readonly cluster: string
  readonly words: RejectionTexts
  readonly logger: Logger
  /** The clients that may use an account with a sample secret. */
  readonly ownMachine: Pick<OwnMachine, 'has'>
  /** Codes that need no signature; null if no request needs one. */
  readonly unsigned: ReadonlySet<number> | null
  /** Codes that need no policy; null if no request needs one. */
  readonly exemptCodes: ReadonlySet<number> | null
  /** Called for each permission that a request from this address used. */
  readonly used?: (origin: Origin, decision: Decision) => void
  /**
   * Called for each request admitted by its address only. `user` is null for the global whitelist.
   */
  readonly trusted?: (origin: Origin, user: string | null) => void
  /** Without it, wrong passwords cause no pause. */
  readonly guesses?: PasswordGuesses
  /** Called for each rejection. */
  readonly denied?: (denial: Denial) => void
  /** Returns the group whose policy applies to a group name; by default that group itself. */
  readonly ownerOfGroup?: (name: string) => string
}

/** A request that the gate has rejected. */
export interface Denial {
  /** Has only its code and its account if a handler checked the permission. */
  readonly request: RemotingCommand
  readonly origin: Origin
  /** The topic or group for which a permission is missing, such as `Topic:Orders`. */
  readonly resource: string | null
  /** May be more detailed than the response. */
  readonly reason: string
  readonly isAuthenticated: boolean
  readonly response: RemotingCommand
}
