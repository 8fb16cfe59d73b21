import type { Logger } from '../../platform/index.ts'
import { asError, badArgument } from '../errors.ts'
import type { ReceivedMessage } from '../message/received.ts'
import type { MessageQueue } from './queue.ts'

/** Events of all clients. Addresses are `host:port`. */
export interface ClientEvents {
  /** A broker accepted this client, at the start or again after `lost`. */
  connected: { readonly address: string }
  /** The connection to a name server or broker was lost. The client reconnects automatically. */
  lost: { readonly address: string; readonly reason: string }
  /** The leader of a broker group changed. `address` is null while there is no leader. */
  leaderChanged: { readonly brokerName: string; readonly address: string | null }
  /** The assignment of a consumer changed, because members or queues were added or removed. */
  rebalanced: {
    readonly group: string
    readonly added: readonly MessageQueue[]
    readonly removed: readonly MessageQueue[]
  }
  /**
   * Another member of an exclusive group subscribed to a lite topic, so this one no longer receives
   * it.
   */
  liteTopicLost: { readonly group: string; readonly liteTopic: string }
  /** `close` was called. Only consumers with a listener report it. */
  closing: Readonly<Record<string, never>>
  /** A message of this consumer became a dead letter. */
  deadLetter: {
    readonly group: string
    readonly message: ReceivedMessage
    readonly reason: string
  }
}

export const EVENT_NAMES = [
  'connected',
  'lost',
  'leaderChanged',
  'rebalanced',
  'deadLetter',
  'liteTopicLost',
  'closing'
] as const satisfies readonly (keyof ClientEvents)[]

/** Listener for one kind of event. */
export type EventListener<Name extends keyof ClientEvents> = (event: ClientEvents[Name]) => void

/** Listeners of one client's events. */
export class Events {
  /** null while there are none, as in most clients of gateways. */
  #listeners: Map<keyof ClientEvents, Set<(event: never) => void>> | null = null
  readonly #logger: Logger

  constructor(logger: Logger) {
    this.#logger = logger
  }

  /** Registers a listener. Returns a function that removes it. */
  on<Name extends keyof ClientEvents>(name: Name, listener: EventListener<Name>): () => void {
    if (!EVENT_NAMES.includes(name))
      throw badArgument(`there is no event "${name}"; known are ${EVENT_NAMES.join(', ')}`)
    if (typeof listener !== 'function') throw badArgument('an event listener must be a function')
    this.#listeners ??= new Map()
    const listeners = this.#listeners.get(name) ?? new Set()
    this.#listeners.set(name, listeners.add(listener))
    return () => void listeners.delete(listener)
  }

  /** Calls the listeners in order. Logs their exceptions. */
  emit<Name extends keyof ClientEvents>(name: Name, event: ClientEvents[Name]): void {
    for (const listener of this.#listeners?.get(name) ?? []) {
      try {
        ;(listener as EventListener<Name>)(event)
      } catch (error) {
        this.#logger.error('LMQ5017: An event listener failed', {
          event: name,
          error: asError(error).stack
        })
      }
    }
  }
}
