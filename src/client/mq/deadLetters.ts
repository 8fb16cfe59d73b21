import { pause } from '../../platform/index.ts'
import {
  DEAD_LETTER_REASON,
  dlqTopic,
  FAILURE_STACK,
  poppedTopicOf,
  RequestCode,
  retryTopic
} from '../../protocol/index.ts'
import { createResendSender, RETRY_WITHIN_MS, resend } from '../admin/resend.ts'
import { withFailoverRetries } from '../cluster/failoverRetries.ts'
import { ClientInstance } from '../cluster/instance.ts'
import { type MessageQueue, queueKey } from '../cluster/queue.ts'
import { subscribeQueues } from '../cluster/route.ts'
import { badArgument, ClientError } from '../errors.ts'
import type { ReceivedMessage } from '../message/received.ts'
import { tagSubscription } from '../message/subscription.ts'
import type { ResolvedOptions } from '../options.ts'
import { commitOffset, queryBoundaryOffset, queryOffset } from '../read/offsets.ts'
import { pull } from '../read/pull.ts'
import type { Sender } from '../send/sender.ts'
import { type AnyTopic, nameOf, type OutputOf, valueOrNull } from './topic.ts'

const MESSAGES_PER_PULL = 32
/** Time until the name servers know a group that has just started, ms. */
const NEW_GROUP_MS = 500
const NEW_GROUP_PAUSE_MS = 100

/** Options of `deadLetters`. */
export interface DeadLetterOptions {
  /** Whether to include dead letters that were already resent or discarded. Default false. */
  readonly all?: boolean
}

/** A dead letter: a message that is no longer redelivered to its group automatically. */
export interface DeadLetterMessage {
  readonly message: ReceivedMessage
  /** Reason of the last failure; null if it came from a client that stores none. */
  readonly reason: string | null
  /** Stack of that failure with its causes, up to 4000 characters; null if there is none. */
  readonly stack: string | null
  /**
   * Redelivers the message to this group only, with a fresh retry count. `deadLetters` omits it
   * from now on. With RocketMQ's brokers, which store only one offset per queue, other processes
   * omit it once all earlier dead letters were resent or discarded.
   *
   * @throws {@link ClientError} `NO_ROUTE`, `MOVED` or `CLOSED`; `NO_NAME_SERVER` or `NO_LEADER` if
   *   no broker can be found; `REFUSED` if the broker rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  resend(): Promise<void>
  /**
   * Omits the dead letter from now on, as `resend` does, without resending it.
   *
   * @throws {@link ClientError} `CLOSED`; `NO_NAME_SERVER` or `NO_LEADER` if no broker can be
   *   found; `REFUSED` if the broker rejects the request; `CONNECTION` or `TIMEOUT` if it does not
   *   respond.
   */
  discard(): Promise<void>
}

/** A dead letter of a typed topic. */
export interface DeadLetterValue<Value> extends DeadLetterMessage {
  /**
   * Null if the message does not match the topic's schema, which may be why it was dead-lettered.
   */
  readonly value: Value | null
}

/** Yields the dead letters of one topic, with their values. */
export async function* valuesOf<T extends AnyTopic>(
  topic: T,
  deadLetters: AsyncIterable<DeadLetterMessage>
): AsyncGenerator<DeadLetterValue<OutputOf<T>>, void, undefined> {
  const name = nameOf(topic)
  for await (const deadLetter of deadLetters) {
    if (deadLetter.message.topic !== name) continue
    yield { ...deadLetter, value: await valueOrNull(topic, deadLetter.message) }
  }
}

/** The dead letters of a queue that were resent or discarded. */
interface ResolvedOffsets {
  /** Offset of the first unresolved dead letter. This is the group's committed offset. */
  before: number
  /** Offsets of the resolved dead letters after it. */
  readonly ahead: Set<number>
  /** The ends of ranges after it that pulls skip, such as those that an operator has discarded. */
  readonly skipped: Map<number, number>
}

function recordSkipped({ before, skipped }: ResolvedOffsets, from: number, end: number): void {
  const start = Math.max(from, before)
  if (end > start) skipped.set(start, end)
}

/** Reads and resends dead letters. It joins no group, so it triggers no rebalance. */
export class DeadLetters {
  readonly #instance: ClientInstance
  readonly #sender: Sender
  /** By `queueKey`. */
  readonly #resolved = new Map<string, ResolvedOffsets>()

  constructor(options: ResolvedOptions) {
    this.#instance = new ClientInstance(options, { producerGroups: [], consumer: null })
    this.#sender = createResendSender(this.#instance, options.binaryHeaders)
  }

  /** Yields the dead letters that a group has at the moment. */
  async *read(
    group: string,
    { all = false }: DeadLetterOptions = {}
  ): AsyncGenerator<DeadLetterMessage, void, undefined> {
    const topic = dlqTopic(group)
    const route = await this.#instance.routes.refresh(topic)
    if (route === null) await this.#checkExists(group)
    const subscription = tagSubscription(topic, '*', 0)
    for (const queue of route === null ? [] : subscribeQueues(route)) {
      const oldest = await this.#boundaryOffset(RequestCode.GET_MIN_OFFSET, queue)
      const resolved = await this.#resolvedOffsetsOf(group, queue, oldest)
      let offset = all ? oldest : resolved.before
      const end = await this.#boundaryOffset(RequestCode.GET_MAX_OFFSET, queue)
      while (offset < end) {
        const result = await this.#withRetries(queue, () =>
          pull(this.#instance, {
            group,
            queue,
            offset,
            maxMessages: MESSAGES_PER_PULL,
            subscription,
            includeResolved: all
          })
        )
        const startOffset = offset
        for (const message of result.messages) {
          recordSkipped(resolved, offset, message.queueOffset)
          offset = message.queueOffset + 1
          if (all || !resolved.ahead.has(message.queueOffset))
            yield this.#deadLetterOf(group, message)
        }
        recordSkipped(resolved, offset, result.nextOffset)
        offset = Math.max(result.nextOffset, startOffset + 1)
      }
    }
  }

  /**
   * Throws BAD_ARGUMENT for a group without a retry topic, which brokers create for its first
   * member.
   */
  async #checkExists(group: string): Promise<void> {
    const { routes, platform, namespace } = this.#instance
    const { clock } = platform
    const untilMs = clock.monotonicMs() + NEW_GROUP_MS
    while ((await routes.refresh(retryTopic(group))) === null) {
      if (clock.monotonicMs() >= untilMs) {
        const name = namespace.plain(group)
        throw badArgument(`there is no group ${name}: no consumer has used that name`)
      }
      await pause(clock, NEW_GROUP_PAUSE_MS)
    }
  }

  async close(): Promise<void> {
    this.#sender.close()
    await this.#instance.close()
  }

  #deadLetterOf(group: string, message: ReceivedMessage): DeadLetterMessage {
    // A popped message that failed twice has its retry topic as its topic.
    const topic = poppedTopicOf(message.topic, group)
    const [plain] = this.#instance.namespace.plainMessages([{ ...message, topic }])
    return {
      message: plain!,
      reason: message.properties.get(DEAD_LETTER_REASON) ?? null,
      stack: message.properties.get(FAILURE_STACK) ?? null,
      resend: async () => {
        await resend(this.#instance, this.#sender, { group, message, body: null })
        await this.#markResolved(group, message)
      },
      discard: () => this.#markResolved(group, message)
    }
  }

  /** Commits the offset up to which all of the group's dead letters are resolved. */
  async #markResolved(group: string, message: ReceivedMessage): Promise<void> {
    const { queue, queueOffset } = message
    const resolved = this.#resolved.get(queueKey(queue))!
    if (queueOffset < resolved.before) return
    resolved.ahead.add(queueOffset)
    const { before } = resolved
    for (;;) {
      const at = resolved.before
      const next = resolved.ahead.delete(at) ? at + 1 : resolved.skipped.get(at)
      if (next === undefined) break
      resolved.before = next
    }
    if (resolved.before === before) return await this.#hide(group, message)
    await this.#withRetries(queue, () =>
      commitOffset(this.#instance, group, queue, resolved.before)
    )
  }

  /** Resolves a dead letter that follows an unresolved one, which the offset cannot pass. */
  async #hide(group: string, { queue, commitLogOffset }: ReceivedMessage): Promise<void> {
    const fields = { group, positions: String(commitLogOffset), bname: queue.brokerName }
    await this.#withRetries(queue, async () => {
      const address = await this.#instance.leader(queue.topic, queue.brokerName)
      await this.#instance.caller.request(address, RequestCode.DISCARD_DEAD_LETTERS, fields)
    }).catch((error: unknown) => {
      // RocketMQ's brokers do not know the request. The offset passes the dead letter later.
      if (!(error instanceof ClientError && error.code === 'REFUSED')) throw error
    })
  }

  async #resolvedOffsetsOf(
    group: string,
    queue: MessageQueue,
    oldest: number
  ): Promise<ResolvedOffsets> {
    const stored = await this.#withRetries(queue, () => queryOffset(this.#instance, group, queue))
    const known = this.#resolved.get(queueKey(queue)) ?? {
      before: 0,
      ahead: new Set(),
      skipped: new Map()
    }
    this.#resolved.set(queueKey(queue), known)
    known.before = Math.max(known.before, oldest, stored ?? 0)
    for (const offset of known.ahead) if (offset < known.before) known.ahead.delete(offset)
    for (const start of known.skipped.keys()) if (start < known.before) known.skipped.delete(start)
    return known
  }

  #boundaryOffset(
    code: typeof RequestCode.GET_MAX_OFFSET | typeof RequestCode.GET_MIN_OFFSET,
    queue: MessageQueue
  ): Promise<number> {
    return this.#withRetries(queue, () => queryBoundaryOffset(this.#instance, code, queue))
  }

  #withRetries<T>(queue: MessageQueue, run: () => Promise<T>): Promise<T> {
    return withFailoverRetries(this.#instance, queue.topic, RETRY_WITHIN_MS, run)
  }
}
