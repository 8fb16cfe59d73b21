import { NO_HOST } from '../../gateway/index.ts'
import { pause } from '../../platform/index.ts'
import { destinationOf } from '../publisher.ts'
import type { SessionsHost } from './host.ts'
import type { MqttSession } from './session.ts'
import { type SessionRecord, willOfRecord } from './sessionRecord.ts'
import type { Will } from './will.ts'

/** Number of attempts to authorize a will, one second apart. Without a response, it is dropped. */
const ATTEMPTS_MAX = 60

/** Publishes the wills of disconnected clients. */
export class Wills {
  readonly #host: SessionsHost
  #isStopping: boolean = false
  /** Wills whose topic or permission is being looked up. */
  readonly #waiting = new Set<Promise<void>>()

  constructor(host: SessionsHost) {
    this.#host = host
  }

  /** Publishes the will unless it has to wait. `wasConnected`: a connection has just ended. */
  publishIfDue(session: MqttSession, isOver: boolean, wasConnected: boolean): void {
    const { will, clientId } = session
    if (will === null || !(isOver || (wasConnected && will.delaySeconds === 0))) return
    session.will = null
    // The will of a connected client is dropped as soon as it is no longer allowed.
    if (wasConnected && will.isStored !== true) this.#publish(will, clientId)
    else void this.#publishIfAllowed(will, clientId)
  }

  /** Publishes the will of a session that another gateway had, unless it has to wait. */
  async publishStoredIfDue(
    record: SessionRecord,
    clientId: string,
    isOver: boolean
  ): Promise<void> {
    const will = willOfRecord(record)
    if (will !== null && (isOver || (record.leftMs === null && will.delaySeconds === 0)))
      await this.#publishIfAllowed(will, clientId)
  }

  async #publishIfAllowed(will: Will, clientId: string): Promise<void> {
    if (will.sender === undefined) return this.#publish(will, clientId)
    const done = this.#isAllowed(will).then(isAllowed => {
      this.#waiting.delete(done)
      if (isAllowed) this.#publish(will, clientId)
    })
    this.#waiting.add(done)
    await done
  }

  async #isAllowed(will: Will): Promise<boolean> {
    for (let attempt = 1; ; attempt++) {
      const isAllowed = await this.#host.access.mayPublishWill(will).catch(() => null)
      if (isAllowed !== null || attempt === ATTEMPTS_MAX || this.#isStopping)
        return isAllowed === true
      await pause(this.#host.backend.platform.clock, 1_000)
    }
  }

  #publish({ publication, sender }: Will, clientId: string): void {
    const { publisher } = this.#host
    const origin = { clientId, host: NO_HOST, account: sender?.accessKey ?? '' }
    const destination = destinationOf(publication.topic)
    const publish = (): void => publisher.publish(publication, destination, origin, [], null)
    const ready = publisher.prepare(destination)
    if (ready === null) publish()
    else {
      const done = ready.then(publish, publish).finally(() => this.#waiting.delete(done))
      this.#waiting.add(done)
    }
  }

  /** Resolves when all wills are on their way to the brokers. */
  async sent(): Promise<void> {
    this.#isStopping = true
    while (this.#waiting.size > 0) await Promise.all(this.#waiting)
  }
}
