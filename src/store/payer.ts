/** The payers of writes. The log does not store them. */
import type { MessageInput } from './messageInput.ts'

/**
 * Names an account: directly, else by a consumer group, else by a topic. A message names its
 * sender, and a retry its group.
 */
export type Party = {
  readonly account?: string | undefined
  readonly group?: string
  readonly topic?: string
  readonly properties?: Uint8Array
  /** Its part of a shared write, relative to the others; above 0, and 1 by default. */
  readonly weight?: number
} & ({ readonly account: string } | { readonly group: string } | { readonly topic: string })

/**
 * The parties of a list share a write. A command of a single `account` is rejected as `busy` if
 * that floods the log beyond its quota. Other writes slow the account's deliveries instead.
 */
export type Payer = Party | readonly Party[]

/** Pays for the work of operators and of the brokers themselves, which no client can repeat. */
export const CLUSTER: Party = { account: '' }

/** Returns the same payer, for a command that no quota may reject. */
export function mandatory(payer: Payer): readonly Party[] {
  return 'length' in payer ? payer : [payer]
}

/** Sees each byte that the leader accepts for the log. It must not write itself. */
export interface Meter {
  /** Returns whether a command of this size may be written. */
  admits(payer: Payer, bytes: number): boolean
  /** Charges `bytes` of commands and entry headers, and a message of `size` bytes if given. */
  charge(payer: Payer, bytes: number, message?: MessageInput, size?: number): void
}
