import type { RemotingCommand } from '../protocol/index.ts'
import type { Action, Need, ResourceType } from './model.ts'

/**
 * Permissions that a request needs. A request whose rule names nothing needs an account only.
 *
 * Names in the request are checked before its handler runs. What the handler looks up, such as the
 * topic of a message that is named by its position, it has checked by `AccessGate.lack`.
 */
export interface Rule {
  /** Any one of them suffices, for each thing. */
  readonly actions: readonly Action[]
  /** Header field with the topic's name. With `?` at its end, the request may lack it. */
  readonly topic?: string
  /** Header field with the group's name, in the same way. */
  readonly group?: string
  /** The cluster as such, all topics, or all groups. */
  readonly all?: Exclude<ResourceType, 'Namespace'>
  /** Reads further names from fields or body. Throws ProtocolError for an unreadable body. */
  readonly more?: (request: RemotingCommand) => readonly Need[]
  /** Describes the checks of `more` or of the handler, for docs/reference/permissions.md. */
  readonly text?: string
  /** Whether the cluster's reply topic is open to the clients of all topics. */
  readonly replies?: true
  /** Whether not even an account is needed. */
  readonly open?: true
}

/** Rules of a server by request code. */
export type Rules = ReadonlyMap<number, Rule>

export const PUB: readonly Action[] = ['Pub']
/** As PUB; without a policy for the topic, it suffices to be a client of any other. */
export const REPLY: readonly Action[] = ['Pub']
export const SUB: readonly Action[] = ['Sub']
export const GET: readonly Action[] = ['Get']
export const LIST: readonly Action[] = ['List']
export const CREATE: readonly Action[] = ['Create']
export const UPDATE: readonly Action[] = ['Update']
export const DELETE: readonly Action[] = ['Delete']
export const READ: readonly Action[] = ['Sub', 'Get']

export const anybody: Rule = { actions: [], open: true }
export const anyAccount: Rule = { actions: [] }
export const clusterGet: Rule = { actions: GET, all: 'Cluster' }
/** Rule of operators; also of every code that has none, so that a forgotten rule opens nothing. */
export const operators: Rule = { actions: UPDATE, all: 'Cluster' }
