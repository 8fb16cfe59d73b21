/** A run with `--with backlogs`: default settings, small disks, and the seed's faults. */
import type { SeededRandom } from '../../../helpers/seededRandom.ts'
import { describe } from '../cluster.ts'
import { Faults } from '../faults.ts'
import type { SimGroup } from '../group.ts'
import { Redundancy } from '../redundancy.ts'
import type { Figures, RunCut, Scenario } from '../run.ts'
import { Stores } from '../stores.ts'
import { Waits } from '../waits.ts'
import { Backlogs } from './workload.ts'

const REGISTER_MS = 1_000

export class BacklogRun implements Scenario {
  readonly #group: SimGroup
  readonly #faults: Faults
  readonly #redundancy: Redundancy
  readonly #backlogs: Backlogs

  constructor(group: SimGroup, random: SeededRandom, cut: RunCut) {
    const { cluster, scheduler, log } = group
    this.#group = group
    this.#faults = new Faults(group, random.fork('faults'), cut.faults)
    this.#redundancy = new Redundancy(group, random.fork('redundancy'), cluster.spawnClient(1))
    const host = {
      ...{ scheduler, log, availability: cluster.availability },
      nameServers: cluster.nameServerAddresses.split(';'),
      brokerNames: () => [group.name],
      brokerNameAt: () => group.name,
      running: () => group.running,
      // Faults reach only the machines that the cluster begins with.
      spawn: (name: string) =>
        name === 'operator' ? cluster.respawn(name) : cluster.spawnClient(0).platform,
      fail: (error: unknown) => cluster.violation(describe(error))
    }
    const disturber = {
      nowMs: () => cluster.clients[0]!.wallMs(),
      disturb: () => this.#disturb(),
      skipTime: async (ms: number) => cluster.skipTime(ms)
    }
    this.#backlogs = new Backlogs(host, disturber, random.fork('backlogs'))
  }

  async run(): Promise<void> {
    const group = this.#group
    this.#faults.disks.heal()
    group.startAll()
    await new Waits(group.scheduler).until('a leader', () => group.leader() !== null)
    await group.scheduler.delay(REGISTER_MS)
    await this.#backlogs.start()
    await this.#backlogs.finish()
    const stores = new Stores(group)
    await stores.untilEqual()
    await stores.compareUnits()
    await stores.compareHashes()
  }

  figures(): Figures {
    const { happened } = this.#faults
    const acknowledged = this.#group.cluster.availability.counts.get('sends acknowledged') ?? 0
    return { counted: [this.#faults], happened, senders: [], acknowledged, duplicates: 0 }
  }

  async #disturb(): Promise<void> {
    const { scheduler, plan, log } = this.#group
    this.#faults.start()
    // A run has two such periods.
    await scheduler.delay(plan.faultyMs / 2)
    this.#faults.heal()
    log.add('CALM', 'faults', 'everything is whole from here on')
    await this.#redundancy.restored()
  }
}
