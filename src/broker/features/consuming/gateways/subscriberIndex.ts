import { settlesWithin } from '../../../../platform/index.ts'
import {
  type GatewayChange,
  GatewayTopic,
  HEARTBEATS_SPACE,
  JMS_DURABLE_SPACE,
  parseGatewayValue,
  SESSIONS_SPACE,
  type StoredCheckpoint,
  type StoredMqttSession
} from '../../../../protocol/index.ts'
import type { CoreContext } from '../../../core/context.ts'
import { Yielder } from '../../../core/largeResponses.ts'
import { gatewayValues } from './quotas.ts'
import { type Checkpoint, Subscribers, withKeys } from './subscribers.ts'

type Needs = Pick<CoreContext, 'store' | 'platform' | 'logger'>

/** The namespace of each protocol's subscribers, by the topic of its gateways. */
const SPACES = [
  [GatewayTopic.MQTT, SESSIONS_SPACE],
  [GatewayTopic.JMS, JMS_DURABLE_SPACE]
] as const
const PAGE_BYTES = 256 * 1024
/** A scan is followed by a pause this many times as long. */
const PAUSE_FACTOR = 20
const PAUSE_MS_MIN = 500
/** Time for which a caller waits for a scan before it gets the previous result, ms. */
const WAIT_MS = 250

/**
 * Knows the subscribers for which this broker group is the home, during one leader term. The
 * values are on the disk, so it scans them now and then, and adds each value that is written in
 * between. An outdated summary therefore needs more messages than the subscribers, never fewer.
 */
export class SubscriberIndex {
  /** The gateway topics whose home has moved away. Their values here are outdated copies. */
  readonly moved = new Set<string>()
  readonly #broker: Needs
  #complete: Subscribers | null = null
  #scanned: Subscribers | null = null
  /** Monotonic time before which no scan begins, ms. */
  #pauseEndMs = 0
  #scanning: Promise<void> | null = null
  readonly #checkpoints = new Map<string, { readonly text: string; readonly parsed: Checkpoint }>()

  constructor(broker: Needs) {
    this.#broker = broker
  }

  get bytes(): number {
    return (this.#complete?.bytes ?? 0) + (this.#scanned?.bytes ?? 0)
  }

  /** The first call waits for a scan. Rejects if the values cannot be read. */
  async current(): Promise<Subscribers> {
    const { clock } = this.#broker.platform
    if (clock.monotonicMs() >= this.#pauseEndMs)
      this.#scanning ??= this.#scan().finally(() => {
        this.#scanning = null
      })
    if (this.#complete === null) await this.#scanning
    else if (this.#scanning !== null) await settlesWithin(clock, WAIT_MS, this.#scanning)
    return this.#complete!
  }

  /** Adds a value that has been applied. */
  written({ space, key, value }: GatewayChange): void {
    if (value === undefined || !SPACES.some(([, each]) => each === space)) return
    for (const into of [this.#complete, this.#scanned])
      if (into !== null) this.#add(into, space, key, value, name => this.#checkpointOf(name))
  }

  async #scan(): Promise<void> {
    const { store, platform } = this.#broker
    const beganMs = platform.clock.monotonicMs()
    const into = new Subscribers(store.storeClock.wallMs())
    const heartbeats = gatewayValues(HEARTBEATS_SPACE)
    for (const name of this.#checkpoints.keys())
      if (!heartbeats.has(store.tables, name)) this.#checkpoints.delete(name)
    // A later checkpoint may have passed messages that only a later version of a session lists.
    const checkpoints = new Map(
      Array.from(heartbeats.keys(store.tables), name => [name, this.#checkpointOf(name)] as const)
    )
    this.#scanned = into
    try {
      for (const [topic, space] of SPACES)
        if (!this.moved.has(topic)) await this.#scanSpace(into, space, checkpoints)
    } finally {
      this.#scanned = null
    }
    this.#complete = into
    const nowMs = platform.clock.monotonicMs()
    this.#pauseEndMs = nowMs + Math.max(PAUSE_MS_MIN, PAUSE_FACTOR * (nowMs - beganMs))
  }

  async #scanSpace(
    into: Subscribers,
    space: string,
    checkpoints: ReadonlyMap<string, Checkpoint | undefined>
  ): Promise<void> {
    const { store, platform } = this.#broker
    const yielder = new Yielder(platform.clock)
    let after: string | undefined
    do {
      const page = await store.tables.diskValues.scan(space, { after, bytes: PAGE_BYTES })
      for (const { key, value } of page.values)
        this.#add(into, space, key, value, name => checkpoints.get(name))
      await yielder.step(page.values.length)
      after = page.last
    } while (after !== undefined)
  }

  #add(
    into: Subscribers,
    space: string,
    key: string,
    value: string,
    checkpointOf: (gateway: string) => Checkpoint | undefined
  ): void {
    try {
      if (space === SESSIONS_SPACE) {
        const session = parseGatewayValue<StoredMqttSession>(value)
        into.addSession(key, session, checkpointOf(session.owner))
      } else into.addSubscription(parseGatewayValue(value))
    } catch (error) {
      // No gateway can resume it either, and it must not stop all retention.
      this.#broker.logger.debug('A stored subscriber is malformed', { space, key, error })
    }
  }

  #checkpointOf(gateway: string): Checkpoint | undefined {
    const text = gatewayValues(HEARTBEATS_SPACE).get(this.#broker.store.tables, gateway)
    if (text === undefined) return undefined
    try {
      if (this.#checkpoints.get(gateway)?.text !== text) {
        const parsed = withKeys(parseGatewayValue<StoredCheckpoint>(text))
        this.#checkpoints.set(gateway, { text, parsed })
      }
      return this.#checkpoints.get(gateway)!.parsed
    } catch {
      // The sessions' own positions are older, so they keep more.
      return undefined
    }
  }
}
