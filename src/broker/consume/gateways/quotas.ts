/**
 * Memory quotas for gateway values, which every member holds. Retained messages and sessions have
 * separate quotas, so that neither can starve the other.
 */

import { GATEWAY_SPACE, type GatewayChange, RETAINED_SPACES } from '../../../protocol/index.ts'
import { type StoreTables, TEXT_VALUES, ValueMap } from '../../../store/index.ts'
import type { FairLimit } from '../../core/limits/index.ts'
import type { ConsumeContext } from '../context.ts'

type Needs = Pick<ConsumeContext, 'store' | 'limits'>

const MB = 1024 * 1024
/** Quota for retained messages, in characters. One RocketMQ topic may use at most half of it. */
const RETAINED_LENGTH_MAX = 512 * MB
/** The quota counts as exhausted if a retained message of the default maximum size does not fit. */
const RETAINED_MESSAGE_LENGTH = 6 * MB
/** Quota for sessions, subscriptions and all other values, in characters. */
const SESSIONS_LENGTH_MAX = 256 * MB

/** Returns the values of a namespace. Their format is opaque to the broker. */
export function gatewayValues(space: string): ValueMap<string> {
  return new ValueMap(space, TEXT_VALUES)
}

/** Limits what gateways store, and exports the usage as metrics. */
export class GatewayQuotas {
  readonly #broker: Needs
  readonly #retained: FairLimit

  constructor(broker: Needs) {
    this.#broker = broker
    this.#retained = broker.limits.add({
      name: 'retainedMessages',
      ownedBy: 'topic',
      usage: () => broker.store.tables.valueUsage(RETAINED_SPACES),
      max: () => RETAINED_LENGTH_MAX
    })
    broker.limits.add({
      name: 'gatewaySessions',
      ownedBy: 'kind',
      usage: () => broker.store.tables.valueUsage(GATEWAY_SPACE),
      max: () => SESSIONS_LENGTH_MAX
    })
  }

  /** Returns whether the change fits. A retained message may always replace one of its size. */
  admits({ space, key, value }: Omit<GatewayChange, 'account'>): boolean {
    if (value === undefined || !space.startsWith(RETAINED_SPACES)) return true
    const more =
      value.length - (gatewayValues(space).get(this.#broker.store.tables, key)?.length ?? 0)
    return more <= 0 || this.#retained.admits(space.slice(RETAINED_SPACES.length), more)
  }
}

/** Returns whether gateways must reject new persistent sessions and subscriptions. */
export function isFullOfSessions(tables: StoreTables): boolean {
  return tables.valueUsage(GATEWAY_SPACE).total > SESSIONS_LENGTH_MAX
}

/** Returns the fields of `GatewayStored` that gateways use to divide the session quota. */
export function sessionCapacity(tables: StoreTables): { full: boolean; free: number } {
  const free = Math.max(0, SESSIONS_LENGTH_MAX - tables.valueUsage(GATEWAY_SPACE).total)
  return { full: isFullOfSessions(tables), free }
}

/** Describes the top user of the session quota; returns null if it is not exhausted. */
export function topSessionUsage(tables: StoreTables): string | null {
  if (!isFullOfSessions(tables)) return null
  const { owner, count } = tables.valueUsage(GATEWAY_SPACE).largest()!
  return `${owner}: ${useOf(tables, `${GATEWAY_SPACE}${owner}`, count)}`
}

/**
 * Describes the topic that has exhausted its quota for retained messages; returns null if none has.
 */
export function topRetainedUsage(tables: StoreTables): string | null {
  const usage = tables.valueUsage(RETAINED_SPACES)
  const { owner = '', count = 0 } = usage.largest() ?? {}
  if (count + usage.total + RETAINED_MESSAGE_LENGTH <= RETAINED_LENGTH_MAX) return null
  return `topic ${owner}: ${useOf(tables, `${RETAINED_SPACES}${owner}`, count)}`
}

function useOf(tables: StoreTables, space: string, length: number): string {
  const values = gatewayValues(space).encoded(tables)
  let largest = { key: '', length: 0 }
  for (const [key, { length }] of values) if (length > largest.length) largest = { key, length }
  const use = `${values.size} take ${Math.round(length / MB)} MB`
  return `${use}, the largest is ${largest.key} with ${Math.ceil(largest.length / 1024)} KB`
}
