import { runMqadmin } from '../../../../src/admin/index.ts'
import { Admin } from '../../../../src/client/index.ts'
import type { SeededRandom } from '../../../helpers/seededRandom.ts'
import { CLUSTER, type SimCluster } from '../cluster.ts'
import { Faults } from '../faults.ts'
import type { SimGroup } from '../group.ts'
import type { Figures, RunCut, Scenario } from '../run.ts'
import { Stores } from '../stores.ts'
import { CALM_MS, Waits } from '../waits.ts'
import { Applications, ORDERED_TOPICS, ORDINARY_TOPICS, SPANNING_TOPIC } from './applications.ts'
import { Metadata } from './metadata.ts'

/** A drain may wait for several leases and locks of a minute, one after the other. */
const COMMAND_MS = 300_000
const REPEAT_MS = 1_000

/** The run of `--with scaling`: a cluster grows from one group, has an outage, and shrinks to one. */
export class Scaling implements Scenario {
  readonly #cluster: SimCluster
  readonly #faults: ReadonlyMap<SimGroup, Faults>
  /** The groups that have been started, and not removed. */
  readonly #present: SimGroup[] = []
  readonly #random: SeededRandom
  readonly #wait: Waits
  readonly #applications: Applications
  readonly #metadata: Metadata
  readonly #counts = new Map<string, number>()
  #lastOutput = ''

  constructor(groups: readonly SimGroup[], random: SeededRandom, cut: RunCut) {
    const { cluster } = groups[0]!
    const process = cluster.spawnClient(1)
    const admin = new Admin({
      nameServers: cluster.nameServerAddresses,
      platform: process.platform
    })
    const faultRandom = random.fork('faults')
    this.#cluster = cluster
    this.#faults = new Map(groups.map(group => [group, new Faults(group, faultRandom, cut.faults)]))
    this.#random = random.fork('scaling')
    this.#wait = new Waits(cluster.scheduler)
    this.#applications = new Applications(cluster, process, random.fork('workload'), cut.senders)
    this.#metadata = new Metadata(admin, random.fork('metadata'))
  }

  async run(): Promise<void> {
    const groups = [...this.#faults.keys()]
    const [first, ...added] = groups as [SimGroup, ...SimGroup[]]
    await this.#start(first)
    for (const name of ORDINARY_TOPICS) await this.#createTopic(name)
    for (const [name, kind] of Object.entries(ORDERED_TOPICS)) await this.#createTopic(name, kind)
    await this.#metadata.change(first)
    await this.#wait.within(CALM_MS, 'the clients start', this.#applications.start())
    for (const group of added) await this.#start(group)
    await this.#underFaults(async () => {
      for (const { name } of added) await this.#repeat(`spreadTopics -b ${name}`)
    })
    await this.#metadata.converged(groups)
    await this.#createTopic(SPANNING_TOPIC, ORDERED_TOPICS.Fifo)
    await this.#untilRouted(SPANNING_TOPIC)
    await this.#applications.startOrdered(SPANNING_TOPIC)
    await this.#outage(this.#random.pick([first, ...groups]))
    this.#cluster.log.listeners.push((_, message) => {
      if (message === 'Topic changed' && this.#random.chance(0.15)) this.#crashSoon()
    })
    const kept = this.#random.pick([...added, ...added, ...groups])
    for (const group of this.#random.shuffled(groups)) if (group !== kept) await this.#remove(group)
    await this.#applications.check()
    await new Stores(kept).untilEqual()
  }

  figures(): Figures {
    const faults = [...this.#faults.values()]
    const { names: senders, acknowledged, duplicates } = this.#applications
    return {
      counted: [...faults, { counts: this.#counts }],
      happened: faults.flatMap(({ happened }) => happened),
      senders,
      acknowledged,
      duplicates
    }
  }

  async #start(group: SimGroup): Promise<void> {
    this.#count('added', group)
    this.#present.push(group)
    group.startAll()
    await this.#wait.until('a leader', () => group.leader() !== null)
  }

  #createTopic(name: string, attribute?: string): Promise<void> {
    const kind = attribute === undefined ? '' : ` -a ${attribute}`
    return this.#repeat(`updateTopic -c ${CLUSTER} -t ${name} -r 2 -w 2${kind}`)
  }

  /** Waits until each name server lists all groups: keys would move while the route grows. */
  async #untilRouted(topic: string): Promise<void> {
    for (const address of this.#cluster.nameServerAddresses.split(';'))
      await this.#wait.until(`the route of ${topic}`, async () => {
        await this.#mqadmin(`topicRoute -t ${topic} -n ${address}`, CALM_MS)
        return this.#present.every(({ name }) => this.#lastOutput.includes(`"${name}"`))
      })
  }

  /** Changes the metadata and starts a client while a whole group is down. */
  async #outage(away: SimGroup): Promise<void> {
    const { scheduler, nameServers } = this.#cluster
    this.#count('away', away)
    this.#stop(away)
    if (this.#random.chance(0.5))
      for (const machine of nameServers) {
        away.kill(machine)
        away.start(machine)
      }
    await scheduler.delay(this.#random.skewed(500, 8_000))
    await this.#metadata.change(this.#random.pick(this.#present.filter(each => each !== away)))
    await this.#wait.within(CALM_MS, 'a new client ends', this.#applications.sendAsNewClient())
    away.startAll()
    await this.#metadata.converged(this.#present)
    for (const group of this.#present.slice(1))
      for (const name of Object.keys(ORDERED_TOPICS))
        if ([...group.running.values()].some(({ store }) => store.tables.topics.has(name)))
          group.violation(`the ordered topic ${name} was created at a second group`)
  }

  async #remove(group: SimGroup): Promise<void> {
    const random = this.#random
    // The wait is often shorter than the clients' route poll, so that the fence must stop them.
    const drain = `drainBrokerGroup -b ${group.name} --routeWait ${random.pick([0, 1, 4])}`
    // Then the drain begins with changes that only this group has.
    if (random.chance(0.3)) this.#separate(group)
    await this.#metadata.change(group)
    await this.#underFaults(async () => {
      while (random.chance(0.6)) {
        if ((await this.#mqadmin(drain, random.skewed(50, 8_000))) === null)
          this.#count('drain interrupted', group)
        if (random.chance(0.3)) this.#separate(group)
        if (!random.chance(0.2)) continue
        this.#count('drain cancelled', group)
        await this.#repeat(`addWritePerm -b ${group.name}`)
      }
      await this.#repeat(drain)
      this.#present.splice(this.#present.indexOf(group), 1)
      this.#faults.get(group)!.heal()
      this.#stop(group)
    })
    await this.#repeat(`removeBrokerGroup -b ${group.name}`)
    this.#count(group.suffix === '' ? 'removed first' : 'removed', group)
    await this.#metadata.converged(this.#present)
  }

  /** Restarts a whole group. A timed fault would rarely fall into the switch of a route. */
  #crashSoon(): void {
    const { scheduler } = this.#cluster
    const group = this.#random.pick(this.#present)
    const atMs = this.#random.skewed(1, 500)
    scheduler.after(atMs, null, 'sim', () => {
      this.#count('crashed in a move', group)
      this.#stop(group)
    })
    scheduler.after(atMs + this.#random.between(500, 4_000), null, 'sim', () => {
      if (this.#present.includes(group)) group.startAll()
    })
  }

  #stop(group: SimGroup): void {
    for (const machine of group.brokers) {
      group.heldOff.add(machine)
      group.kill(machine)
    }
  }

  /** Blocks the traffic to or from the other groups for a while. `Faults` acts within a group. */
  #separate(group: SimGroup): void {
    const { network, scheduler } = this.#cluster
    const [isOutgoing, spanMs] = [this.#random.chance(0.5), this.#random.skewed(500, 15_000)]
    this.#count('separated', group)
    for (const other of this.#present.flatMap(each => (each === group ? [] : each.brokers)))
      for (const own of group.brokers) {
        const [from, to] = isOutgoing ? [own.ip, other.ip] : [other.ip, own.ip]
        network.block(from, to)
        scheduler.after(spanMs, null, 'sim', () => network.unblock(from, to))
      }
  }

  /** Injects the plan's faults for a limited time, because a step need not end while they last. */
  async #underFaults(step: () => Promise<void>): Promise<void> {
    const { scheduler, plan, log } = this.#cluster
    const disturb = async (): Promise<void> => {
      await scheduler.delay(this.#random.skewed(10, 10_000))
      for (const [at, group] of this.#present.entries()) this.#faults.get(group)!.start(at === 0)
      await scheduler.delay(plan.faultyMs)
      for (const group of this.#present) this.#faults.get(group)!.heal()
      log.add('CALM', 'faults', 'everything is whole until the next step')
    }
    await Promise.all([disturb(), step()])
  }

  /** Repeats a command until it succeeds. */
  async #repeat(line: string): Promise<void> {
    const { scheduler } = this.#cluster
    for (const endMs = scheduler.nowMs + COMMAND_MS; scheduler.nowMs < endMs; ) {
      if ((await this.#mqadmin(line, COMMAND_MS)) === 0) return
      await scheduler.delay(REPEAT_MS)
    }
    throw new Error(`in vain for ${COMMAND_MS} ms: ${line}: ${this.#lastOutput.slice(-400)}`)
  }

  /** Runs a command in a process of its own. Resolves to its status, or to null if it was killed. */
  async #mqadmin(line: string, killAfterMs: number): Promise<number | null> {
    const { scheduler, log, nameServerAddresses } = this.#cluster
    const { platform, machine, name } = this.#cluster.spawnClient(0)
    const print = (text: string): void => {
      this.#lastOutput += text
      log.add('mqadmin', name, text.trim())
    }
    this.#lastOutput = ''
    log.add('mqadmin', name, line)
    const env = { NAMESRV_ADDR: nameServerAddresses }
    const status = await Promise.race([
      runMqadmin(line.split(' '), { platform, env, stdout: print, stderr: print }),
      scheduler.delay(killAfterMs).then(() => null)
    ])
    machine.kill()
    return status
  }

  #count(what: string, group: SimGroup): void {
    const name = `scaling ${what}`
    this.#counts.set(name, (this.#counts.get(name) ?? 0) + 1)
    this.#cluster.log.add('SCALING', group.name, what)
  }
}
