import type { ClusterContext } from '../../broker/index.ts'
import { LedgerMember, peersOf } from './ledgerMember.ts'
import { RemoteBroker } from './remoteBroker.ts'
import { changedSettings } from './state.ts'

type Needs = Pick<ClusterContext, 'config' | 'store' | 'client'>

/** The broker that takes writes, as it was found. */
export interface Master {
  readonly broker: RemoteBroker
  readonly settings: ReadonlyMap<string, string>
  /** Its part in its DLedger group; null if it is in none. */
  readonly member: LedgerMember | null
}

/** The brokers that rocketmqMaster names: one master, or all members of a DLedger group. */
export class Masters {
  readonly #context: Needs
  readonly brokers: readonly RemoteBroker[]
  /** The master that was found last; before that, the first one named. */
  current: RemoteBroker

  constructor(context: Needs) {
    this.#context = context
    this.brokers = context.config.settings.rocketmqMasters.map(address => this.#remote(address))
    this.current = this.brokers[0]!
  }

  /** Finds the broker that takes writes. Rejects if there is none, or if it cannot be copied. */
  async find(): Promise<Master> {
    const [only] = this.brokers
    const master = this.brokers.length === 1 ? await this.#look(only!) : await this.#leader()
    checkMaster(master, this.#context, this.brokers.length)
    this.current = master.broker
    return master
  }

  /** Returns the broker at an address, even if rocketmqMaster names it no more. */
  at(address: string): RemoteBroker {
    return this.brokers.find(broker => broker.address === address) ?? this.#remote(address)
  }

  #remote(address: string): RemoteBroker {
    const { client, config } = this.#context
    return new RemoteBroker(address, client, config.settings.innerCredentials)
  }

  /** Whether a broker takes the writes of its DLedger group; true if it is in none. */
  async leads(broker: RemoteBroker): Promise<boolean> {
    const { member } = await this.#look(broker)
    return member === null || (await member.leaderId()) === member.id
  }

  async #look(broker: RemoteBroker): Promise<Master> {
    const settings = await broker.settings()
    const isMember = settings.get('enableDLegerCommitLog') === 'true'
    const member = isMember ? new LedgerMember(broker.host, settings, this.#context.client) : null
    return { broker, settings, member }
  }

  async #leader(): Promise<Master> {
    const looks = await Promise.allSettled(this.brokers.map(broker => this.#look(broker)))
    const found = looks.flatMap(look => (look.status === 'fulfilled' ? [look.value] : []))
    for (const master of found) {
      if (master.member === null)
        throw new Error(
          `${master.broker.address} is in no DLedger group: rocketmqMaster names one master, or the members of one such group`
        )
      const leaderId = await master.member.leaderId().catch(() => null)
      if (leaderId === master.member.id) return master
    }
    const silent = this.brokers.filter(broker => found.every(master => master.broker !== broker))
    const silence = silent.map(({ address }) => `, ${address} does not answer`).join('')
    throw new Error(`the DLedger group has no leader${silence}`)
  }
}

/**
 * Throws if the master cannot be copied into this group. `named`: brokers that rocketmqMaster
 * names.
 */
function checkMaster({ settings, member }: Master, { config, store }: Needs, named: number): void {
  const { values } = config
  if (settings.get('enableControllerMode') === 'true')
    throw new Error(
      'it runs with a controller, whose slaves speak another protocol: docs/start/migration.md has other ways'
    )
  const members = peersOf(settings).length
  if (member !== null && members !== named)
    throw new Error(
      `it is one of the ${members} members of a DLedger group: name the listenPorts of all in rocketmqMaster, as host:port;host:port`
    )
  // While this group takes its place, it is a slave in name.
  if (settings.get('brokerRole') === 'SLAVE' && changedSettings(store) === null)
    throw new Error(
      member === null ? 'it is a slave: name its master' : 'it was elected, and takes no writes yet'
    )
  for (const key of ['brokerClusterName', 'brokerName', 'messageDelayLevel'] as const) {
    const there = settings.get(key)?.trim()
    if (there !== values[key].trim())
      throw new Error(`its ${key} is ${there}, this group's is ${values[key]}: make them the same`)
  }
}
