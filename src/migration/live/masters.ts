import type { MigrationContext } from '../../broker/index.ts'
import { reasonOf } from '../../platform/index.ts'
import { assertLiveLayout } from '../layouts.ts'
import { hasController, readReplicas } from './controller.ts'
import { LedgerMember, peersOf } from './links/ledgerMember.ts'
import { BrokerRejection, RemoteBroker } from './remoteBroker.ts'
import { CHANGED_SETTINGS, REPLACED_ID } from './state.ts'

type Dependencies = Pick<MigrationContext, 'config' | 'store' | 'client'>

/** The broker that was found to accept writes. */
export interface Master {
  readonly broker: RemoteBroker
  readonly settings: ReadonlyMap<string, string>
  /** Its DLedger member; null if it is not in a DLedger group. */
  readonly member: LedgerMember | null
}

/**
 * The brokers listed in rocketmqMaster: one master, or all brokers of a DLedger group or of a
 * replica group in controller mode.
 */
export class Masters {
  readonly #context: Dependencies
  readonly brokers: readonly RemoteBroker[]
  /** The master that was found last; initially the first one listed. */
  current: RemoteBroker

  constructor(context: Dependencies) {
    this.#context = context
    this.brokers = context.config.settings.rocketmqMasters.map(address => this.#remote(address))
    this.current = this.brokers[0]!
  }

  /**
   * Finds the broker that accepts writes. Rejects if there is none, or if it cannot be replicated.
   */
  async find(): Promise<Master> {
    const master = await this.locate()
    checkMaster(master, this.#context, this.brokers.length)
    this.current = master.broker
    return master
  }

  /** Returns the only broker, or the one that was elected, whatever its settings. */
  locate(): Promise<Master> {
    return this.brokers.length === 1 ? this.#inspect(this.brokers[0]!) : this.#leader()
  }

  /** Returns the broker at an address, even if rocketmqMaster no longer lists it. */
  at(address: string): RemoteBroker {
    return this.brokers.find(broker => broker.address === address) ?? this.#remote(address)
  }

  #remote(address: string): RemoteBroker {
    const { client, config } = this.#context
    return new RemoteBroker(address, client, config.settings.innerCredentials)
  }

  /** Whether a broker is the one that was elected; true if it is not in a group. */
  async leads(broker: RemoteBroker): Promise<boolean> {
    const { member, settings } = await this.#inspect(broker)
    if (member !== null) return (await member.leaderId()) === member.id
    if (!hasController(settings)) return true
    if (!hasMasterId(settings)) return false
    const others = this.brokers.filter(other => other !== broker)
    const results = await Promise.allSettled(others.map(other => other.settings()))
    return !results.some(result => result.status === 'fulfilled' && hasMasterId(result.value))
  }

  /** Rejects if a controller could elect a broker that is not listed. */
  async assertComplete(): Promise<void> {
    const settings = await this.current.settings()
    if (!hasController(settings)) return
    const { addresses: replicas } = await readReplicas(settings, address => this.at(address))
    if (replicas.length > this.brokers.length)
      throw new Error(
        `the controller knows the brokers ${replicas.join(', ')}: list all of them in rocketmqMaster, or remove lost ones with RocketMQ's mqadmin cleanBrokerMetadata`
      )
  }

  async #inspect(broker: RemoteBroker): Promise<Master> {
    const settings = await broker.settings()
    const isMember = settings.get('enableDLegerCommitLog') === 'true'
    const member = isMember ? new LedgerMember(broker.host, settings, this.#context.client) : null
    return { broker, settings, member }
  }

  async #leader(): Promise<Master> {
    const results = await Promise.allSettled(this.brokers.map(broker => this.#inspect(broker)))
    const found = results.flatMap(result => (result.status === 'fulfilled' ? [result.value] : []))
    const portProblems: string[] = []
    const elected = found.filter(({ settings }) => hasController(settings) && hasMasterId(settings))
    if (elected.length === 1) return elected[0]!
    if (elected.length > 1)
      throw new Error(
        `${elected.map(({ broker }) => broker.address).join(' and ')} are both masters`
      )
    for (const master of found) {
      if (hasController(master.settings)) continue
      if (master.member === null)
        throw new Error(
          `${master.broker.address} is not in a DLedger group or in controller mode: rocketmqMaster must list one master, or the brokers of one such group`
        )
      const { address } = master.member
      const leaderId = await master.member.leaderId().catch((error: unknown) => {
        portProblems.push(`${address} of dLegerPeers does not respond (${reasonOf(error)})`)
      })
      if (leaderId === master.member.id) return master
    }
    const problems = results.flatMap((result, at) => {
      if (result.status === 'fulfilled') return []
      const isRejected = result.reason instanceof BrokerRejection
      const reason = reasonOf(result.reason)
      return isRejected ? reason : `${this.brokers[at]!.address} does not respond (${reason})`
    })
    const summary =
      found.length === 0
        ? 'no member of the group can be read'
        : hasController(found[0]!.settings)
          ? 'the controller has elected no master'
          : 'the DLedger group has no leader'
    throw new Error([summary, ...problems, ...portProblems].join('; '))
  }
}

/** Whether a broker in controller mode is the master, or was when a cutover replaced it. */
function hasMasterId(settings: ReadonlyMap<string, string>): boolean {
  return ['0', REPLACED_ID].includes(settings.get('brokerId') ?? '')
}

/**
 * Throws if the master cannot be replicated into this group. `named` is the number of brokers in
 * rocketmqMaster.
 */
function checkMaster(
  { settings, member }: Master,
  { config, store }: Dependencies,
  named: number
): void {
  assertLiveLayout(settings)
  const { values } = config
  const members = peersOf(settings).length
  if (member !== null && members !== named)
    throw new Error(
      `it is one of the ${members} members of a DLedger group: list the listenPorts of all members in rocketmqMaster, as host:port;host:port`
    )
  // During a cutover, the master is nominally a slave.
  if (settings.get('brokerRole') === 'SLAVE' && CHANGED_SETTINGS.get(store) === null)
    throw new Error(
      member === null
        ? `it is a slave: specify ${hasController(settings) ? 'all brokers of its name' : 'its master'}`
        : 'it was elected, but does not accept writes yet'
    )
  for (const key of ['brokerClusterName', 'brokerName', 'messageDelayLevel'] as const) {
    const there = settings.get(key)?.trim()
    if (there !== values[key].trim())
      throw new Error(`its ${key} is ${there}, this group's is ${values[key]}: make them the same`)
  }
}
