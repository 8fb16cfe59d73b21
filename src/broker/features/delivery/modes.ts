import {
  POP_ORDER_REVIVE_QUEUE,
  type RemotingCommand,
  type RequestOf
} from '../../../protocol/index.ts'
import type { PopQueueRef, TopicSettings } from '../../../store/index.ts'
import type { DeliveryMode, GroupProgress, Reset, WorkerLeases } from './mode.ts'
import type { PopRequest } from './popRequest.ts'

/** Chooses the delivery mode for a pop, a handle or a group: the first one that claims it. */
export class DeliveryModes {
  readonly all: readonly DeliveryMode[]
  readonly #pull: GroupProgress

  /** Every pop and every handle must be claimed by one of `all`. Other groups pull. */
  constructor(all: readonly DeliveryMode[], pull: GroupProgress) {
    this.all = all
    this.#pull = pull
  }

  forPop(pop: PopRequest): DeliveryMode {
    return this.all.find(mode => mode.accepts(pop))!
  }

  forHandle(queue: PopQueueRef, handle: { readonly reviveQueueId: number }): DeliveryMode {
    const isOrdered = handle.reviveQueueId === POP_ORDER_REVIVE_QUEUE
    return this.all.find(mode => mode.owns(queue, isOrdered))!
  }

  forGroup(topic: string, group: string): GroupProgress {
    return this.all.find(mode => mode.serves(topic, group)) ?? this.#pull
  }

  get workerLeases(): WorkerLeases {
    return this.all.find(mode => mode.workerLeases !== undefined)!.workerLeases!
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
    const mode = this.forGroup(topic.topicName, group)
    const rejection = await mode.reset(reset)
    if (rejection !== null || mode === this.#pull || isAtBroker) return rejection
    if (!this.#pull.serves(topic.topicName, group)) return null
    return await this.#pull.reset({ ...reset, isStored: true })
  }
}
