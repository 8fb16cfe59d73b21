import { reasonOf } from '../../../platform/index.ts'
import {
  lightQueueOf,
  POP_ORDER_REVIVE_QUEUE,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  response
} from '../../../protocol/index.ts'
import { NotLeaderError } from '../../../raft/index.ts'
import { type LightQueue, orderFreeMs } from '../../../store/index.ts'
import { clientOf } from '../../core/caller.ts'
import type { Caller, Handler } from '../../core/handler.ts'
import { LongPolls } from '../../core/waiting/index.ts'
import type { ConsumeContext } from '../context.ts'
import { notificationAnswer } from '../pop/readiness.ts'
import type { PopPath } from '../pop/popMode.ts'
import { POLL_LOOK_MS, pollMsOf } from '../delivery/popRequest.ts'
import type { Taken, TakenQueue } from '../pop/take.ts'
import { type Audience, type Audiences, hasMore } from './audiences.ts'
import { checkLitePop, liteIdRefusal } from './checks.ts'
import { liteGroupOf } from './liteGroup.ts'
import { LitePopRequest } from './litePopRequest.ts'

type Needs = Pick<
  ConsumeContext,
  | 'platform'
  | 'config'
  | 'store'
  | 'producers'
  | 'consumers'
  | 'topics'
  | 'groups'
  | 'stats'
  | 'gate'
>

/**
 * POP_LITE_MESSAGE (200070) on the leader, `PopLiteMessageProcessor` of 5.5: takes messages of any
 * lite topics that the client subscribes to, each in order.
 */
export class PopLite {
  readonly #broker: Needs
  readonly #path: PopPath
  readonly #audiences: () => Audiences
  readonly #polls: LongPolls<LitePopRequest>

  constructor(broker: Needs, path: PopPath, audiences: () => Audiences) {
    this.#broker = broker
    this.#path = path
    this.#audiences = audiences
    this.#polls = new LongPolls(broker.platform.clock, broker.store, path.room, {
      lookMs: POLL_LOOK_MS,
      isOver: (pop, nowMs) => pop.isOver(nowMs),
      left: pop => audiences().find(pop.group, pop.clientId)?.waiting.delete(pop),
      again: pop => this.#again(pop)
    })
  }

  get waiting(): number {
    return this.#polls.size
  }

  /** Lets a waiting pop look again. */
  readonly wake = (pop: LitePopRequest): void => this.#polls.wake(pop)

  /** Answers all that wait: this node no longer leads. */
  stop(): void {
    this.#polls.wakeAll()
  }

  get handler(): Handler<ConsumeContext> {
    return {
      code: RequestCode.POP_LITE_MESSAGE,
      needsLeader: true,
      heldMs: pollMsOf,
      handle: (request, caller) => this.handle(request, caller)
    }
  }

  /**
   * Handles a pop, or a NOTIFICATION (5.5.1), which only tells whether a pop would find something.
   */
  async handle(request: RemotingCommand, caller: Caller): Promise<RemotingCommand | null> {
    const { platform, store } = this.#broker
    const nowMs = platform.clock.monotonicMs()
    const pop = new LitePopRequest(request, caller, nowMs, store.dates.wallMs())
    const sender = clientOf(request, caller)
    const known = this.#audiences().find(pop.group, pop.clientId)
    const refusal = liteIdRefusal(pop.clientId, known, sender, this.#broker)
    return refusal ?? this.#run(pop, { user: sender.user, caller })
  }

  #audienceOf(pop: LitePopRequest): Audience {
    return this.#audiences().of(pop.group, pop.clientId)
  }

  #again(pop: LitePopRequest): void {
    const { store } = this.#broker
    const nothing = (): void => pop.connection.respond(pop, this.#nothing(pop, false))
    if (!store.ready) {
      nothing()
      return
    }
    this.#run(pop, null).then(
      answer => {
        if (answer !== null) pop.connection.respond(pop, answer)
      },
      (error: unknown) => {
        if (error instanceof NotLeaderError) nothing()
        else pop.connection.respond(pop, response(ResponseCode.SYSTEM_ERROR, reasonOf(error)))
      }
    )
  }

  /** Resolves to null if the pop is held. `from` is null for one that was held. */
  async #run(
    pop: LitePopRequest,
    from: { user: string; caller: Caller } | null
  ): Promise<RemotingCommand | null> {
    const refused = checkLitePop(pop, this.#broker)
    if (refused !== null) return refused
    if (this.#path.commits.isFull)
      return response(ResponseCode.SYSTEM_BUSY, 'too many pops wait for the log, try again')
    const { clock } = this.#broker.platform
    const audience = this.#audienceOf(pop)
    audience.seenMs = clock.monotonicMs()
    audience.poppedMs = clock.wallMs()
    if (from !== null) audience.heardFrom(pop.clientId, from.user, from.caller)
    const looked = new Map<string, LightQueue>()
    const names = this.#names(pop, audience, looked)
    if (pop.code === RequestCode.NOTIFICATION) {
      for (const name of names)
        if (this.#isFree(looked.get(name)!, audience)) return notificationAnswer(true)
      return this.#holdOr(pop, audience)
    }
    this.#path.running.add(pop.group)
    let taken: Taken
    let given: readonly TakenQueue[]
    try {
      taken = await this.#path.taker.takeLight(pop, names)
      given = await this.#path.commits.wait(taken)
    } catch (error) {
      // Their commands may be in the log.
      for (const queue of looked.values()) this.#audiences().block(queue, pop.group)
      throw error
    } finally {
      this.#path.running.remove(pop.group)
    }
    for (const queue of looked.values()) this.#audiences().block(queue, pop.group)
    if (taken.busy && given.length === 0)
      return response(ResponseCode.SYSTEM_BUSY, 'the log takes nothing now, try again')
    if (given.length === 0) return this.#holdOr(pop, audience)
    audience.last = {
      attemptId: pop.attemptId,
      queues: given.map(({ topic }) => looked.get(topic)!)
    }
    return this.#found(pop, taken, given)
  }

  /** Returns the lite topics that the pop can take from. They are noted in `looked`. */
  *#names(
    pop: LitePopRequest,
    audience: Audience,
    looked: Map<string, LightQueue>
  ): Generator<string> {
    const ofParent = lightQueueOf(pop.topic, '')
    const isWildcard = liteGroupOf(this.#broker.groups.find(pop.group))?.isWildcard === true
    for (const queue of audience.candidates(pop.attemptId)) {
      // The group may have been bound to another parent before. Access is checked for this one.
      if (!queue.name.startsWith(ofParent)) continue
      if (looked.has(queue.name) || !hasMore(this.#broker.store, queue, pop.group)) continue
      // The subscription may have ended, or another client taken it over, since the news came.
      const clients = queue.readerOf(pop.group)?.clients ?? []
      if (!isWildcard && !clients.some(({ id }) => id === pop.clientId)) continue
      looked.set(queue.name, queue)
      yield queue.name
    }
  }

  /** Returns whether a pop could take from the lite topic, and keeps it for the pop that does. */
  #isFree(queue: LightQueue, audience: Audience): boolean {
    const { store } = this.#broker
    const { group } = audience
    const order = store.tables.popOrder({ group, topic: queue.name, queueId: 0 })
    const isFree = orderFreeMs(order) <= store.raft.timeMs()
    if (isFree) audience.add(queue)
    else this.#audiences().block(queue, group)
    return isFree
  }

  #holdOr(pop: LitePopRequest, audience: Audience): RemotingCommand | null {
    const { store, platform } = this.#broker
    if (pop.isOver(platform.clock.monotonicMs()) || !store.ready) return this.#nothing(pop, false)
    if (!this.#polls.add(pop)) return this.#nothing(pop, true)
    audience.waiting.add(pop)
    if (audience.hasNews) this.#polls.wake(pop)
    return null
  }

  #found(pop: LitePopRequest, taken: Taken, given: readonly TakenQueue[]): RemotingCommand {
    const { stats, store, platform } = this.#broker
    const tookMs = platform.clock.monotonicMs() - pop.arrivedMs
    const counts: number[] = []
    for (const queue of given) {
      const { offsets, bytes, behindBytes, lastStoreMs } = queue
      const got = { messages: offsets.length, bytes, tookMs, behindBytes, lastStoreMs }
      stats.got(pop.group, pop.topic, 0, got)
      const order = store.tables.popOrder(queue)
      for (const offset of offsets)
        counts.push(order?.messages.find(each => each.offset === offset)?.consumed ?? 0)
    }
    const fields = this.#fields(pop, taken.popTime, counts.join(';'))
    const body = Buffer.concat(given.flatMap(({ messages }) => messages))
    return response(ResponseCode.SUCCESS, 'FOUND', fields, body)
  }

  #nothing(pop: LitePopRequest, isFull: boolean): RemotingCommand {
    if (pop.code === RequestCode.NOTIFICATION) return notificationAnswer(false, isFull)
    return response(
      isFull ? ResponseCode.POLLING_FULL : ResponseCode.POLLING_TIMEOUT,
      'NO_MESSAGE_IN_QUEUE',
      this.#fields(pop, this.#broker.store.dates.wallMs(), '')
    )
  }

  #fields(pop: LitePopRequest, popTime: number, orderCountInfo: string): Record<string, string> {
    return {
      popTime: String(popTime),
      invisibleTime: String(pop.invisibleMs),
      reviveQid: String(POP_ORDER_REVIVE_QUEUE),
      orderCountInfo
    }
  }
}
