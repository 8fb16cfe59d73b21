import type { Logger } from '../platform/index.ts'
import type { RaftStatus } from '../raft/index.ts'
import type { Applied } from './applied.ts'
import type { Meter } from './payer.ts'
import { type Activity, ALL_ACTIVE } from './state/activity.ts'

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
        this.#logger.error('LMQ2016: A store event listener failed', { error })
      }
    }
  }
}

/** Events of the store. They survive a reopening; `Store` describes them. */
export class StoreEvents {
  readonly applied: Listeners<Applied>
  readonly roles: Listeners<RaftStatus>
  readonly pinned: Listeners<number>
  readonly replies: Listeners<void>
  /** A single listener, because it is called for each message. */
  meter: Meter | null = null
  /** See `Store.setActivity`. */
  activity: Activity = ALL_ACTIVE

  constructor(logger: Logger) {
    this.applied = new Listeners(logger)
    this.roles = new Listeners(logger)
    this.pinned = new Listeners(logger)
    this.replies = new Listeners(logger)
  }
}
