import type { AdmissionRule } from '../../core/admission.ts'
import type { Feature } from '../../core/feature.ts'
import { ActingLocks } from './actingLocks.ts'
import { BufferedOffsets } from './bufferedOffsets.ts'
import { MasterLink, type SlaveHost } from './masterLink.ts'

/** Connects a slave to its master, and lets it serve consumers while that is down. */
export class Slaves implements Feature {
  readonly admission: readonly AdmissionRule[] = [
    {
      action: 'rejectAll',
      reason: 'this slave serves no clients until it has the log of its master',
      applies: () => {
        const { config, sites, store } = this.#broker
        const isSlave = config.settings.part === 'slave' || sites.follows
        return isSlave && store.raft.status().membership === 'waiting'
      }
    },
    {
      action: 'holdWrites',
      applies: () => this.lacksMaster,
      handles: handler => handler.servedWithoutMaster === true
    },
    { action: 'holdWrites', applies: () => this.link.isActing, listing: 'leader' }
  ]
  readonly link: MasterLink
  readonly #broker: SlaveHost
  /** null if dLegerPeers makes this broker a member of a group. */
  readonly #offsets: BufferedOffsets | null
  readonly #locks: ActingLocks

  constructor(broker: SlaveHost) {
    this.#broker = broker
    this.#offsets = BufferedOffsets.of(broker)
    this.#locks = new ActingLocks(broker.store)
    this.link = new MasterLink(broker, () => void this.#offsets?.flushToMaster())
  }

  /** Whether this is a slave whose master is unavailable. */
  get lacksMaster(): boolean {
    return this.#offsets?.lacksMaster === true
  }

  get actingLocks(): ActingLocks | null {
    return this.link.isActing ? this.#locks : null
  }

  async open(): Promise<void> {
    await this.#offsets?.open()
  }

  start(): void {
    this.roleChanged()
  }

  announce(): void {
    this.link.start()
  }

  roleChanged(): void {
    this.#broker.offsets.local = this.lacksMaster ? this.#offsets : null
    void this.#offsets?.flushToMaster()
  }

  stopping(): void {
    this.link.stop()
  }

  async close(): Promise<void> {
    await this.#offsets?.write()
  }
}
