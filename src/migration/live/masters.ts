import type { ClusterContext } from '../../broker/index.ts'
import { reasonOf } from '../../platform/index.ts'
import { LedgerMember, peersOf } from './ledgerMember.ts'
import { BrokerRejection, RemoteBroker } from './remoteBroker.ts'
import { changedSettings } from './state.ts'

type Dependencies = Pick<ClusterContext, 'config' | 'store' | 'client'>

/** The broker that was found to accept writes. */
export interface Master {
  readonly broker: RemoteBroker
  readonly settings: ReadonlyMap<string, string>
  /** Its DLedger member; null if it is not in a DLedger group. */
  readonly member: LedgerMember | null
}

/** The brokers listed in rocketmqMaster: one master, or all members of a DLedger group. */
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

  /** Returns the only broker, or the DLedger group's leader, whatever its settings. */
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

  /** Whether a broker is the leader of its DLedger group; true if it is not in one. */
  async leads(broker: RemoteBroker): Promise<boolean> {
    const { member } = await this.#inspect(broker)
    return member === null || (await member.leaderId()) === member.id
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
    for (const master of found) {
      if (master.member === null)
        throw new Error(
          `${master.broker.address} is not in a DLedger group: rocketmqMaster must list one master, or the members of one such group`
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
      found.length > 0
        ? 'the DLedger group has no leader'
        : 'no member of the DLedger group can be read'
    throw new Error([summary, ...problems, ...portProblems].join('; '))
  }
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
  const { values } = config
  if (settings.get('enableControllerMode') === 'true')
    throw new Error(
      'it runs with a controller, whose slaves speak another protocol: see docs/start/migration.md for alternatives'
    )
  const members = peersOf(settings).length
  if (member !== null && members !== named)
    throw new Error(
      `it is one of the ${members} members of a DLedger group: list the listenPorts of all members in rocketmqMaster, as host:port;host:port`
    )
  // During a cutover, the master is nominally a slave.
  if (settings.get('brokerRole') === 'SLAVE' && changedSettings(store) === null)
    throw new Error(
      member === null
        ? 'it is a slave: specify its master'
        : 'it was elected, but does not accept writes yet'
    )
  for (const key of ['brokerClusterName', 'brokerName', 'messageDelayLevel'] as const) {
    const there = settings.get(key)?.trim()
    if (there !== values[key].trim())
      throw new Error(`its ${key} is ${there}, this group's is ${values[key]}: make them the same`)
  }
}
