import { reasonOf } from '../../../platform/index.ts'
import {
  isOrderedByKey,
  msgOffsetInfo,
  POP_ORDER_REVIVE_QUEUE,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  response,
  startOffsetInfo
} from '../../../protocol/index.ts'
import { NotLeaderError } from '../../../raft/index.ts'
import { type PopOrder, Shares, type TopicSettings } from '../../../store/index.ts'
import { clientOf } from '../../core/caller.ts'
import type { Handler } from '../../core/handler.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import type { FairLimit } from '../../core/limits/index.ts'
import type { PollRoom } from '../../core/waiting/index.ts'
import type { ConsumeContext } from '../context.ts'
import { type KeyedService, leftRetries } from '../keyed/index.ts'
import { checkPop } from '../delivery/checks.ts'
import { PopCommits } from '../delivery/commits.ts'
import { FormerPops } from './formerPops.ts'
import type { Gateways } from '../delivery/gateways.ts'
import { PopHolds } from '../delivery/holds.ts'
import type { InFlight } from './inFlight.ts'
import { PopRequest, pollMsOf, requirePopFields } from '../delivery/popRequest.ts'
import { PopPositions } from './positions.ts'
import { type Taken, type TakenQueue, Taker } from './take.ts'

export type PopNeeds = Pick<
  ConsumeContext,
  | 'platform'
  | 'logger'
  | 'config'
  | 'store'
  | 'term'
  | 'consumers'
  | 'topics'
  | 'groups'
  | 'limits'
  | 'resets'
  | 'filters'
  | 'stats'
  | 'gate'
  | 'storeHost'
>

/** Interval at which a pop looks again after a limit kept it from queues, ms. */
const LIMITED_MS = 1_000
/** Successive reads of one pop that only move offsets over messages that do not match. */
const PASSES_MAX = 16

/**
 * POP_MESSAGE (200050) on the leader, RocketMQ's `PopMessageProcessor`: takes messages, waits for
 * the commit and answers, or holds the request.
 */
export class PopPath {
  readonly #broker: PopNeeds
  readonly #gateways: Gateways
  readonly #keyed: KeyedService
  /** Limits the pops that wait. */
  readonly room: PollRoom
  readonly holds: PopHolds
  /** Running pops by group. */
  readonly running = new Shares()
  /** Limits the batches in flight. */
  readonly inFlight: FairLimit
  readonly #former: FormerPops
  #positions: PopPositions
  #taker: Taker
  #reviveCounter = 0
  readonly commits = new PopCommits()

  constructor(
    broker: PopNeeds,
    room: PollRoom,
    inFlight: InFlight,
    gateways: Gateways,
    keyed: KeyedService
  ) {
    const { platform, config, store } = broker
    this.#broker = broker
    this.#gateways = gateways
    this.#keyed = keyed
    this.room = room
    this.inFlight = broker.limits.add({
      name: 'popCkMaxBufferSize',
      ownedBy: 'group',
      shares: () => store.tables.pops.shares,
      max: () => config.values.popCkMaxBufferSize
    })
    this.#former = new FormerPops(broker, inFlight)
    this.holds = new PopHolds(broker, room, pop => this.#again(pop))
    this.#positions = new PopPositions(store, platform.clock)
    this.#taker = new Taker(broker, this.#positions, this.inFlight)
  }

  lead(term: LeaderTerm): void {
    const { store, platform } = this.#broker
    const positions = new PopPositions(store, platform.clock)
    this.#positions = positions
    this.#taker = new Taker(this.#broker, this.#positions, this.inFlight)
    this.#former.start()
    this.holds.lead(term)
    term.onEnd(() => positions.end())
  }

  /** Takes messages for pops of this leadership. */
  get taker(): Taker {
    return this.#taker
  }

  get handler(): Handler<ConsumeContext> {
    return {
      code: RequestCode.POP_MESSAGE,
      needsLeader: true,
      heldMs: pollMsOf,
      handle: (request, caller, broker) => {
        const { platform, store } = broker
        requirePopFields(request)
        const nowMs = platform.clock.monotonicMs()
        const pop = new PopRequest(request, caller, nowMs, store.dates.wallMs())
        const { gate } = this.#broker
        // A report decides when the gateway's messages are given out again.
        const isReport =
          pop.gateway !== undefined && gate.allows(clientOf(request, caller), gate.operating[0]!)
        if (isReport) this.#gateways.reported(pop.gateway, pop.connection)
        return this.#run(pop)
      }
    }
  }

  /** Carries out a pop that was held. */
  #again(pop: PopRequest): void {
    const answer = (command: RemotingCommand | null): void => {
      if (command !== null) pop.connection.respond(pop, command)
    }
    if (!this.#broker.store.ready) {
      answer(this.#nothing(pop, null, ResponseCode.POLLING_TIMEOUT))
      return
    }
    this.#run(pop).then(answer, (error: unknown) => {
      if (error instanceof NotLeaderError)
        answer(this.#nothing(pop, null, ResponseCode.POLLING_TIMEOUT))
      else answer(response(ResponseCode.SYSTEM_ERROR, reasonOf(error)))
    })
  }

  /** Resolves to null if the pop is held. */
  async #run(pop: PopRequest): Promise<RemotingCommand | null> {
    const topic = checkPop(pop, this.#broker)
    if ('code' in topic) return topic
    if (this.commits.isFull)
      return response(ResponseCode.SYSTEM_BUSY, 'too many pops wait for the log, try again')
    if (pop.gateway !== undefined && this.#gateways.holdsBack(pop.group, topic))
      return response(ResponseCode.SYSTEM_BUSY, 'another gateway has earlier messages, try again')
    this.running.add(pop.group)
    try {
      // Commands of a pop count only for groups in the table.
      await this.#broker.groups.ensure(pop.group)
      if (isOrderedByKey(topic.attributes) && this.#goesByKey(pop)) return await this.#byKey(pop)
      return await this.#answer(pop, topic)
    } finally {
      this.running.remove(pop.group)
    }
  }

  /** Includes pops of gateways and proxies that do not know yet: they would take held keys. */
  #goesByKey({ order, gateway, topic, group }: PopRequest): boolean {
    if (order || gateway !== undefined) return true
    const isOrderly = this.#broker.groups.find(group)?.['consumeMessageOrderly'] === true
    return isOrderly && this.#keyed.serves(topic, group)
  }

  /** Gives out first what unordered pops have left in a retry topic, in no order. */
  async #byKey(pop: PopRequest): Promise<RemotingCommand | null> {
    if (!pop.order && pop.gateway !== undefined)
      return response(ResponseCode.INVALID_PARAMETER, `${pop.topic} orders by key: pop it in order`)
    const retry = leftRetries(this.#broker, pop.topic, pop.group)
    if (retry !== undefined) {
      const taken = await this.#taker.takeRetries(pop, retry, this.#nextReviveQueue())
      const given = taken.queues.length === 0 ? [] : await this.commits.wait(taken)
      if (given.length > 0) return this.#found(pop, taken, given)
    }
    return await this.#keyed.pop(pop)
  }

  async #answer(pop: PopRequest, topic: TopicSettings): Promise<RemotingCommand | null> {
    const reviveQueueId = pop.order ? POP_ORDER_REVIVE_QUEUE : this.#nextReviveQueue()
    const again = await this.#former.again(pop, reviveQueueId)
    if (again !== null) return this.#found(pop, again, again.queues)
    const { found: taken, missed } = await this.holds.looking(pop, () =>
      this.#take(pop, topic, reviveQueueId)
    )
    if (taken.queues.length === 0) return this.#holdOr(pop, taken, missed)
    if (taken.restNum > 0) this.holds.wakeOne(pop.topic, pop.group, Math.max(-1, pop.queueId))
    const given = await this.commits.wait(taken)
    if (given.length === 0) return this.#holdOr(pop, taken, missed)
    return this.#found(pop, taken, given)
  }

  async #take(pop: PopRequest, topic: TopicSettings, reviveQueueId: number): Promise<Taken> {
    let taken = await this.#taker.take(pop, topic, reviveQueueId)
    for (let i = 1; i < PASSES_MAX && isPassing(taken); i++)
      taken = await this.#taker.take(pop, topic, reviveQueueId)
    return taken
  }

  #nextReviveQueue(): number {
    this.#reviveCounter = (this.#reviveCounter + 1) % this.#broker.config.values.reviveQueueNum
    return this.#reviveCounter
  }

  #holdOr(pop: PopRequest, taken: Taken, missed: boolean): RemotingCommand | null {
    if (taken.busy)
      return response(ResponseCode.SYSTEM_BUSY, 'the log takes nothing now, try again')
    const limitMs = taken.limited ? this.#broker.store.raft.timeMs() + LIMITED_MS : taken.freeMs
    const held = this.holds.hold(pop, Math.min(taken.freeMs, limitMs))
    if (held !== 'held')
      return this.#nothing(
        pop,
        taken,
        held === 'full' ? ResponseCode.POLLING_FULL : ResponseCode.POLLING_TIMEOUT
      )
    // A message arrived during the read, or messages remain behind many that do not match.
    if (missed || isPassing(taken))
      this.holds.wakeOne(pop.topic, pop.group, Math.max(-1, pop.queueId))
    return null
  }

  #found(pop: PopRequest, taken: Taken, queues: readonly TakenQueue[]): RemotingCommand {
    const { stats, platform } = this.#broker
    const tookMs = platform.clock.monotonicMs() - pop.arrivedMs
    for (const { topic, queueId, offsets, bytes, behindBytes, lastStoreMs } of queues)
      stats.got(pop.group, topic, queueId, {
        messages: offsets.length,
        bytes,
        tookMs,
        behindBytes,
        lastStoreMs,
        nextOffset: offsets.at(-1)! + 1
      })
    if (!pop.order) stats.popped(pop.group, pop.topic)
    const fields = {
      popTime: String(taken.popTime),
      invisibleTime: String(pop.invisibleMs),
      reviveQid: String(taken.reviveQueueId),
      restNum: String(taken.restNum),
      startOffsetInfo: startOffsetInfo(queues),
      msgOffsetInfo: msgOffsetInfo(queues),
      ...(pop.order ? { orderCountInfo: this.#orderCounts(taken, queues) } : {})
    }
    const body = Buffer.concat(queues.flatMap(queue => queue.messages))
    return response(ResponseCode.SUCCESS, 'FOUND', fields, body)
  }

  #nothing(pop: PopRequest, taken: Taken | null, code: number): RemotingCommand {
    return response(code, 'NO_MESSAGE_IN_QUEUE', {
      popTime: String(taken?.popTime ?? this.#broker.store.dates.wallMs()),
      invisibleTime: String(pop.invisibleMs),
      reviveQid: String(taken?.reviveQueueId ?? 0),
      restNum: String(taken?.restNum ?? 0),
      startOffsetInfo: '',
      msgOffsetInfo: '',
      ...(pop.order ? { orderCountInfo: '' } : {})
    })
  }

  #orderCounts(taken: Taken, queues: readonly TakenQueue[]): string {
    const { tables } = this.#broker.store
    return queues
      .flatMap(queue => {
        const order = tables.popOrder(queue)
        return order?.popTime === taken.popTime ? countsOf(order, queue) : []
      })
      .join(';')
  }
}

/** Returns whether nothing was found although messages remain behind those read. */
function isPassing({ queues, moved, restNum, busy }: Taken): boolean {
  return queues.length === 0 && moved && restNum > 0 && !busy
}

/** Returns the delivery counts message by message, and for old clients the least of them. */
function countsOf({ messages }: PopOrder, { mark, queueId }: TakenQueue): string[] {
  const again = messages.filter(({ consumed }) => consumed > 0)
  const least = Math.min(...messages.map(({ consumed }) => consumed))
  return [
    ...again.map(({ offset, consumed }) => `${mark} qo${queueId}%${offset} ${consumed}`),
    `${mark} ${queueId} ${least}`
  ]
}
