import {
  hasPriorities,
  POP_ORDER_REVIVE_QUEUE,
  type RemotingCommand,
  type RequestOf
} from '../../../../protocol/index.ts'
import type { PopQueueRef, TopicSettings } from '../../../../store/index.ts'
import type { MetadataContext } from '../../../metadata/context.ts'
import { isSetToPop, type Mode, modeOf, type Way, waysOf } from '../consumption/index.ts'
import type { DeliveryMode, GroupProgress, Reset, WorkerLeases } from './mode.ts'
import type { PopRequest } from './popRequest.ts'

interface Pulls extends GroupProgress {
  mayHaveMembers(topic: string, group: string): boolean
}

/** The tracker of the groups in each recorded mode. */
type ModesByName = Record<Exclude<Mode, 'pull' | 'mixed'>, DeliveryMode> & { readonly pull: Pulls }

/** The modes with state of their own come first, because they also accept ordered pops. */
const CLAIM_ORDER = ['lite', 'keyed', 'ordered', 'pop', 'workers'] as const

type Needs = Pick<MetadataContext, 'store' | 'config' | 'consumers'>

/** Chooses the delivery mode for a pop, a handle or a group. */
export class DeliveryModes {
  /** The first one that claims a pop or a handle gets it. */
  readonly all: readonly DeliveryMode[]
  readonly #broker: Needs
  readonly #byName: ModesByName

  constructor(broker: Needs, byName: ModesByName) {
    this.all = CLAIM_ORDER.map(name => byName[name])
    this.#broker = broker
    this.#byName = byName
  }

  forPop(pop: PopRequest): DeliveryMode {
    return this.all.find(mode => mode.accepts(pop))!
  }

  forHandle(queue: PopQueueRef, handle: { readonly reviveQueueId: number }): DeliveryMode {
    const isOrdered = handle.reviveQueueId === POP_ORDER_REVIVE_QUEUE
    return this.all.find(mode => mode.owns(queue, isOrdered))!
  }

  /** Returns the mode that tracks a group on a topic, or on one of its retry topics. */
  forGroup(topic: string, group: string): GroupProgress {
    const { tables } = this.#broker.store
    const mode = modeOf(tables, topic, group) ?? this.#expectedWay(topic, group)
    if (mode !== 'mixed') return this.#byName[mode]
    // The modes that pop also track what members pull, and jobs are popped messages to them.
    return this.#byName[waysOf(tables, topic, group).includes('ordered') ? 'ordered' : 'pop']
  }

  /** Returns whether the broker, rather than its members, keeps a group's position. */
  pops(topic: string, group: string): boolean {
    return this.forGroup(topic, group) !== this.#byName.pull
  }

  /** Returns how a group that has not begun will consume, according to the settings. */
  #expectedWay(topic: string, group: string): Way {
    const settings = this.#broker.store.tables.topics.get(topic)
    return hasPriorities(settings) || isSetToPop(this.#broker, topic, group) ? 'pop' : 'pull'
  }

  get workerLeases(): WorkerLeases {
    return this.#byName.workers.workerLeases!
  }

  /** Returns why a mode does not allow the topic to change to these settings yet, or null. */
  changeProblem(settings: TopicSettings, present: TopicSettings): string | null {
    for (const mode of this.all) {
      const problem = mode.keyOrder?.changeProblem(settings, present) ?? null
      if (problem !== null) return problem
    }
    return null
  }

  /** Resolves to the queue of the message in flight that a request names. */
  async queueOf(
    request: RequestOf<'ACK_MESSAGE' | 'CHANGE_MESSAGE_INVISIBLETIME'>
  ): Promise<PopQueueRef> {
    const { consumerGroup: group, topic, queueId } = request.header
    const named = { group, topic, queueId }
    for (const mode of this.all) {
      const queue = await mode.subQueues?.queueOf(request, named)
      if (queue) return queue
    }
    return named
  }

  /** As `GroupProgress.reset`. Also reaches members that pull while others of their group pop. */
  async reset(reset: Reset): Promise<RemotingCommand | null> {
    const { topic, group, isAtBroker } = reset
    const { pull } = this.#byName
    const mode = this.forGroup(topic.topicName, group)
    const rejection = await mode.reset(reset)
    if (rejection !== null || mode === pull || isAtBroker) return rejection
    if (!pull.mayHaveMembers(topic.topicName, group)) return null
    return await pull.reset({ ...reset, isStored: true })
  }
}
