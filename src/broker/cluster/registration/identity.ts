/** The name and address with which a broker last ran, in a file next to its store. */
import { join } from 'node:path'
import { reasonOf } from '../../../platform/index.ts'
import { ResponseCode } from '../../../protocol/index.ts'
import type { CoreContext } from '../../core/context.ts'
import { listedLeaders, statusOfNamesake } from './ownName.ts'
import { STORED_GROUPS } from './storedGroups.ts'

type Needs = Pick<CoreContext, 'platform' | 'logger' | 'config' | 'client' | 'address'>

/** RocketMQ's clients poll routes every 30 s, and rebalance up to 20 s later. With a margin, ms. */
export const OUTDATED_ROUTES_MS = 60_000

/** Gives a broker the name that it had before, and finds out whether its address has changed. */
export class Identity {
  /** Whether clients may still take this address for that of another group. */
  isAddressNew: boolean = false
  /** Resolves when the file is read. Rejects if the disk fails. */
  readonly loaded: Promise<void>
  /** Resolves when the latest write has ended. Never rejects. */
  saved: Promise<void> = Promise.resolve()
  readonly #broker: Needs
  readonly #path: string
  readonly #configuredName: string
  /** The address is '' while it is new, so that a restart does not end that state. */
  #stored: { brokerName?: unknown; address?: unknown } = {}

  /** Begins to read the file, whose name replaces a default one. */
  constructor(broker: Needs) {
    this.#broker = broker
    this.#path = join(broker.config.settings.rootDirectory, 'identity.json')
    this.#configuredName = broker.config.settings.brokerName
    this.loaded = this.#load()
    // `confirm` reports a failure.
    this.loaded.catch(() => {})
  }

  async #load(): Promise<void> {
    const { platform, config } = this.#broker
    if (!(await platform.disk.exists(this.#path))) return
    const text = (await platform.disk.readFile(this.#path)).toString()
    try {
      this.#stored = { ...JSON.parse(text) }
    } catch {
      // A damaged file counts as a missing one, and is written again.
    }
    if (typeof this.#stored.brokerName === 'string') config.keepName(this.#stored.brokerName)
  }

  /**
   * Settles the name when the store is open, and begins to save it. Rejects if this is a copy of
   * the store of a running broker, which it would replace in the routes.
   */
  async confirm({ tables }: CoreContext['store']): Promise<void> {
    await this.loaded
    const { config, address, logger } = this.#broker
    const { brokerName: formerName, address: formerAddress = address } = this.#stored
    // A restored or older store has no file. Its log records its own group before any other.
    const recorded = [...STORED_GROUPS.keys(tables)]
    if (formerName === undefined && recorded.length === 1) config.keepName(recorded[0]!)
    const { brokerName, listenPort, nameServers } = config.settings
    if (brokerName !== this.#configuredName) await this.#assertNotRunning()
    if (formerName !== undefined && formerName !== brokerName)
      logger.info('Broker renamed', { from: String(formerName), to: brokerName })
    this.isAddressNew = formerAddress !== address && listenPort !== 0 && nameServers.length > 0
    this.saved = this.#save()
  }

  /** Records that all clients have had the time to learn the address. */
  settleAddress(): void {
    this.isAddressNew = false
    this.saved = this.saved.then(() => this.#save())
  }

  async #assertNotRunning(): Promise<void> {
    const { config, client, address } = this.#broker
    for (const holder of await listedLeaders(config.settings, client)) {
      if (holder === address) continue
      // Name servers list a lost machine for a while, and another group may have its address.
      const reply = await statusOfNamesake(config.settings, client, holder).catch(() => null)
      if (reply !== null && reply.code !== ResponseCode.SERVICE_NOT_AVAILABLE)
        throw new Error(
          `this store belongs to the broker ${config.settings.brokerName}, which runs at ${holder}. Stop that one, or set another brokerName for this copy`
        )
    }
  }

  async #save(): Promise<void> {
    const { platform, config, logger } = this.#broker
    const { brokerName } = config.settings
    const address = this.isAddressNew ? '' : this.#broker.address
    if (this.#stored.brokerName === brokerName && this.#stored.address === address) return
    this.#stored = { brokerName, address }
    // A broker with a full disk must start, so that its consumers can free it.
    await platform.disk
      .writeFileAtomic(this.#path, Buffer.from(`${JSON.stringify(this.#stored)}\n`))
      .catch((error: unknown) =>
        logger.warn("LMQ3631: Failed to save the broker's name and address", {
          path: this.#path,
          reason: reasonOf(error)
        })
      )
  }
}
