import type { BatchAck } from '../../../protocol/index.ts'
import type { PopAck } from '../../../store/index.ts'
import type { Feature } from '../../core/feature.ts'
import type { Handler } from '../../core/handler.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import { PollRoom } from '../../core/waiting/index.ts'
import type { ConsumeContext } from '../context.ts'
import { KeyedService, keyHandlers } from '../keyed/index.ts'
import { Acks } from './acks.ts'
import { changeInvisibleTime } from './changeInvisible.ts'
import { Gateways } from './gateways.ts'
import { InFlight } from '../pop/inFlight.ts'
import { Notifications } from '../pop/readiness.ts'
import { peekMessage, pollingInfo } from './peek.ts'
import { type PopNeeds, PopPath } from '../pop/popMode.ts'
import { pollMsOf } from './popRequest.ts'
import { Revival } from '../pop/revival.ts'

/** Time after the end of its last poll for which a group counts as popping, ms. */
const POPPING_MS = 10_000

/**
 * POP (5.x): gives out messages one by one to any member of a group, and again if they are not
 * acknowledged in time.
 */
export class PopService implements Feature<ConsumeContext> {
  readonly #broker: PopNeeds
  /** Monotonic end of each group's polls, ms. Keyed by its settings, so it goes with the group. */
  readonly #polledUntil = new WeakMap<object, number>()
  readonly #path: PopPath
  readonly #notifications: Notifications
  readonly #inFlight: InFlight
  readonly #acks: Acks
  /** Gateways that have messages in flight. */
  readonly gateways: Gateways
  readonly keyed: KeyedService

  constructor(broker: PopNeeds) {
    const { limits, config } = broker
    this.#broker = broker
    const room = new PollRoom(limits, 'maxPopPollingSize', () => config.values.maxPopPollingSize)
    this.#inFlight = new InFlight(broker)
    this.keyed = new KeyedService(broker, room)
    this.gateways = new Gateways(broker, gateway => {
      broker.term.find(Revival)?.release(gateway)
      this.keyed.release(gateway)
    })
    this.#path = new PopPath(broker, room, this.#inFlight, this.gateways, this.keyed)
    this.#notifications = new Notifications(broker, room, this.keyed)
    this.#acks = new Acks(broker, this.#inFlight, this.#path.holds, this.keyed)
    broker.store.onApplied(({ offsetsBack }) => {
      for (const { topic, group, queueId } of offsetsBack) {
        this.#path.holds.offsetSet(topic, group, queueId)
        this.#notifications.holds.offsetSet(topic, group, queueId)
      }
    })
  }

  handlers(): Handler<ConsumeContext>[] {
    return [
      this.#noting(this.#path.handler),
      ...this.#acks.handlers(),
      changeInvisibleTime(this.#inFlight, this.#path, this.keyed),
      this.#noting(this.#notifications.handler),
      peekMessage,
      pollingInfo(this.#path.holds, this.keyed),
      ...keyHandlers(this.keyed)
    ]
  }

  #noting(handler: Handler<ConsumeContext>): Handler<ConsumeContext> {
    return {
      ...handler,
      handle: (request, caller, broker) => {
        const group = broker.store.tables.groups.get(request.extFields?.['consumerGroup'] ?? '')
        if (group !== undefined) {
          const untilMs = broker.platform.clock.monotonicMs() + pollMsOf(request)
          this.#polledUntil.set(group, Math.max(untilMs, this.#polledUntil.get(group) ?? 0))
        }
        return handler.handle(request, caller, broker)
      }
    }
  }

  /**
   * Returns whether the group has asked for messages lately, or has some in flight: a gateway whose
   * clients are busy does not ask.
   */
  isPopping(name: string): boolean {
    const { store, platform } = this.#broker
    const group = store.tables.groups.get(name)
    const untilMs = group === undefined ? undefined : this.#polledUntil.get(group)
    if (untilMs !== undefined && platform.clock.monotonicMs() < untilMs + POPPING_MS) return true
    return store.tables.pops.shares.of(name) > 0
  }

  /** Takes messages also for lite topics. */
  get path(): PopPath {
    return this.#path
  }

  /** See `Acks.together`. */
  acknowledgements(acks: readonly BatchAck[]): readonly PopAck[] | null {
    return this.#acks.together(acks)
  }

  /** Returns whether a pop of the group is running: it may be taking messages. */
  isServing(group: string): boolean {
    return this.#path.running.of(group) > 0
  }

  lead(term: LeaderTerm): void {
    this.#inFlight.reset()
    this.#notifications.holds.lead(term)
    this.keyed.lead(term)
    this.#path.lead(term)
    term.hold(new Revival(this.#broker, term, this.#inFlight))
    this.gateways.lead(term)
  }
}
