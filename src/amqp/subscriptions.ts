import { isRejection } from '../client/index.ts'
import { ITSELF } from '../client/parts.ts'
import {
  type Feed,
  type GatewayStorage,
  type Member,
  SessionShares,
  type SubscriptionStart
} from '../gateway/index.ts'
import { type Clock, type Logger, reasonOf, type Timer } from '../platform/index.ts'
import {
  type GatewayEvent,
  JMS_DURABLE_SPACE,
  JMS_SHARED_SPACE,
  ResponseCode
} from '../protocol/index.ts'
import { OVER_QUOTA, UNAUTHORIZED } from './access.ts'
import { subscriptionGroup } from './addresses.ts'
import { inUseError, LinkError } from './linkError.ts'

/** How long another gateway may take over from one that crashed or stopped, ms. */
const LEASE_MS = 120_000
const RENEW_MS = 30_000
/**
 * Suffix of the groups of non-durable subscriptions, because a durable one may have the same name.
 */
const SHARED = '-shared'
/** Values begin with their version. */
const VERSION = '1'
/** Approximate characters that a subscription writes when it begins, besides its selector. */
const BEGIN_LENGTH = 1_024

export interface Definition {
  readonly topic: string
  readonly selector: string
  /** The user who owns it; empty without access control. */
  readonly user: string
}

interface Stored extends Omit<Definition, 'user'> {
  /** A subscription without a user is claimed by the next user who subscribes to its topic. */
  readonly user?: string
  /** Consumer group, which stays when the subscription gets a user. */
  readonly group?: string
  /** Wall-clock time of the subscription, ms. Queues that appear later are read from then on. */
  readonly sinceMs?: number
}

export interface FeedMembership {
  readonly feed: Feed
  /** `isClosed` means that the client closed its consumer, rather than lost its connection. */
  readonly leave: (isClosed: boolean) => void
}

export interface SubscriptionsHost {
  readonly clock: Clock
  readonly logger: Logger
  readonly home: GatewayStorage
  /** Identifies this gateway. */
  readonly id: string
  /**
   * Returns the feed of a subscription's group. `ended` is called when the feed of a non-durable
   * subscription is closed; it is null for durable ones.
   */
  group(
    member: Member,
    topic: string,
    subscribed: SubscriptionStart,
    ended: (() => void) | null
  ): FeedMembership
  /** Deletes the group and its messages on all brokers. */
  deleteGroup(member: Member, topic: string): Promise<void>
}

/**
 * Named subscriptions. Each is a consumer group. Its definition is stored in the log, so that any
 * gateway can serve it.
 */
export class Subscriptions {
  readonly #host: SubscriptionsHost
  /**
   * Shared subscriptions that are not durable and have consumers here, by group and topic; resolved
   * when they begin.
   */
  readonly #nonDurable = new Map<string, Promise<SubscriptionStart>>()
  /** Their users, and the wall-clock times at which they began, ms. */
  readonly #leases = new Map<string, { readonly user: string; sinceMs: number }>()
  /** Non-durable shared subscriptions that are ending. */
  readonly #ending = new Map<string, Promise<void>>()
  /** Subscriptions with consumers here: durable ones by key, others by key and user. */
  readonly #used = new Map<string, { readonly definition: Definition; consumers: number }>()
  /** The records of the durable ones, which are stored again after a fork (R-F11). */
  readonly #records = new Map<string, Stored>()
  readonly #shares: SessionShares
  readonly #renewing: Timer
  #isClosed: boolean = false

  constructor(host: SubscriptionsHost) {
    this.#host = host
    this.#shares = new SessionShares(host.home, host)
    host.home.onFenced = () => {
      for (const [key, stored] of this.#records) void this.#store(key, stored)
    }
    this.#renewing = host.clock.every(RENEW_MS, () => {
      for (const used of this.#nonDurable.keys()) void this.#renewLease(used)
      // An empty change reveals a fork.
      if (this.#records.size > 0) void this.#put(JMS_DURABLE_SPACE, '', ITSELF)
    })
  }

  /** Leaves the subscriptions to other gateways. */
  close(): void {
    this.#isClosed = true
    this.#renewing.cancel()
  }

  /** Returns the subscription's definition, or null if there is no such subscription. */
  async find(key: string): Promise<Stored | null> {
    const value = await this.#host.home.read(JMS_DURABLE_SPACE, key)
    return value === undefined ? null : parse(value)
  }

  /**
   * Another topic or selector makes it a new subscription (Jakarta Messaging 3.1, 8.3.3). Rejects
   * with a LinkError if the old one has consumers, or belongs to another user. Users do not share
   * subscriptions that are not durable.
   */
  async join(key: string, definition: Definition, isDurable: boolean): Promise<FeedMembership> {
    // Check this before the subscription counts as in use, which would lock its owner out.
    const before = isDurable && definition.user !== '' ? await this.find(key) : null
    if (before !== null && !belongsTo(before, definition.user)) throw otherUserError()
    const usedKey = isDurable ? key : JSON.stringify([key, definition.user])
    const used = this.#used.get(usedKey) ?? { definition, consumers: 0 }
    if (used.definition.user !== definition.user) throw otherUserError()
    const { topic, selector } = used.definition
    if (topic !== definition.topic || selector !== definition.selector)
      throw inUseError('the subscription has consumers with another topic or selector')
    this.#used.set(usedKey, used)
    used.consumers += 1
    const left = (): void => {
      used.consumers -= 1
      if (used.consumers > 0) return
      this.#used.delete(usedKey)
      this.#records.delete(usedKey)
    }
    try {
      const { feed, leave } = await this.#join(key, definition, isDurable)
      return {
        feed,
        leave: isClosed => {
          left()
          leave(isClosed)
        }
      }
    } catch (error) {
      left()
      throw error
    }
  }

  async #join(key: string, definition: Definition, isDurable: boolean): Promise<FeedMembership> {
    const durableGroup = groupOf(key, definition)
    const { topic, selector, user } = definition
    if (!isDurable) {
      const group = `${durableGroup}${SHARED}`
      const used = `${group} ${topic}`
      if (!this.#nonDurable.has(used)) await this.#checkStorage(definition)
      const subscribed = await this.#begin(used, user)
      return this.#host.group({ group, user }, topic, subscribed, () => this.#end(used, user))
    }
    const before = await this.find(key)
    if (before !== null) {
      // The user was checked for its own topic only.
      const mayChange = user === '' || before.user === user || before.topic === topic
      if (!belongsTo(before, user) || !mayChange) throw otherUserError()
      if (before.topic === topic && before.selector === selector) {
        const group = groupOf(key, before)
        this.#records.set(key, before)
        if (!before.user && user !== '')
          await this.#store(key, { ...before, user, group }, 'TAKE_OVER_SUBSCRIPTION')
        return this.#host.group({ group, user }, topic, before.sinceMs ?? 'now', null)
      }
    }
    await this.#checkQuota(user)
    await this.#checkStorage(definition)
    if (before !== null)
      await this.#host.deleteGroup({ group: groupOf(key, before), user }, before.topic)
    const sinceMs = this.#host.clock.wallMs()
    const stored = { topic, selector, sinceMs, user, group: durableGroup }
    await this.#store(key, stored, 'CREATE_SUBSCRIPTION')
    const membership = this.#host.group({ group: durableGroup, user }, topic, 'now', null)
    // The client gets this error, so it would never remove the subscription.
    await membership.feed.opened.catch(async (error: unknown) => {
      if (isRejection(error, ResponseCode.FLOW_CONTROL))
        await this.remove(key, stored, user).catch(() => {})
    })
    return membership
  }

  /** Rejects with a LinkError if the user's subscriptions take as much space as is still free. */
  async #checkQuota(user: string): Promise<void> {
    const { home } = this.#host
    let length = 0
    await home.readAll(JMS_DURABLE_SPACE, (key, value) => {
      if ((parse(value).user ?? '') === user) length += Buffer.byteLength(key + value)
    })
    // An empty change refreshes the free space, because others may have freed space.
    if (length >= home.freeLength) await this.#put(JMS_DURABLE_SPACE, '', user)
    if (!this.#shares.admits(user, length))
      throw new LinkError('the quota for durable subscriptions is exhausted: remove some', {
        condition: OVER_QUOTA
      })
  }

  /** Rejects with a LinkError if the user has reached its quota of stored bytes. */
  async #checkStorage({ user, selector }: Definition): Promise<void> {
    if (await this.#host.home.admits(user, BEGIN_LENGTH + selector.length)) return
    throw new LinkError(`the account ${user} may store no more`, { condition: OVER_QUOTA })
  }

  async #store(key: string, stored: Stored, event?: GatewayEvent): Promise<void> {
    this.#records.set(key, stored)
    const value = `${VERSION} ${JSON.stringify(stored)}`
    await this.#put(JMS_DURABLE_SPACE, key, stored.user ?? '', value, event)
  }

  /** Stores a value, or removes the key if there is none. */
  #put(space: string, key: string, account: string, value?: string, event?: GatewayEvent) {
    return this.#host.home.change({ space, key, account, value, event })
  }

  /** Begins a non-durable subscription, unless it already has consumers. */
  async #begin(used: string, user: string): Promise<SubscriptionStart> {
    while (this.#ending.has(used)) await this.#ending.get(used)
    let begun = this.#nonDurable.get(used)
    if (begun === undefined) {
      const lease = { user, sinceMs: this.#host.clock.wallMs() }
      this.#leases.set(used, lease)
      begun = this.#renewLease(used).then(async () => {
        const sinceMs = await this.#deleteIfUnused(used, user)
        if (sinceMs === null) return 'now'
        lease.sinceMs = sinceMs
        await this.#renewLease(used)
        return sinceMs
      })
      this.#nonDurable.set(used, begun)
    }
    return begun
  }

  #end(used: string, user: string): void {
    this.#nonDurable.delete(used)
    this.#leases.delete(used)
    if (this.#isClosed) return
    const ending = this.#put(JMS_SHARED_SPACE, this.#keyOf(used), user)
      .then(() => this.#deleteIfUnused(used, user))
      .catch((error: unknown) => {
        // Its next consumer deletes the group first.
        if (!this.#isClosed)
          this.#host.logger.warn('LMQ6305: Could not delete an ended subscription', {
            subscription: used,
            reason: reasonOf(error)
          })
      })
      .then(() => void this.#ending.delete(used))
    this.#ending.set(used, ending)
  }

  #keyOf(used: string): string {
    return `${used} ${this.#host.id}`
  }

  async #renewLease(used: string): Promise<void> {
    const lease = this.#leases.get(used)
    if (lease === undefined) return
    const value = `${this.#host.clock.wallMs() + LEASE_MS} ${lease.sinceMs}`
    await this.#put(JMS_SHARED_SPACE, this.#keyOf(used), lease.user, value)
  }

  /**
   * Deletes the group and its offsets, unless another gateway has consumers. Resolves to the
   * wall-clock time at which those began, ms, or null if there are none.
   */
  async #deleteIfUnused(used: string, user: string): Promise<number | null> {
    const { home, clock, logger } = this.#host
    const nowMs = clock.wallMs()
    const own = this.#keyOf(used)
    const [group, topic] = used.split(' ') as [string, string]
    const begins: number[] = []
    const expiredKeys: string[] = []
    await home.readAll(JMS_SHARED_SPACE, (key, value) => {
      if (key === own) return
      const [untilMs = 0, sinceMs = nowMs] = value.split(' ').map(Number)
      if (untilMs < nowMs) expiredKeys.push(key)
      else if (key.startsWith(`${group} `)) begins.push(sinceMs)
    })
    await Promise.all(expiredKeys.map(key => this.#put(JMS_SHARED_SPACE, key, ITSELF)))
    if (begins.length > 0) return Math.min(...begins)
    try {
      await this.#host.deleteGroup({ group, user }, topic)
    } catch (error) {
      // An unreachable broker must not keep consumers from using the others.
      const reason = reasonOf(error)
      logger.warn('LMQ6306: A subscription may deliver old messages', { group, reason })
    }
    return null
  }

  /** Throws a LinkError if a durable subscription has consumers. */
  checkUnused(key: string): void {
    if (this.#used.has(key)) throw inUseError('the subscription has consumers')
  }

  /** Removes a subscription for a user, unless its owner has changed since `found`. */
  async remove(key: string, found: Stored, user: string): Promise<void> {
    const known = await this.find(key)
    if (known === null || known.user !== found.user) return
    this.#records.delete(key)
    await this.#put(JMS_DURABLE_SPACE, key, user, undefined, 'DELETE_SUBSCRIPTION')
    await this.#host.deleteGroup({ group: groupOf(key, known), user }, known.topic)
  }
}

function parse(value: string): Stored {
  return JSON.parse(value.slice(VERSION.length + 1)) as Stored
}

function otherUserError(): LinkError {
  return new LinkError('the subscription belongs to another user', { condition: UNAUTHORIZED })
}

/** Returns whether the user may use the subscription. Without access control, every client may. */
export function belongsTo({ user: owner = '' }: Stored, user: string): boolean {
  return owner === '' || user === '' || owner === user
}

function groupOf(key: string, { topic, selector, user = '', group }: Stored): string {
  return group ?? subscriptionGroup(key, topic, selector, user)
}
