import type { ClientInstance } from '../cluster/instance.ts'
import type { Subscription } from '../message/subscription.ts'
import type { OffsetStore } from '../read/offsets.ts'
import type { Tracer } from '../send/tracer.ts'
import type { ResolvedConsumerOptions } from './consumerOptions.ts'
import { TopicStats } from './consumeStats.ts'
import type { ListenerFrame } from './listenerFrame.ts'
import type { ProcessQueue } from './processQueue.ts'
import type { RateLimit } from './rateLimit.ts'
import type { Reporter } from './reporter.ts'
import type { RunningCalls } from './runningCalls.ts'

/** State that the parts of one push consumer share. */
export interface ConsumerGroup {
  readonly instance: ClientInstance
  readonly options: ResolvedConsumerOptions
  readonly offsets: OffsetStore
  readonly subscriptions: Map<string, Subscription>
  /** Queues assigned to this client, by `queueKey`. */
  readonly queues: Map<string, ProcessQueue>
  readonly stats: Map<string, TopicStats>
  readonly tracer: Tracer | null
  readonly listener: ListenerFrame
  readonly reporter: Reporter
  readonly calls: RunningCalls
  /** Whether the brokers store a repeated send-back once, and accept a delay with it. */
  hasRepeatableSendBack: boolean
  /** null if the group has none. */
  readonly rateLimit: RateLimit | null
}

/** Passes messages to the listener. */
export interface ConsumeService {
  /** Reports that a queue has waiting messages. */
  arrived(queue: ProcessQueue): void
  /** Resolves when no listener works on the queue's messages. */
  idle(queue: ProcessQueue): Promise<void>
  /** Starts no further listener calls until `resume`. */
  pause(): void
  resume(): void
  /** Starts no further listener calls. */
  stop(): void
}

export function statsOf(group: ConsumerGroup, topic: string): TopicStats {
  let stats = group.stats.get(topic)
  if (stats === undefined) {
    stats = new TopicStats(group.instance.platform.clock)
    group.stats.set(topic, stats)
  }
  return stats
}
