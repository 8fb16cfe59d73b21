import type { Platform } from '../../../platform/index.ts'
import {
  ByteRange,
  dlqTopic,
  findProperty,
  getPhysicalOffset,
  getStoreTimestamp,
  getTopicRange,
  isGroupTopic,
  isHoldingTopic,
  MessageProperty,
  retryTopic,
  SENT_BY,
  SENT_FOR
} from '../../../protocol/index.ts'
import { type MessageInput, QuotaUsage, type Store } from '../../../store/index.ts'
import type { LiveConfig } from '../../config/index.ts'
import type { LeaderTerm } from '../leaderTerm.ts'
import type { OwnersView } from '../limits/index.ts'
import type { AccountUsage, Overdraft, QuotaRejection } from './accountUsage.ts'
import { DiskShare, SHARE_FACTOR } from './diskShare.ts'
import { Ledger } from './ledger.ts'
import { Owners, ownerOfTopic } from './owners.ts'

export interface StorageHost {
  readonly platform: Platform
  readonly config: LiveConfig
  readonly store: Store
}

const SENT_BY_NAME = Buffer.from(SENT_BY)
const SENT_FOR_NAME = Buffer.from(SENT_FOR)
const RETRY_TOPIC = Buffer.from(MessageProperty.RETRY_TOPIC)
const REAL_TOPIC = Buffer.from(MessageProperty.REAL_TOPIC)

/**
 * Consumers must continue when sends are rejected, so retries may exceed a quota by this factor.
 */
const RETRY_QUOTA_FACTOR = 1.1
const RETRY_SHARE_FACTOR = 4 * SHARE_FACTOR
const REVIEW_MS = 1_000
const MS_PER_HOUR = 3_600_000

/** The log usage of all accounts during one leader term. */
export class AccountStorage {
  readonly topics: Owners
  readonly groups: Owners
  readonly ledger: Ledger
  readonly #disk: DiskShare
  readonly #broker: StorageHost
  readonly #usageOf: (account: string) => AccountUsage | null
  /** Retry and dead-letter topics by account; null if they must be counted again. */
  #groupTopics: QuotaUsage | null = null
  readonly #range = new ByteRange()

  constructor(
    broker: StorageHost,
    term: LeaderTerm,
    usageOf: (account: string) => AccountUsage | null
  ) {
    const { store, config } = broker
    const { clock } = broker.platform
    this.#broker = broker
    this.#usageOf = usageOf
    this.topics = new Owners('topics', store, term, clock)
    this.groups = new Owners('groups', store, term, clock)
    this.ledger = new Ledger(store, term, clock)
    this.#disk = new DiskShare({
      store,
      clock,
      ledger: this.ledger,
      readerOf: (topic, group) =>
        group === null
          ? (this.ownerOfTopic(topic) ?? null)
          : (this.groups.of(group) ?? this.ownerOfTopic(topic) ?? ''),
      quotaOf: account => usageOf(account)?.limits.storedBytes ?? Number.POSITIVE_INFINITY
    })
    term.onEnd(store.onAppend((message, bytes) => this.#appended(message, bytes)))
    term.every(REVIEW_MS, () => {
      this.#groupTopics = null
      this.topics.review()
      this.groups.review()
      this.ledger.review(config.values.fileReservedTime * MS_PER_HOUR)
    })
    // A search fails if its segment is deleted meanwhile. The last result stays in effect.
    void term.periodic(REVIEW_MS, () => this.#disk.review().catch(() => {})).run()
  }

  /**
   * Returns why the account may not store this many more bytes; null if it may. An `overdraft` may
   * exceed its quota, but not its share of the disk, which protects other accounts' messages.
   */
  rejection(
    usage: AccountUsage,
    more: number,
    isRetry: boolean,
    overdraft?: Overdraft
  ): QuotaRejection | null {
    const bytes = this.ledger.of(usage.name) + more
    const isOver = bytes > usage.limits.storedBytes * (isRetry ? RETRY_QUOTA_FACTOR : 1)
    if (isOver && (overdraft === undefined || !usage.overdraws(overdraft, more))) {
      // The next leader must reject it too.
      this.ledger.save(usage.name)
      return usage.reject('storedBytes')
    }
    if (
      usage.isSuper ||
      this.#disk.admits(usage, bytes, isRetry ? RETRY_SHARE_FACTOR : SHARE_FACTOR) ||
      !this.#broker.config.values.protectUnconsumedMessages
    )
      return null
    return usage.reject(
      'disk',
      'has used up its share of the disk: more would delete unconsumed messages of other accounts'
    )
  }

  /** Returns whether the account has reached its quota, or its share of the disk. */
  isFull(usage: AccountUsage): boolean {
    const bytes = this.ledger.of(usage.name)
    return bytes >= usage.limits.storedBytes || !this.#disk.admits(usage, bytes, SHARE_FACTOR)
  }

  /** Counts bytes that the log has accepted for an account. */
  add(usage: AccountUsage, bytes: number): void {
    this.ledger.add(usage.name, bytes, usage.limits.storedBytes)
    this.#disk.recordFirstMessage(usage.name)
  }

  /** Returns the owners of groups, or of topics including retry and dead-letter topics. */
  ownersOf(kind: 'topics' | 'groups'): OwnersView {
    if (kind === 'groups') return this.groups
    return {
      of: topic => this.ownerOfTopic(topic),
      namesOf: account => [
        ...this.topics.namesOf(account),
        ...[...this.groups.namesOf(account)].flatMap(group => [dlqTopic(group), retryTopic(group)])
      ]
    }
  }

  ownerOfTopic(topic: string): string | undefined {
    return ownerOfTopic(this, topic)
  }

  /** Returns how many retry and dead-letter topics the owner of this one had a moment ago. */
  groupTopicsWith(topic: string): number {
    const owner = this.ownerOfTopic(topic)
    if (owner === undefined) return 0
    if (this.#groupTopics === null) {
      this.#groupTopics = new QuotaUsage()
      for (const name of this.#broker.store.tables.topics.keys())
        if (isGroupTopic(name)) this.#groupTopics.add(this.ownerOfTopic(name) ?? '')
    }
    return this.#groupTopics.of(owner)
  }

  /**
   * Counts a message. One that waits for its delivery counts twice, because its copy cannot be
   * rejected any more. The copy then replaces the second charge.
   */
  #appended(message: MessageInput, bytes: number): void {
    const { topic, original } = message
    const waits = isHoldingTopic(topic)
    const hasWaited = original !== undefined && isHoldingTopic(this.#topicOf(original))
    const usage = this.#usageOf(message.account || this.#payerOf(message, waits) || '')
    if (usage === null) return
    if (hasWaited && this.#isCounted(original))
      this.ledger.refund(usage.name, getPhysicalOffset(original, 0), original.length)
    this.add(usage, waits ? 2 * bytes : bytes)
  }

  #isCounted(stored: Uint8Array): boolean {
    const { store, config } = this.#broker
    const ageMs = store.storeClock.storeMs() - getStoreTimestamp(stored, 0)
    return (
      getPhysicalOffset(stored, 0) >= store.tables.trim.position &&
      ageMs < config.values.fileReservedTime * MS_PER_HOUR
    )
  }

  /**
   * Returns the account to charge for a message that the broker stores by itself. Retries and dead
   * letters are charged to the consumer, all other copies to the sender.
   */
  #payerOf({ topic, properties }: MessageInput, waits: boolean): string | undefined {
    const realTopic = waits ? (this.#property(properties, REAL_TOPIC) ?? topic) : topic
    const owner = this.ownerOfTopic(realTopic)
    if (isGroupTopic(realTopic)) return owner
    return (
      this.#property(properties, SENT_FOR_NAME) ??
      this.#property(properties, SENT_BY_NAME) ??
      owner ??
      this.ownerOfTopic(this.#property(properties, RETRY_TOPIC) ?? '')
    )
  }

  #topicOf(stored: Uint8Array): string {
    getTopicRange(stored, 0, this.#range)
    return this.#text(stored)
  }

  #property(properties: Uint8Array, name: Buffer): string | undefined {
    const isThere = findProperty(properties, 0, properties.length, name, this.#range)
    return isThere ? this.#text(properties) : undefined
  }

  #text({ buffer, byteOffset }: Uint8Array): string {
    const { start, end } = this.#range
    return Buffer.from(buffer, byteOffset + start, end - start).toString()
  }
}
