import type { Logger } from '../platform/index.ts'
import type { RaftStatus } from '../raft/index.ts'
import { type Applied, type Interest, KIND_BITS } from './applied.ts'
import type { Meter } from './payer.ts'
import { type Activity, ALL_ACTIVE } from './state/activity.ts'

const LISTENER_FAILED = 'LMQ2016: A store event listener failed'

/**
 * The listeners of one kind of event. If one throws, the error is only logged, because an error
 * during an apply would halt the log.
 */
export class Listeners<T> {
  readonly #logger: Logger
  /** Copied on write, because a listener may be removed during an event. */
  #all: readonly ((value: T) => void)[] = []

  constructor(logger: Logger) {
    this.#logger = logger
  }

  /** Returns a function that removes the listener. */
  add(listener: (value: T) => void): () => void {
    this.#all = [...this.#all, listener]
    return () => {
      this.#all = this.#all.filter(other => other !== listener)
    }
  }

  readonly emit = (value: T): void => {
    for (const listener of this.#all) {
      try {
        listener(value)
      } catch (error) {
        this.#logger.error(LISTENER_FAILED, { error })
      }
    }
  }
}

interface Subscription {
  readonly listener: (applied: Applied) => void
  readonly kinds: number
  readonly topic: string | undefined
  readonly needs: readonly { readonly size: number }[] | undefined
}

/** Like `Listeners`, but calls only those that an apply concerns: most concern none. */
export class AppliedListeners {
  readonly #logger: Logger
  #all: readonly Subscription[] = []

  constructor(logger: Logger) {
    this.#logger = logger
  }

  add(interest: Interest, listener: (applied: Applied) => void): () => void {
    const { kinds, topic, needs } = typeof interest === 'string' ? { kinds: [interest] } : interest
    const bits = kinds?.reduce((all, kind) => all | KIND_BITS[kind], 0) ?? -1
    this.#all = [...this.#all, { listener, kinds: bits, topic, needs }]
    return () => {
      this.#all = this.#all.filter(other => other.listener !== listener)
    }
  }

  emit(applied: Applied, changed: number): void {
    for (const { listener, kinds, topic, needs } of this.#all) {
      if ((kinds & changed) === 0) continue
      let isNeeded = needs === undefined
      if (needs !== undefined) for (const each of needs) isNeeded ||= each.size > 0
      let hasTopic = topic === undefined
      if (!hasTopic) for (const arrival of applied.arrivals) hasTopic ||= arrival.topic === topic
      try {
        if (isNeeded && hasTopic) listener(applied)
      } catch (error) {
        this.#logger.error(LISTENER_FAILED, { error })
      }
    }
  }
}

/** Events of the store. They survive a reopening; `Store` describes them. */
export class StoreEvents {
  readonly applied: AppliedListeners
  readonly roles: Listeners<RaftStatus>
  readonly pinned: Listeners<number>
  readonly replies: Listeners<void>
  /** A single listener, because it is called for each message. */
  meter: Meter | null = null
  /** See `Store.setActivity`. */
  activity: Activity = ALL_ACTIVE

  constructor(logger: Logger) {
    this.applied = new AppliedListeners(logger)
    this.roles = new Listeners(logger)
    this.pinned = new Listeners(logger)
    this.replies = new Listeners(logger)
  }
}
