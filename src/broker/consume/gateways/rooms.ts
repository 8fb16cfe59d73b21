/**
 * Memory for the values of gateways, which every member has. Retained messages and sessions have a
 * room each, so that neither can keep out the other.
 */

import { GATEWAY_SPACE, type GatewayChange, RETAINED_SPACES } from '../../../protocol/index.ts'
import { type StoreTables, TEXT_VALUES, ValueMap } from '../../../store/index.ts'
import type { FairLimit } from '../../core/limits/index.ts'
import type { ConsumeContext } from '../context.ts'

type Needs = Pick<ConsumeContext, 'store' | 'limits'>

const MB = 1024 * 1024
/** Room for retained messages, characters. One RocketMQ topic gets half of it at most. */
const RETAINED_LENGTH_MAX = 512 * MB
/** The room counts as full if a retained message of the default size limit does not fit. */
const RETAINED_MESSAGE_LENGTH = 6 * MB
/** Room for sessions, subscriptions and all other values, characters. */
const SESSIONS_LENGTH_MAX = 256 * MB

/** Returns the values of a space. Their format is the gateways' business. */
export function gatewayValues(space: string): ValueMap<string> {
  return new ValueMap(space, TEXT_VALUES)
}

/** Limits what gateways store, and shows the use in the metrics. */
export class Rooms {
  readonly #broker: Needs
  readonly #retained: FairLimit

  constructor(broker: Needs) {
    this.#broker = broker
    this.#retained = broker.limits.add({
      name: 'retainedMessages',
      ownedBy: 'topic',
      shares: () => broker.store.tables.valueShares(RETAINED_SPACES),
      max: () => RETAINED_LENGTH_MAX
    })
    broker.limits.add({
      name: 'gatewaySessions',
      ownedBy: 'kind',
      shares: () => broker.store.tables.valueShares(GATEWAY_SPACE),
      max: () => SESSIONS_LENGTH_MAX
    })
  }

  /** Returns whether the change fits. A retained message may always replace one of its size. */
  admits({ space, key, value }: GatewayChange): boolean {
    if (value === undefined || !space.startsWith(RETAINED_SPACES)) return true
    const more =
      value.length - (gatewayValues(space).get(this.#broker.store.tables, key)?.length ?? 0)
    return more <= 0 || this.#retained.admits(space.slice(RETAINED_SPACES.length), more)
  }
}

/** Returns whether gateways have to reject new sessions and subscriptions that last. */
export function isFullOfSessions(tables: StoreTables): boolean {
  return tables.valueShares(GATEWAY_SPACE).total > SESSIONS_LENGTH_MAX
}

/** Returns the fields of `GatewayStored` by which gateways divide the room for sessions. */
export function roomForSessions(tables: StoreTables): { full: boolean; free: number } {
  const free = Math.max(0, SESSIONS_LENGTH_MAX - tables.valueShares(GATEWAY_SPACE).total)
  return { full: isFullOfSessions(tables), free }
}

/** Says who fills the room for sessions; null if it is not full. */
export function sessionsFiller(tables: StoreTables): string | null {
  if (!isFullOfSessions(tables)) return null
  const { owner, count } = tables.valueShares(GATEWAY_SPACE).largest()!
  return `${owner}: ${useOf(tables, `${GATEWAY_SPACE}${owner}`, count)}`
}

/** Says which topic has used up its share of the room for retained messages; null if none has. */
export function retainedFiller(tables: StoreTables): string | null {
  const shares = tables.valueShares(RETAINED_SPACES)
  const { owner = '', count = 0 } = shares.largest() ?? {}
  if (count + shares.total + RETAINED_MESSAGE_LENGTH <= RETAINED_LENGTH_MAX) return null
  return `topic ${owner}: ${useOf(tables, `${RETAINED_SPACES}${owner}`, count)}`
}

function useOf(tables: StoreTables, space: string, length: number): string {
  const values = gatewayValues(space).encoded(tables)
  let largest = { key: '', length: 0 }
  for (const [key, { length }] of values) if (length > largest.length) largest = { key, length }
  const use = `${values.size} take ${Math.round(length / MB)} MB`
  return `${use}, the largest is ${largest.key} with ${Math.ceil(largest.length / 1024)} KB`
}
