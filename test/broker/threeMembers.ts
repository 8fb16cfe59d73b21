import type { Broker } from '../../src/broker/index.ts'
import {
  kill,
  leaderOf,
  memberSettings,
  type Settings,
  type StartOptions,
  startBroker
} from './helpers.ts'

type Test = Parameters<typeof startBroker>[0]

/** Three members in one process, each with its own directory and ports. */
export class Group {
  readonly brokers: Broker[] = []
  readonly #start: (at: number) => Promise<Broker>

  private constructor(start: (at: number) => Promise<Broker>) {
    this.#start = start
  }

  static async start(t: Test, more: Settings = {}, options: StartOptions = {}): Promise<Group> {
    const settings = await memberSettings(3, more)
    const group = new Group(at => startBroker(t, settings[at], { isMortal: true, ...options }))
    await Promise.all(settings.map((_, at) => group.open(at)))
    return group
  }

  async open(at: number): Promise<Broker> {
    const broker = await this.#start(at)
    this.brokers[at] = broker
    return broker
  }

  /** Like `kill -9`; the member is not restarted. */
  async kill(broker: Broker): Promise<void> {
    this.brokers.splice(this.brokers.indexOf(broker), 1)
    await kill(broker)
  }

  /** All agree on the leader, which has its topics, and know the key for forwarding. */
  async settled(): Promise<{ leader: Broker; followers: Broker[] }> {
    const leader = await leaderOf(this.brokers)
    return { leader, followers: this.brokers.filter(broker => broker !== leader) }
  }
}
