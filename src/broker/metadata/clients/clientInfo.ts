import { type Clock, extended } from '../../../platform/index.ts'
import type { Connection } from '../../../remoting/index.ts'
import { QuotaUsage } from '../../../store/index.ts'
import { type FairLimit, type FairLimits, hostOf, STATE_FULL } from '../../core/limits/index.ts'
import { LimitReachedError } from '../topics/index.ts'

/** Maximum number of producer groups, and of consumer groups, that one connection may register. */
export const groupsOfConnectionMax = 1_000
/** Longest client id and group name. RocketMQ has the same limit for groups. */
export const nameCharactersMax = 255

/** A client process on one connection, according to its last heartbeat. */
export interface ClientInfo extends Registrant {
  readonly connection: Connection
  /** Monotonic clock, ms. */
  lastHeartbeatMs: number
  /** Wall clock, ms since 1970; shown in lists. */
  lastHeartbeatWallMs: number
  /** Monotonic times of its first heartbeat, and of its last query for the group's members, ms. */
  readonly joinedMs: number
  rebalancedMs?: number
  /** Whether it pops, and has reported a `maxReconsumeTimes` of 0. */
  popsWithoutRetries?: boolean
}

/** Registrations of a connection, so that closing it only has to visit these. */
export interface ConnectionClients {
  readonly producerGroups: Set<string>
  readonly consumerGroups: Set<string>
}

/** Returns the registrations of a connection. Creates them on the first call. */
export function clientsOf(connection: Connection): ConnectionClients {
  connection.attachment ??= { producerGroups: new Set(), consumerGroups: new Set() }
  return connection.attachment as ConnectionClients
}

/** Throws LimitReachedError if a limit keeps the client of this connection out of the group. */
export function checkCapacity(
  group: string,
  groups: ReadonlySet<string>,
  members: ReadonlyMap<number, ClientInfo> | undefined,
  { connection, membersMax }: { connection: Connection; membersMax: number }
): void {
  if (group.length > nameCharactersMax)
    throw new LimitReachedError(
      `the name of a group has ${group.length} characters, the limit is ${nameCharactersMax}`
    )
  if (groups.size >= groupsOfConnectionMax && !groups.has(group))
    throw new LimitReachedError(`a connection may have ${groupsOfConnectionMax} groups`)
  if (members !== undefined && members.size >= membersMax && !members.has(connection.id))
    throw new LimitReachedError(
      `${group} has ${members.size} clients; raise maxClientsPerGroup (${membersMax}) for more`
    )
}

export interface Registrant {
  readonly clientId: string
  /** Access key of its heartbeats. */
  readonly user?: string
  /** The account whose quotas apply to it. */
  readonly account?: string
  /** Language code and version ordinal of the frame. */
  language: number
  version: number
  /** `<name>/<version>`, only of LedgerMQ's programs. */
  readonly userAgent?: string | undefined
}

/** Memory of a client's membership in a group, without its id. */
const MEMBER_BYTES = 600

/** Registrations by client id. */
export class ClientIndex {
  readonly #clients = new Map<string, Set<ClientInfo>>()
  readonly #bytes = new QuotaUsage()
  readonly #limit: FairLimit

  /** Registers their limit as `name`. */
  constructor(limits: FairLimits, name: string) {
    const memory = { unitBytes: 1, isForConsumers: true } as const
    this.#limit = limits.add({ name, ownedBy: 'client', usage: () => this.#bytes, memory })
  }

  /** Throws LimitReachedError if the client is not among the members, and memory is lacking. */
  admit(
    members: ReadonlyMap<number, ClientInfo> | undefined,
    client: Registrant,
    connection: Connection
  ): void {
    if (members?.has(connection.id) === true) return
    if (!this.#limit.admits(ownerOf(client, connection), MEMBER_BYTES))
      throw new LimitReachedError(STATE_FULL)
  }

  /** Records a heartbeat of a group's member, or adds the member. Returns whether it is new. */
  join(
    members: Map<number, ClientInfo>,
    client: Registrant,
    connection: Connection,
    clock: Clock
  ): boolean {
    const { clientId, language, version } = client
    const times = { lastHeartbeatMs: clock.monotonicMs(), lastHeartbeatWallMs: clock.wallMs() }
    const known = members.get(connection.id)
    if (known?.clientId === clientId) {
      Object.assign(known, { language, version }, times)
      return false
    }
    if (known !== undefined) this.remove(known)
    const info = extended(client, { connection, ...times, joinedMs: times.lastHeartbeatMs })
    members.set(connection.id, info)
    this.#bytes.add(ownerOf(info, connection), MEMBER_BYTES + clientId.length)
    this.#clients.set(clientId, (this.#clients.get(clientId) ?? new Set()).add(info))
    return true
  }

  /** Returns the clients that have been silent since before `beforeMs` (monotonic). */
  silentSince(beforeMs: number): ClientInfo[] {
    const silent: ClientInfo[] = []
    for (const registrations of this.#clients.values())
      for (const info of registrations) if (info.lastHeartbeatMs < beforeMs) silent.push(info)
    return silent
  }

  remove(info: ClientInfo): void {
    const registrations = this.#clients.get(info.clientId)
    if (registrations?.delete(info))
      this.#bytes.remove(ownerOf(info, info.connection), MEMBER_BYTES + info.clientId.length)
    if (registrations?.size === 0) this.#clients.delete(info.clientId)
  }

  /** Returns the members of all groups that have this id. */
  all(clientId: string): ClientInfo[] {
    return [...(this.#clients.get(clientId) ?? [])]
  }

  /** Returns the client's open connection with the newest heartbeat, in any group. */
  find(clientId: string): ClientInfo | undefined {
    let newest: ClientInfo | undefined
    for (const client of this.#clients.get(clientId) ?? [])
      if (
        !client.connection.closed &&
        client.lastHeartbeatMs >= (newest?.lastHeartbeatMs ?? Number.NEGATIVE_INFINITY)
      )
        newest = client
    return newest
  }
}

/** Returns the owner of what a client uses of a shared limit: its account, or else its host. */
export function ownerOf({ account }: Registrant, connection: Connection): string {
  return account || hostOf(connection.remoteAddress)
}
