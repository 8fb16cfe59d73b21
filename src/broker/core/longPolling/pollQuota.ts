import type { MemoryShare } from '../../../platform/index.ts'
import type { Connection } from '../../../remoting/index.ts'
import { type MessageFilter, QuotaUsage } from '../../../store/index.ts'
import { type FairLimit, type FairLimits, hostOf } from '../limits/index.ts'

/** Maximum number of waiting polls per connection and account. */
const POLLS_PER_CONNECTION_MAX = 16_384
/** Maximum total characters in the expressions of waiting polls. One client may use half. */
const CHARACTERS_MAX = 33_554_432
/** Approximate memory of a waiting poll, without its expression. */
const POLL_BYTES = 400
/** A compiled filter takes this many times the memory of its text. */
const FILTER_WEIGHT = 32

/** The parts of a request that limits count. They must not change while it waits. */
export interface PollCost {
  readonly connection: Connection
  /** Empty without access control. */
  readonly account: string
  readonly subscription: string | null
  readonly filter: MessageFilter | null
}

/** The polls of one account on one connection. Followers and proxies have many accounts on one. */
interface Client {
  readonly owner: string
  polls: number
}

/** The quota for long polls. Accounts get fair shares; without access control, hosts do. */
export class PollQuota {
  readonly #polls = new QuotaUsage()
  readonly #characters = new QuotaUsage()
  readonly #clients = new Map<number | string, Client>()
  readonly #pollLimit: FairLimit
  readonly #characterLimit: FairLimit

  /** Registers the limit `name`. Polls get at most half of `share`, expressions a quarter. */
  constructor(limits: FairLimits, name: string, configured: () => number, share?: MemoryShare) {
    const bytes = share?.limitBytes ?? Number.POSITIVE_INFINITY
    const pollsMax = Math.ceil(bytes / 2 / POLL_BYTES)
    const charactersMax = Math.min(CHARACTERS_MAX, Math.ceil(bytes / 4))
    const max = (): number => Math.min(configured(), pollsMax)
    share?.track(() => this.#polls.total * POLL_BYTES + this.#characters.total)
    this.#pollLimit = limits.add({ name, ownedBy: 'client', usage: () => this.#polls, max })
    this.#characterLimit = limits.add({
      name: `${name} (expressions)`,
      ownedBy: 'client',
      usage: () => this.#characters,
      max: () => charactersMax
    })
  }

  /** Acquires a slot; returns false if a limit is reached. */
  acquire(poll: PollCost): boolean {
    const key = keyOf(poll)
    const client = this.#clients.get(key) ?? {
      owner: poll.account || hostOf(poll.connection.remoteAddress),
      polls: 0
    }
    const weight = weightOf(poll)
    if (
      client.polls >= POLLS_PER_CONNECTION_MAX ||
      (weight > 0 && !this.#characterLimit.admitsAll(client.owner, weight)) ||
      !this.#pollLimit.admits(client.owner)
    )
      return false
    client.polls += 1
    this.#clients.set(key, client)
    this.#polls.add(client.owner)
    if (weight > 0) this.#characters.add(client.owner, weight)
    return true
  }

  release(poll: PollCost): void {
    const key = keyOf(poll)
    const client = this.#clients.get(key)
    if (client === undefined) return
    client.polls -= 1
    if (client.polls === 0) this.#clients.delete(key)
    this.#polls.remove(client.owner)
    this.#characters.remove(client.owner, weightOf(poll))
  }
}

function keyOf({ connection, account }: PollCost): number | string {
  return account === '' ? connection.id : `${connection.id} ${account}`
}

function weightOf({ subscription, filter }: PollCost): number {
  const characters = subscription?.length ?? 0
  return filter === null ? characters : characters * FILTER_WEIGHT
}
