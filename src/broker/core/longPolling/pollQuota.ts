import type { Connection } from '../../../remoting/index.ts'
import { type MessageFilter, QuotaUsage } from '../../../store/index.ts'
import { type FairLimit, type FairLimits, hostOf } from '../limits/index.ts'

/** Maximum number of waiting polls per connection. */
const OF_CONNECTION_MAX = 16_384
/** Maximum total characters in the expressions of waiting polls. */
const CHARACTERS_MAX = 16_777_216
/** A compiled filter takes this many times the memory of its text. */
const FILTER_WEIGHT = 32

/** The parts of a request that limits count. They must not change while it waits. */
export interface PollCost {
  readonly connection: Connection
  readonly subscription: string | null
  readonly filter: MessageFilter | null
}

interface Client {
  readonly host: string
  polls: number
}

/** The quota for long polls. Client hosts get fair shares. */
export class PollQuota {
  readonly #hosts = new QuotaUsage()
  readonly #clients = new Map<number, Client>()
  readonly #limit: FairLimit
  #characters = 0

  /** `name` is the configuration key of the limit. */
  constructor(limits: FairLimits, name: string, max: () => number) {
    this.#limit = limits.add({ name, ownedBy: 'client', usage: () => this.#hosts, max })
  }

  /** Acquires a slot; returns false if a limit is reached. */
  acquire(poll: PollCost): boolean {
    const { id, remoteAddress } = poll.connection
    const client = this.#clients.get(id) ?? { host: hostOf(remoteAddress), polls: 0 }
    const weight = weightOf(poll)
    if (
      client.polls >= OF_CONNECTION_MAX ||
      this.#characters + weight > CHARACTERS_MAX ||
      !this.#limit.admits(client.host)
    )
      return false
    client.polls += 1
    this.#clients.set(id, client)
    this.#hosts.add(client.host)
    this.#characters += weight
    return true
  }

  release(poll: PollCost): void {
    const { id } = poll.connection
    const client = this.#clients.get(id)
    if (client === undefined) return
    client.polls -= 1
    if (client.polls === 0) this.#clients.delete(id)
    this.#hosts.remove(client.host)
    this.#characters -= weightOf(poll)
  }
}

function weightOf({ subscription, filter }: PollCost): number {
  const characters = subscription?.length ?? 0
  return filter === null ? characters : characters * FILTER_WEIGHT
}
