/**
 * Decides from the clients' history alone which messages are owed, and judges each deletion and
 * each rejection for space. See docs/internals/durability.md, "Owed messages stay".
 */
import { DISK_BYTES } from '../availability/host.ts'

export const HOUR_MS = 3_600_000
/** The default of `fileReservedTime`, ms. */
const BROKER_RETENTION_MS = 72 * HOUR_MS
/** A topic may be rejected only if all debts together occupy this much. */
const REJECTED_FROM_BYTES = DISK_BYTES / 2
/** No shortage needs this much, so a class of messages that has more left could have covered it. */
const SHORTAGE_BYTES_MAX = DISK_BYTES / 5
/** A leader needs at most this long to notice a commit, unless it is disturbed, ms. */
const DECISION_MS = 3_000
/** A topic is accepted again within this time after its debt has shrunk, ms. */
const ACCEPTED_WITHIN_MS = 15_000

export interface TopicRules {
  readonly topic: string
  /** Its `reserve.time`; null if it has none. */
  readonly reserveHours: number | null
  /** Its only consumer group; null if it never has one. */
  readonly group: string | null
}

/** A message as its send has acknowledged it, or as a read has returned it. */
export interface Identity {
  readonly queueId: number
  readonly queueOffset: number
  readonly messageId: string
  readonly offsetMessageId: string
  /** Stands for its body. */
  readonly name: string
}

export interface Entry extends Identity {
  readonly bytes: number
  /** When its send began. */
  readonly sentMs: number
  /** When a commit past it began, and when one succeeded. */
  finishedMs?: number
  committedMs?: number
}

/** The state of the disks since the previous observation. */
export interface Circumstances {
  /** Whether one of them was nearly full. */
  readonly wasShort: boolean
  /** Whether no fault can have delayed a decision or its observation. */
  readonly isCalm: boolean
}

/** The classes of messages that may be deleted for space, in that order. */
const SPARE = ['consumed', 'unread', 'departed'] as const
type Standing = (typeof SPARE)[number] | 'expired' | 'owed'

interface Book extends TopicRules {
  /** The acknowledged messages that were not seen to be deleted. */
  entries: Entry[]
  /** When its group last began a commit that succeeded. */
  seenMs: number
  /** Whether its group has been away for too long at any time since the previous observation. */
  hasLeft: boolean
  decision: 'protected' | 'released' | null
  /** The last time at which its debt justified a rejection. */
  rejectableMs: number
}

export class Ledger {
  readonly #books = new Map<string, Book>()
  readonly #nowMs: () => number
  readonly #count: (what: string) => void

  /** `nowMs` includes skipped time. The methods throw if the cluster has broken a rule. */
  constructor(topics: readonly TopicRules[], nowMs: () => number, count: (what: string) => void) {
    this.#nowMs = nowMs
    this.#count = count
    const fresh = { seenMs: nowMs(), hasLeft: false, decision: null, rejectableMs: -Infinity }
    for (const rules of topics) this.#books.set(rules.topic, { ...rules, ...fresh, entries: [] })
  }

  /** Returns a topic's messages that were not seen to be deleted, oldest first. */
  entriesOf(topic: string): readonly Entry[] {
    return this.#book(topic).entries
  }

  acknowledged(topic: string, entry: Entry): void {
    this.#book(topic).entries.push(entry)
  }

  /** Records an operator's decision about the topic's group. */
  decided(topic: string, decision: 'protected' | 'released'): void {
    this.#book(topic).decision = decision
  }

  /** Records that the group begins a commit. Returns the function that records its success. */
  commits(topic: string, queueId: number, offset: number): () => void {
    const book = this.#book(topic)
    const calledMs = this.#nowMs()
    const passed = (): Entry[] =>
      book.entries.filter(each => each.queueId === queueId && each.queueOffset < offset)
    for (const entry of passed()) entry.finishedMs ??= calledMs
    return () => {
      book.hasLeft ||= this.#isAway(book)
      book.seenMs = calledMs
      for (const entry of passed()) {
        entry.finishedMs ??= calledMs
        entry.committedMs ??= this.#nowMs()
      }
    }
  }

  /** Judges the messages before each queue's first offset, which `minOffset` returns. */
  observe(minOffset: (topic: string, queueId: number) => number, around: Circumstances): void {
    const deleted = [...this.#books.values()].map(book => {
      const isGone = (each: Entry): boolean =>
        each.queueOffset < minOffset(book.topic, each.queueId)
      return [book, this.#remove(book, isGone)] as const
    })
    for (const [book, entries] of deleted) this.#judge(book, entries, around)
    for (const book of this.#books.values()) book.hasLeft = this.#isAway(book)
    this.#updateRejectable()
  }

  /** Judges the messages that a read has returned for the offsets [from, to) of a queue. */
  read(
    topic: string,
    { queueId, from, to }: { queueId: number; from: number; to: number },
    messages: readonly Identity[],
    around: Circumstances
  ): void {
    const book = this.#book(topic)
    const isMissing = (entry: Entry): boolean => {
      const { queueOffset } = entry
      if (entry.queueId !== queueId || queueOffset < from || queueOffset >= to) return false
      const found = messages.find(each => each.queueOffset === queueOffset)
      if (found !== undefined && textOf(topic, found) !== textOf(topic, entry))
        throw new Error(`${textOf(topic, entry)} is read as ${textOf(topic, found)}`)
      return found === undefined
    }
    // The other topics may have lost messages too, which only the next observation shows.
    this.#judge(book, this.#remove(book, isMissing), { ...around, isCalm: false })
  }

  /** Judges a send that was rejected for lack of space. */
  rejected(topic: string, remark: string): void {
    const book = this.#book(topic)
    this.#updateRejectable()
    if (this.#nowMs() > book.rejectableMs + ACCEPTED_WITHIN_MS) {
      const debts = [...this.#books.values()].map(each => `${each.topic} ${this.#owedBytes(each)}`)
      throw new Error(`rule 4: ${topic} is rejected, and the debts are ${debts}: ${remark}`)
    }
    if (!remark.includes(`releaseBacklog -g ${book.group} -t ${topic}`))
      throw new Error(`rule 4: the rejection of ${topic} names no remedy: ${remark}`)
    this.#count('sends rejected for their own debt')
  }

  #book(topic: string): Book {
    return this.#books.get(topic)!
  }

  #remove(book: Book, isGone: (entry: Entry) => boolean): Entry[] {
    const gone = new Set(book.entries.filter(isGone))
    if (gone.size > 0) book.entries = book.entries.filter(entry => !gone.has(entry))
    return [...gone]
  }

  #judge(book: Book, deleted: readonly Entry[], { wasShort, isCalm }: Circumstances): void {
    for (const entry of deleted) {
      const standing = this.#standing(book, entry)
      const what = `${textOf(book.topic, entry)} is ${standing}, and was deleted`
      this.#count(`deleted messages: ${standing}`)
      if (standing === 'owed') throw new Error(`rule 2: ${what}`)
      if (standing === 'expired') continue
      if (!wasShort) throw new Error(`rule 3: ${what} although the disks had space`)
      const better = isCalm ? this.#betterChoice(book, standing, deleted) : null
      if (better !== null) throw new Error(`rule 3: ${what} before ${better}`)
    }
  }

  /** Returns what should have been deleted instead; null if there is nothing. */
  #betterChoice(book: Book, standing: Standing, deleted: readonly Entry[]): string | null {
    const books = [...this.#books.values()]
    const earlier: readonly Standing[] = SPARE.slice(
      0,
      (SPARE as readonly Standing[]).indexOf(standing)
    )
    const spareBytes = sum(books, each => this.#settledBytes(each, earlier))
    if (spareBytes > SHORTAGE_BYTES_MAX) return `${spareBytes} bytes of ${earlier} messages`
    const ownBytes = sum([...book.entries, ...deleted], ({ bytes }) => bytes)
    const larger = books.find(
      each => this.#settledBytes(each, [standing]) > Math.max(SHORTAGE_BYTES_MAX, 3 * ownBytes)
    )
    return larger === undefined ? null : `the much larger ${larger.topic}`
  }

  /** Returns the bytes that have had one of these standings for long enough to be known. */
  #settledBytes(book: Book, standings: readonly Standing[]): number {
    const beforeMs = this.#nowMs() - DECISION_MS
    return sum(book.entries, entry => {
      const standing = this.#standing(book, entry)
      const sinceMs = standing === 'consumed' ? (entry.committedMs ?? Infinity) : entry.sentMs
      return standings.includes(standing) && sinceMs < beforeMs ? entry.bytes : 0
    })
  }

  #standing(book: Book, entry: Entry, isFinished = entry.finishedMs !== undefined): Standing {
    const ageMs = this.#nowMs() - entry.sentMs
    if (book.reserveHours !== null) {
      const reserveMs = book.reserveHours * HOUR_MS
      if (ageMs >= reserveMs) return 'expired'
      if (reserveMs > BROKER_RETENTION_MS) return 'owed'
    }
    if (book.group !== null && book.decision !== 'released' && !isFinished)
      return book.hasLeft || this.#isAway(book) ? 'departed' : 'owed'
    if (ageMs >= BROKER_RETENTION_MS) return 'expired'
    return book.group === null ? 'unread' : 'consumed'
  }

  #isAway({ decision, seenMs }: Book): boolean {
    return decision !== 'protected' && this.#nowMs() - seenMs > BROKER_RETENTION_MS
  }

  /** Returns an upper bound of a topic's debt. */
  #owedBytes(book: Book): number {
    return sum(book.entries, entry =>
      this.#standing(book, entry, entry.committedMs !== undefined) === 'owed' ? entry.bytes : 0
    )
  }

  #updateRejectable(): void {
    const debts = [...this.#books.values()].map(book => [book, this.#owedBytes(book)] as const)
    if (sum(debts, ([, bytes]) => bytes) < REJECTED_FROM_BYTES) return
    const [largest] = debts.sort((a, b) => b[1] - a[1])[0]!
    largest.rejectableMs = this.#nowMs()
  }
}

function textOf(topic: string, identity: Identity): string {
  const { name, queueId, queueOffset, messageId, offsetMessageId } = identity
  return `${name} (${topic}/${queueId}@${queueOffset}, ids ${messageId} and ${offsetMessageId})`
}

function sum<T>(items: readonly T[], count: (item: T) => number): number {
  return items.reduce((total, item) => total + count(item), 0)
}
