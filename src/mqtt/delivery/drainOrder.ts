import type { GatewayStorages } from '../../gateway/index.ts'
import type { Clock } from '../../platform/index.ts'
import type { MqttSession } from '../sessions/session.ts'
import type { ReadTopics } from './readTopics.ts'
import type { Source } from './source.ts'

const CHECK_MS = 100

/** Delivers a session's backlog in a drained group first, because other groups continue it. */
export class DrainOrder {
  readonly #groups: GatewayStorages['groups']
  readonly #readTopics: ReadTopics<MqttSession>
  readonly #clock: Clock
  /** The queue for which each session waits. */
  readonly #waiting = new Map<MqttSession, Source<MqttSession>>()

  constructor({ groups }: GatewayStorages, readTopics: ReadTopics<MqttSession>, clock: Clock) {
    this.#groups = groups
    this.#readTopics = readTopics
    this.#clock = clock
  }

  /** Returns whether a message of this queue must wait. If so, `onCapacity` follows. */
  delays(session: MqttSession, { queue }: Source<MqttSession>): boolean {
    const { drained } = this.#groups
    if (drained.size === 0 || drained.has(queue.brokerName)) return false
    for (const older of this.#readTopics.sourcesOf(queue.topic)) {
      if (!drained.has(older.queue.brokerName) || !isPending(session, older)) continue
      if (this.#waiting.size === 0) this.#clock.after(CHECK_MS, () => this.#check())
      this.#waiting.set(session, older)
      return true
    }
    return false
  }

  #check(): void {
    const ready = [...this.#waiting].filter(([session, older]) => !isPending(session, older))
    for (const [session] of ready) this.#waiting.delete(session)
    if (this.#waiting.size > 0) this.#clock.after(CHECK_MS, () => this.#check())
    for (const [session] of ready) session.onCapacity()
  }
}

/** A group that is down delays no other. */
function isPending(session: MqttSession, source: Source<MqttSession>): boolean {
  return source.isLate(session) && !source.isStuck
}
