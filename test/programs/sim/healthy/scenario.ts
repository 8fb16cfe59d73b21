/**
 * A run with default settings and harmless events, in which the disks wrap several times. See
 * docs/internals/durability.md, "A healthy cluster serves".
 */
import type { SeededRandom } from '../../../helpers/seededRandom.ts'
import { Applications, EVERYTHING, FILLED, WRAP_MS, WRAPS } from '../availability/applications.ts'
import { AFTERMATH_MS } from '../availability/causes.ts'
import { ADVANCE_MS } from '../availability/checker.ts'
import { Consumer } from '../availability/consumers.ts'
import { DISK_BYTES, type Host, mqadmin } from '../availability/host.ts'
import { CLUSTER, describe, type SimCluster } from '../cluster.ts'
import type { Figures, RunCut, Scenario } from '../run.ts'
import { addressOf, BrokerGroup } from './brokerGroup.ts'

/** A route that a producer has polled before an event is gone after this time, ms. */
const ROUTES_MS = 35_000
/** Events begin during this time, ms. */
const EVENTS_MS = 40_000
const PROTECTED_SHARE = 0.4
const PROTECTED_GROUP = 'ledger'
const REGISTER_MS = 1_000

type Event = (group: BrokerGroup, random: SeededRandom) => Promise<void>

export class HealthyRun implements Scenario {
  readonly #cluster: SimCluster
  readonly #random: SeededRandom
  readonly #cut: RunCut
  readonly #groups: readonly BrokerGroup[]
  readonly #host: Host
  readonly #applications: Applications
  readonly #happened: string[] = []
  /** The names of single brokers whose stores are gone. */
  readonly #lostNames: string[] = []
  #protected: Consumer | null = null

  constructor(cluster: SimCluster, random: SeededRandom, cut: RunCut) {
    const { scheduler, log, availability, plan } = cluster
    this.#cluster = cluster
    this.#random = random
    this.#cut = cut
    // Only a group of three can lose its majority, and further ones cost the most.
    const sizes = [
      random.pick(plan.groups > 1 ? [3, 3, 3, 1] : [1, 3]),
      random.chance(0.1) ? 3 : 1,
      1
    ]
    const groups = cluster.brokerMachines.map((_, at) => new BrokerGroup(cluster, at, sizes[at]!))
    this.#groups = groups
    this.#host = {
      ...{ scheduler, log, availability },
      nameServers: cluster.nameServerAddresses.split(';'),
      brokerNames: () => groups.map(({ name }) => name),
      brokerNameAt: address =>
        groups.find(group => group.machines.some(({ ip }) => address.startsWith(`${ip}:`)))!.name,
      running: () => groups.flatMap(({ running }) => [...running]),
      spawn: name => cluster.respawn(name),
      fail: error => cluster.violation(describe(error))
    }
    this.#applications = new Applications(this.#host, random.fork('applications'))
  }

  async run(): Promise<void> {
    const { scheduler, nameServers, network, availability } = this.#cluster
    for (const machine of nameServers)
      await this.#cluster.startNameServer(machine.spawn(process => network.of(process)))
    await Promise.all(this.#groups.map(group => group.start().then(() => group.untilWhole())))
    await scheduler.delay(REGISTER_MS)
    await this.#applications.createTopics()
    if (this.#random.chance(PROTECTED_SHARE)) {
      await mqadmin(this.#host, `updateSubGroup -c ${CLUSTER} -g ${PROTECTED_GROUP}`)
      await this.#command('protectBacklog')
      this.#protected = new Consumer(this.#host, 'clustering', PROTECTED_GROUP)
      await this.#protected.start(EVERYTHING, false)
    }
    await this.#applications.start()
    await this.#applications.untilWraps(this.#random.between(FILLED, 1))
    const endMs = scheduler.nowMs + EVENTS_MS
    for (let turn = 0; scheduler.nowMs < endMs; turn++) {
      await this.#nextEvent(turn)
      await scheduler.delay(AFTERMATH_MS.debt + this.#random.below(5_000))
    }
    // A consumer that the last event has stopped must become overdue.
    await scheduler.delay(ADVANCE_MS)
    await this.#applications.untilWraps(WRAPS)
    for (const { running } of this.#groups)
      if ([...running.values()].some(({ store }) => store.tables.trim.position > DISK_BYTES))
        availability.count('logs wrapped')
  }

  figures(): Figures {
    const acknowledged = this.#cluster.availability.counts.get('sends acknowledged') ?? 0
    return { counted: [], happened: this.#happened, senders: [], acknowledged, duplicates: 0 }
  }

  async #nextEvent(turn: number): Promise<void> {
    const random = this.#random.fork(`event ${turn}`)
    const [group, name, event] = random.weighted(
      this.#groups.flatMap(each => {
        const isSingle = each.members.length === 1
        const events: [weight: number, name: string, Event][] = [
          [1, 'restart', this.#restart],
          [isSingle ? 0 : 2, 'recreateMember', this.#recreateMember],
          [isSingle ? 2 : 0, 'recreateBroker', this.#recreateBroker],
          [isSingle || this.#groups.length === 1 ? 0 : 5, 'loseMajority', this.#loseMajority],
          [this.#protected === null ? 0 : 2, 'stopProtected', this.#stopProtected]
        ]
        return events.map(([weight, ...rest]) => [weight, [each, ...rest] as const] as const)
      })
    )
    const id = `${name}#${turn}`
    if (this.#cut.faults?.has(id) === false) return
    this.#happened.push(id)
    this.#cluster.log.add('STEP', group.name, id)
    this.#cluster.availability.count(`healthy ${name}`)
    await event.call(this, group, random)
    await group.untilWhole()
  }

  async #restart(group: BrokerGroup, random: SeededRandom): Promise<void> {
    await group.stop(random.pick(group.members), random.pick(['stop', 'kill']))
    await this.#cluster.scheduler.delay(random.skewed(100, 10_000))
    await group.start()
  }

  /** Replaces a member by one with an empty store. */
  async #recreateMember(group: BrokerGroup, random: SeededRandom): Promise<void> {
    const member = random.pick(group.members)
    await group.stop(member, random.pick(['stop', 'kill']))
    group.wipe(member)
    await this.#cluster.scheduler.delay(random.skewed(100, 10_000))
    await group.start()
  }

  /** Replaces a single broker's container: it usually has another host name, and no store. */
  async #recreateBroker(group: BrokerGroup, random: SeededRandom): Promise<void> {
    const { scheduler } = this.#cluster
    const [member] = group.members
    await group.stop(member!, random.pick(['stop', 'kill']))
    const hasVolume = random.chance(0.25)
    if (!hasVolume) group.wipe(member!)
    if (hasVolume || random.chance(0.8)) group.hostName += 'x'
    if (!hasVolume && group.hostName !== group.name) {
      this.#lostNames.push(group.name)
      group.rename(random.pick(group.machines))
    }
    await scheduler.delay(random.skewed(100, 10_000))
    await group.start()
    // No send creates a topic that another group has.
    if (this.#groups.length === 1 && random.chance(0.7)) return
    await scheduler.delay(5 * REGISTER_MS)
    await this.#applications.createTopics(`-b ${addressOf(group.members[0]!)}`)
  }

  /** Kills two members, or all. The other groups must take the sends. */
  async #loseMajority(group: BrokerGroup, random: SeededRandom): Promise<void> {
    for (const member of random.shuffled(group.members).slice(0, random.pick([2, 2, 2, 3])))
      await group.stop(member, 'kill')
    await this.#cluster.scheduler.delay(random.between(0.5, 1.2) * ROUTES_MS)
    await group.start()
  }

  /** Lets the protected group's backlog fill the disks, and ends that in one of the advised ways. */
  async #stopProtected(_group: BrokerGroup, random: SeededRandom): Promise<void> {
    const { scheduler, availability } = this.#cluster
    const consumer = this.#protected!
    // A command for all groups rightly fails while one is missing.
    for (const name of this.#lostNames.splice(0))
      await mqadmin(this.#host, `removeBrokerGroup -b ${name} --force`)
    await consumer.stop('close')
    await scheduler.delay(random.between(1.1, 1.4) * WRAP_MS)
    const remedy = random.pick(['consume', 'release', 'delete'])
    availability.count(`protected group: ${remedy}`)
    if (remedy === 'consume') await consumer.start(EVERYTHING)
    else this.#protected = null
    if (remedy === 'release')
      for (const topic of EVERYTHING.topics) await this.#command(`releaseBacklog -t ${topic}`)
    if (remedy === 'delete') await this.#command(`deleteSubGroup -c ${CLUSTER} -r true`)
    for (const topic of EVERYTHING.topics) consumer.endDebt(topic)
  }

  /** Runs a command for the protected group. */
  #command(line: string): Promise<void> {
    return mqadmin(this.#host, `${line} -g ${PROTECTED_GROUP}`)
  }
}
