import type { RemotingCommand } from '../protocol/index.ts'
import type { AccessRequirement, Action, ResourceType } from './model.ts'

/**
 * Permissions that a request needs. If a rule names no resource, any account suffices.
 *
 * Names in the request are checked before its handler runs. Resources that the handler looks up,
 * such as the topic of a message identified by its position, are checked with
 * `AccessGate.checkPermissions`.
 */
export interface Rule {
  /** Any one of them suffices for each resource. */
  readonly actions: readonly Action[]
  /** Header field with the topic name. A trailing `?` makes it optional. */
  readonly topic?: string
  /** Header field with the group's name, in the same way. */
  readonly group?: string
  /** The cluster itself, all topics, or all groups. */
  readonly all?: Exclude<ResourceType, 'Namespace'>
  /** Reads further names from fields or body. Throws ProtocolError for an unreadable body. */
  readonly more?: (request: RemotingCommand) => readonly AccessRequirement[]
  /** Describes the checks of `more` or of the handler, for docs/reference/permissions.md. */
  readonly text?: string
  /** Whether the cluster's reply topic is open to the clients of all topics. */
  readonly replies?: true
  /** Whether not even an account is needed. */
  readonly open?: true
  /**
   * When the audit trail records an admitted request. By default it records all that do more than
   * read or consume. `once`: once an hour for each connection and resource.
   */
  readonly audit?: 'always' | 'never' | 'once' | ((request: RemotingCommand) => boolean)
}

/** Rules of a server by request code. */
export type Rules = ReadonlyMap<number, Rule>

export const PUB: readonly Action[] = ['Pub']
/** Like PUB; without a policy for the topic, being a client of any other topic suffices. */
export const REPLY: readonly Action[] = ['Pub']
export const SUB: readonly Action[] = ['Sub']
export const GET: readonly Action[] = ['Get']
export const LIST: readonly Action[] = ['List']
export const CREATE: readonly Action[] = ['Create']
export const UPDATE: readonly Action[] = ['Update']
export const DELETE: readonly Action[] = ['Delete']
export const READ: readonly Action[] = ['Sub', 'Get']

export const unrestricted: Rule = { actions: [], open: true }
export const anyAccount: Rule = { actions: [] }
export const clusterGet: Rule = { actions: GET, all: 'Cluster' }
/**
 * The rule for operators, and the default for codes without a rule, so that a missing rule fails
 * closed.
 */
export const operators: Rule = { actions: UPDATE, all: 'Cluster' }
/** For the routine requests of servers to each other. */
export const servers: Rule = { ...operators, audit: 'never' }
