/**
 * The permission that a request needs, following the RocketMQAction and RocketMQResource
 * annotations of 5.5.1 and its `DefaultAuthorizationContextBuilder`. A request that RocketMQ leaves
 * open to every account requires permission here for the resources it reads or changes.
 * `src/access` decides.
 */
import type { RemotingCommand } from '../frames/command.ts'

export const ACTIONS = [
  'Pub',
  'Sub',
  'Create',
  'Update',
  'Delete',
  'Get',
  'List',
  'Backup'
] as const
export type Action = (typeof ACTIONS)[number]

export const RESOURCE_TYPES = ['Cluster', 'Namespace', 'Topic', 'Group'] as const
export type ResourceType = (typeof RESOURCE_TYPES)[number]

/** A topic, a group or the cluster, as a request names it. */
export interface Resource {
  readonly type: ResourceType
  readonly name: string
}

/** A resource that a request touches. Any one of the actions suffices. */
export interface AccessRequirement {
  readonly resource: Resource
  readonly actions: readonly Action[]
}

/** Resources that a request names in a list or in its body. */
export interface Named {
  readonly group?: string
  readonly topics?: readonly string[]
  /** Default: those of the rule. */
  readonly actions?: readonly Action[]
  /** Whether the topics come from receipt handles, and so may be the group's POP retry topics. */
  readonly byHandle?: true
}

/**
 * Permissions that a request needs. If a rule names no resource, any account suffices.
 *
 * Names in the request are checked before its handler runs. Resources that the handler looks up,
 * such as the topic of a message identified by its position, are checked with
 * `AccessGate.checkPermissions`.
 */
export interface Rule<Name extends string = string, Input extends unknown[] = [RemotingCommand]> {
  /** Any one of them suffices for each resource. */
  readonly actions: readonly Action[]
  /** Header field with the topic name. A trailing `?` makes it optional. */
  readonly topic?: Name | `${Name}?`
  /** Header field with the group's name, in the same way. */
  readonly group?: Name | `${Name}?`
  /** The cluster itself, all topics, or all groups. */
  readonly all?: 'Cluster' | 'Topic' | 'Group'
  /** Reads further names from fields or body. Throws ProtocolError for an unreadable body. */
  readonly more?: (...input: Input) => readonly Named[]
  /** Describes the checks of `more` or of the handler, for docs/reference/permissions.md. */
  readonly text?: string
  /**
   * For a name server: returns the rule that applies to accounts other than operators. Tools change
   * a topic at the brokers and then there, so whoever may do the first step may do the second.
   */
  readonly forTeams?: (request: RemotingCommand) => Rule | undefined
  /** Whether the cluster's reply topic is open to the clients of all topics. */
  readonly replies?: true
  /** Whether a server may send it for a user who has lost the permission, to end its work. */
  readonly cleansUp?: true
  /** Whether it only reports progress, so that the console shows it whatever its user may read. */
  readonly showsProgress?: true
  /** Whether not even an account is needed. */
  readonly open?: true
  /**
   * When the audit trail records an admitted request. By default it records all that do more than
   * read or consume. `once`: once an hour for each connection and resource.
   */
  readonly audit?: 'always' | 'never' | 'once' | ((request: RemotingCommand) => boolean)
}

export const PUB: readonly Action[] = ['Pub']
export const SUB: readonly Action[] = ['Sub']
export const GET: readonly Action[] = ['Get']
export const LIST: readonly Action[] = ['List']
export const CREATE: readonly Action[] = ['Create']
export const UPDATE: readonly Action[] = ['Update']
export const DELETE: readonly Action[] = ['Delete']
export const READ: readonly Action[] = ['Sub', 'Get']

export const unrestricted = { actions: [], open: true } as const
export const anyAccount = { actions: [] } as const
export const clusterGet = { actions: GET, all: 'Cluster' } as const
/** Also the default for codes without a rule, so that a missing rule fails closed. */
export const operators = { actions: UPDATE, all: 'Cluster' } as const
/** For the routine requests of servers to each other. */
export const servers = { ...operators, audit: 'never' } as const
export const consuming = { actions: SUB, topic: 'topic', group: 'consumerGroup' } as const
export const readsTopic = { actions: READ, topic: 'topic' } as const
/** Sends are not audited: each message names its sender in SENT_BY. */
export const sending = { actions: PUB, audit: 'never' } as const

export const OTHER_ACCOUNTS = '`Update` on the topic for those of other accounts'

/** Returns the names in a list field. */
export function namesIn(list: string | undefined, separator: string): string[] {
  return (list ?? '').split(separator).flatMap(name => name.trim() || [])
}
