import {
  type Clock,
  type Logger,
  pushTo,
  type Stalls,
  type Timer
} from '../../../platform/index.ts'
import {
  CommandFlag,
  ProtocolError,
  RETRY_PREFIX,
  type SendHeader
} from '../../../protocol/index.ts'
import type { Connection } from '../../../remoting/index.ts'
import { APPEND_TIMEOUT_MS, type AppendFailure, type Store } from '../../../store/index.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import type { SentTo } from '../../metadata/staticTopics/index.ts'
import { type MessageIdentity, type StoredSend, sentMessages, storedSend } from './storedSend.ts'
import { BatchSendWaiter, OpenSend, SendWaiter } from './waiters.ts'

/** Maximum number of tracked messages. Further ones are not deduplicated. */
const MESSAGES_MAX = 65_536
/** Period of checks for expired entries, ms. */
const SWEEP_MS = 250
/** Time after a stall in which its backlog and connection closes are read, in ms. */
const BACKLOG_MS = 2_000

/** Initial field values of a message that is not stored yet. */
const UNSTORED = {
  queueOffset: 0,
  physicalOffset: 0,
  storeTimestamp: 0,
  isQueued: false,
  dueMs: null
}

/** Responds to a retried send. */
export interface RetriedSendOutcome {
  respond(send: SendWaiter): void
  fail(send: SendWaiter, reason: AppendFailure): void
  recallHandle(message: StoredSend): string | null
  /** Returns the logical queue of a message; null if clients of this version name physical ones. */
  logicalQueue(message: StoredSend, version: number): SentTo | null
}

/**
 * Deduplicates sends that clients may retry although they are stored, or will be. Clients set
 * UNIQ_KEY once per message object, so sending the same object again looks like a retry. But a
 * client only retries if it received no acknowledgement. So acknowledged sends are not tracked, and
 * a send is open if
 *
 *   · it timed out: the client got an error, but the entry may still be committed
 *   · it still waits for a slow commit, and the client may have timed out
 *   · its connection was closed before the response
 *   · its leader failed before anyone learned that the entry is committed. All members track
 *     these, because the leader may change again before the client retries
 *
 * The next send with the same topic, UNIQ_KEY and body is then the retry. It gets the response of
 * the first attempt, as soon as that is stored. This costs nothing while no send is open.
 *
 * After a stall of this process, attempts and connection closes are read in any order. So all sends
 * are open for two seconds, to retries from other connections. They stay open if every connection
 * that sent them has been closed by then.
 */
export class OpenSends {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #store: Store
  readonly #term: () => LeaderTerm
  readonly #stalls: Stalls
  /** Id of the connection that sent last. */
  #lastSender = -1
  readonly #outcome: RetriedSendOutcome
  readonly #windowMs: () => number
  /** Open sends by topic and UNIQ_KEY; a batch by those of its first message. */
  readonly #byName = new Map<string, OpenSend[]>()
  /** Open sends, the oldest first. */
  #inOrder: OpenSend[] = []
  #messages = 0
  #timer: Timer | null = null
  #isScanScheduled: boolean = false
  #full: boolean = false
  #stopped: boolean = false

  constructor(o: {
    clock: Clock
    logger: Logger
    store: Store
    term: () => LeaderTerm
    stalls: Stalls
    outcome: RetriedSendOutcome
    /** Returns how long a send is remembered, ms; 0 for not at all. */
    windowMs: () => number
  }) {
    this.#clock = o.clock
    this.#logger = o.logger
    this.#store = o.store
    this.#term = o.term
    this.#outcome = o.outcome
    this.#windowMs = o.windowMs
    this.#stalls = o.stalls
    o.stalls.onStall(() => this.#openPending(true))
    o.store.onApplied(({ inherited }) => {
      // Commits may be the first thing that is read after a stall.
      o.stalls.check()
      for (const { bytes, at, timeMs } of inherited) {
        if (timeMs < o.store.raft.timeMs() - this.#windowMs()) continue
        const message = storedSend(bytes, at)
        if (message !== null) this.#remember([message], null)
      }
    })
  }

  /** Number of messages in open sends. */
  get size(): number {
    return this.#messages
  }

  /**
   * Scans for sends of closed connections at the end of the event loop tick, once for all that
   * closed in it.
   */
  closed(): void {
    this.#scheduleScan()
  }

  /** Scans for sends whose clients received a timeout, or may have timed out themselves. */
  timedOut(): void {
    this.#scheduleScan()
  }

  #scheduleScan(): void {
    if (this.#isScanScheduled || this.#windowMs() === 0) return
    this.#isScanScheduled = true
    this.#clock.atTickEnd(() => {
      this.#isScanScheduled = false
      this.#openPending(false)
    })
  }

  /** Opens pending sends that their clients will retry; after a stall, all pending sends. */
  #openPending(hasStalled: boolean): void {
    this.#store.visitPending((waiter, bytes, at, late) => {
      if (!(waiter instanceof SendWaiter)) return false
      // Our client retries an overdue send over the same connection, also one that a stall opened.
      if (late || (waiter.isOverdue && waiter.isFromOwnClient)) waiter.open?.mayRetry(waiter)
      const isCertain = late || waiter.isOverdue || waiter.connection.closed
      if (waiter.open === null && (isCertain || hasStalled))
        this.#opened(waiter, bytes, at, isCertain)
      return waiter.open !== null
    })
  }

  /** Opens a send that was just appended, if it may belong to the backlog of a stall. */
  appended(header: SendHeader, body: Buffer, waiter: SendWaiter): void {
    if (!this.#stalls.endedWithin(BACKLOG_MS) || !mayBeRetried(header)) return
    const messages = messagesOf(header, body)?.map(
      ({ name, bodyBytes, bodyCrc, forwardedFrom }): StoredSend => ({
        ...UNSTORED,
        name,
        bodyBytes,
        bodyCrc,
        forwardedFrom,
        topic: header.topic,
        key: name.slice(header.topic.length + 1),
        queueId: waiter.queueId,
        isHalf: waiter.transactionId !== null
      })
    )
    if (messages !== undefined) waiter.open = this.#remember(messages, waiter, false)
  }

  #opened(waiter: SendWaiter, bytes: Buffer, at: number, isCertain: boolean): void {
    if ((waiter.flag & CommandFlag.oneway) !== 0) return
    const messages: StoredSend[] = []
    let next = at
    for (let i = 0; i < (waiter instanceof BatchSendWaiter ? waiter.messages : 1); i++) {
      const message = storedSend(bytes, next)
      if (message === null) return
      messages.push(message)
      next += bytes.readInt32BE(next)
    }
    waiter.open = this.#remember(messages, waiter, isCertain)
  }

  /** Remembers a stored send whose connection is closed. */
  undelivered(send: SendWaiter): void {
    if (this.#windowMs() === 0 || send instanceof BatchSendWaiter || send.open !== null) return
    this.#store.lookups.messageAt(send.physicalOffset).then(
      bytes => {
        const message = bytes === null ? null : storedSend(bytes, 0)
        if (message !== null && this.#term().isActive) this.#remember([message], null)
      },
      () => {}
    )
  }

  /** Marks an open send as stored, and responds to its retries. */
  stored(open: OpenSend): void {
    open.isStored = true
    open.queueOffset = open.attempt!.queueOffset
    for (const send of open.waiting.splice(0))
      if (!send.connection.closed) this.#respond([open], send)
  }

  /**
   * Stops tracking an overdue send that is acknowledged now, because the application may send the
   * same object again. Our client never reuses a key, and may have given up on this attempt.
   */
  acknowledgedLate({ open, isFromOwnClient, connection }: SendWaiter): void {
    if (open?.senders === null && !isFromOwnClient && !connection.closed) this.#remove(open)
  }

  /**
   * Handles a send that retries an open one, which determines its response. Returns false if it is
   * not a retry. Retry topics are excluded, since a message that returns there repeatedly keeps its
   * key.
   */
  take(header: SendHeader, body: Buffer, connection: Connection): boolean {
    if (connection.id !== this.#lastSender) {
      // A retry that a stall has caused can only arrive on another connection.
      this.#lastSender = connection.id
      this.#stalls.check()
    }
    if (this.#messages === 0 || !mayBeRetried(header)) return false
    const sent = messagesOf(header, body)
    const found = sent === null ? null : this.#find(sent, connection)
    if (found === null) return false
    const [first] = found
    first!.senders?.push(connection)
    const { topic, queueId } = first!.messages[0]!
    const target = { topic, queueId, storedQueueId: queueId }
    const waiter = header.batch
      ? new BatchSendWaiter(this.#outcomeOf, connection, header, target, 0)
      : new SendWaiter(this.#outcomeOf, connection, header, target, 0)
    if (found.every(open => open.isStored)) {
      this.#respond(found, waiter)
      return true
    }
    first!.waiting = [...first!.waiting.filter(send => !send.connection.closed), waiter]
    // Our client retries until its deadline, and must get this response before its next attempt.
    const waitMs = waiter.isFromOwnClient ? APPEND_TIMEOUT_MS : this.#store.appendTimeoutMs
    first!.waitsUntilMs = this.#clock.monotonicMs() + waitMs
    return true
  }

  /**
   * Removes unstored sends when this node loses the leadership: they are reported again when
   * committed. Stored ones are kept, in case it leads again.
   */
  lostLeadership(): void {
    for (const open of this.#inOrder) {
      if (!open.isStored) this.#remove(open)
      for (const send of open.waiting.splice(0)) this.#outcome.fail(send, 'notLeader')
    }
  }

  /** Removes all sends, and stops tracking. */
  stop(): void {
    this.lostLeadership()
    this.#stopped = true
    this.#inOrder = []
    this.#byName.clear()
    this.#messages = 0
    this.#timer?.cancel()
    this.#timer = null
  }

  /** Unused: waiters of retried sends are never passed to the store. */
  readonly #outcomeOf = {
    stored: () => {},
    failed: () => {},
    storedLate: () => {},
    overdue: () => {}
  }

  #find(sent: readonly MessageIdentity[], connection: Connection): OpenSend[] | null {
    for (const open of this.#byName.get(sent[0]!.name) ?? []) {
      if (!open.isRetryFrom(connection) || !isSame(open.messages[0]!, sent[0]!)) continue
      if (open.messages.length === sent.length) {
        if (open.messages.every((message, i) => isSame(message, sent[i]!))) return [open]
      } else if (open.messages.length === 1 && open.isStored && open.senders === null) {
        const all = this.#inheritedBatch(open, sent)
        if (all !== null) return all
      }
    }
    return null
  }

  /**
   * Finds a batch of an earlier leader. The log does not mark batches, but their messages are
   * consecutive in their queue.
   */
  #inheritedBatch(first: OpenSend, sent: readonly MessageIdentity[]): OpenSend[] | null {
    const found = [first]
    const { queueId, queueOffset } = first.messages[0]!
    for (let i = 1; i < sent.length; i++) {
      const next = this.#byName.get(sent[i]!.name)?.find(({ messages, isStored }) => {
        const [message] = messages
        return (
          isStored &&
          messages.length === 1 &&
          message!.queueId === queueId &&
          message!.queueOffset === queueOffset + i &&
          isSame(message!, sent[i]!)
        )
      })
      if (next === undefined) return null
      found.push(next)
    }
    return found
  }

  #respond(found: readonly OpenSend[], waiter: SendWaiter): void {
    const { attempt, messages, queueOffset } = found[0]!
    const message = messages[0]!
    const first = attempt ?? message
    waiter.queueOffset = queueOffset
    waiter.physicalOffset = first.physicalOffset
    waiter.storeTimestamp = first.storeTimestamp
    waiter.transactionId = message.isHalf ? message.key : null
    waiter.recallHandle = attempt?.recallHandle ?? this.#outcome.recallHandle(message)
    waiter.logical = this.#outcome.logicalQueue(message, waiter.version)
    if (waiter instanceof BatchSendWaiter)
      waiter.batchPhysicalOffsets =
        attempt?.batchPhysicalOffsets ?? found.map(open => open.messages[0]!.physicalOffset)
    for (const open of found) if (open.senders === null) this.#remove(open)
    this.#logger.debug('Retried send deduplicated: responding with its first result', {
      topic: message.topic,
      key: message.key
    })
    this.#outcome.respond(waiter)
  }

  #remember(
    messages: readonly StoredSend[],
    attempt: SendWaiter | null,
    isCertain = true
  ): OpenSend | null {
    const windowMs = this.#windowMs()
    if (windowMs === 0 || this.#stopped) return null
    // Half of the limit is left for sends that are certainly open.
    if (!isCertain && this.#messages + messages.length > MESSAGES_MAX / 2) return null
    if (this.#messages + messages.length > MESSAGES_MAX) {
      if (!this.#full)
        this.#logger.warn(
          'LMQ3067: Too many unacknowledged sends to track: retries may be stored twice',
          {
            messagesMax: MESSAGES_MAX
          }
        )
      this.#full = true
      return null
    }
    const open = new OpenSend(messages, attempt, this.#clock.monotonicMs() + windowMs)
    if (!isCertain) open.senders = [attempt!.connection]
    const { name } = messages[0]!
    pushTo(this.#byName, name, open)
    this.#inOrder.push(open)
    this.#messages += messages.length
    this.#timer ??= this.#clock.every(SWEEP_MS, () => this.#sweep())
    return open
  }

  #remove(open: OpenSend): void {
    const { name } = open.messages[0]!
    const others = this.#byName.get(name)
    const at = others?.indexOf(open) ?? -1
    if (others === undefined || at < 0) return
    others.splice(at, 1)
    if (others.length === 0) this.#byName.delete(name)
    this.#messages -= open.messages.length
  }

  #sweep(): void {
    const nowMs = this.#clock.monotonicMs()
    const isBacklogRead = !this.#stalls.endedWithin(BACKLOG_MS)
    const kept: OpenSend[] = []
    for (const open of this.#inOrder) {
      if (open.waitsUntilMs <= nowMs)
        for (const send of open.waiting.splice(0)) {
          open.mayRetry(send)
          this.#outcome.fail(send, 'timeout')
        }
      if (open.senders !== null && open.isStored && isBacklogRead) {
        if (open.senders.every(({ closed }) => closed)) open.senders = null
        else this.#remove(open)
      }
      if (open.untilMs <= nowMs && open.waiting.length === 0) this.#remove(open)
      else if (this.#byName.get(open.messages[0]!.name)?.includes(open) === true) kept.push(open)
    }
    this.#inOrder = kept
    if (kept.length > 0) return
    this.#full = false
    this.#timer?.cancel()
    this.#timer = null
  }
}

function mayBeRetried({ commandFlag, topic }: SendHeader): boolean {
  return (commandFlag & CommandFlag.oneway) === 0 && !topic.startsWith(RETRY_PREFIX)
}

function messagesOf(header: SendHeader, body: Buffer): MessageIdentity[] | null {
  try {
    return sentMessages(header, body)
  } catch (error) {
    // The general path reports what is wrong with it.
    if (error instanceof ProtocolError) return null
    throw error
  }
}

function isSame(a: MessageIdentity, b: MessageIdentity): boolean {
  return (
    a.name === b.name &&
    a.bodyBytes === b.bodyBytes &&
    a.bodyCrc === b.bodyCrc &&
    a.forwardedFrom === b.forwardedFrom
  )
}
