import { Admin } from '../../../../src/client/index.ts'
import {
  type BackupTarget,
  folderTarget,
  planBackupRestore,
  restoreBackup,
  takeBackup
} from '../../../../src/store/index.ts'
import { CLUSTER } from '../cluster.ts'
import type { Dice } from '../seededRandom.ts'
import { Checker } from './checker.ts'
import { Clients, TOPIC } from './clients.ts'
import { RAFT_PORT, STORE, type World } from './world.ts'

interface Backup {
  readonly target: BackupTarget
  readonly beganMs: number
}

/** The operator's actions in a run, using the real commands, while the clients work. */
export class Scenario {
  readonly #world: World
  readonly #dice: Dice
  readonly #checker: Checker
  readonly #clients: Clients
  readonly #backups: Backup[] = []

  constructor(world: World, dice: Dice) {
    this.#world = world
    this.#dice = dice.fork('scenario')
    this.#checker = new Checker(world)
    this.#clients = new Clients(world, this.#checker, dice.fork('clients'))
  }

  async play(): Promise<void> {
    const world = this.#world
    const { forks } = world.plan
    await world.startNameServer()
    for (const machine of world.brokers) world.start(machine)
    await world.replicated()
    await this.#createTopic()
    await this.#clients.start()
    for (const [at, kind] of forks.entries()) {
      await this.#work()
      await world.replicated()
      if (forks.includes('restore', at)) await this.#backUp()
      if (kind === 'takeover') await this.#takeOver()
      else if (kind === 'restore') await this.#restore()
      else await this.#recreate()
      // Otherwise readers that sleep go on sleeping, through the next fork too.
      if (at === forks.length - 1 || this.#dice.chance(0.5)) await this.#verify()
    }
  }

  /** Lets the clients work: briefly, or for long enough to pass the offsets of a lost log. */
  #work(): Promise<void> {
    return this.#world.scheduler.delay(this.#dice.skewed(300, 6_000))
  }

  /** Lets the clients work on the new log or topic, whose leader may crash at once. */
  async #workAfterFork(): Promise<void> {
    const world = this.#world
    if (world.plan.hasFaults && this.#dice.chance(0.6)) {
      await world.scheduler.delay(this.#dice.skewed(1, 3_000))
      const leader = await world.leader()
      world.step('leader killed')
      world.kill(leader)
      await world.scheduler.delay(this.#dice.skewed(10, 3_000))
      world.start(leader)
    }
    await this.#work()
    if (this.#dice.chance(0.3)) this.#clients.resumeReaders()
  }

  async #verify(): Promise<void> {
    await this.#clients.suspendProducer()
    this.#clients.resumeReaders()
    await this.#world.replicated()
    await this.#checker.verify(
      () => this.#clients.readTopic(),
      () => this.#clients.countTopic()
    )
    this.#clients.resumeProducer()
  }

  #createTopic(): Promise<void> {
    const queues = String(this.#world.plan.queues)
    return this.#world.mqadmin(
      'updateTopic',
      '-c',
      CLUSTER,
      '-t',
      TOPIC,
      '-r',
      queues,
      '-w',
      queues
    )
  }

  /** The slave falls behind, the first site is lost, the slave takes over, and the site returns. */
  async #takeOver(): Promise<void> {
    const world = this.#world
    const { firstSite, slave } = world
    const keepsRunning = world.plan.hasWitness && this.#dice.chance(0.6)
    world.partition(firstSite, [slave], true)
    await this.#work()
    this.#clients.suspendSomeReaders()
    world.step(keepsRunning ? 'takeover from a running site' : 'takeover')
    if (keepsRunning) world.isolateFirstSite(true)
    else for (const machine of firstSite) world.kill(machine)
    // While it still knows a leader, the command would attempt a planned move.
    await world.until(
      'the slave misses its leader',
      () => world.running.get(slave)?.store.raft.status().leaderId === null
    )
    if (!keepsRunning) this.#checker.forked('takeover')
    await world.mqadmin(
      'siteTakeOver',
      '-b',
      world.addressOf(slave),
      '-o',
      world.plan.offsets,
      '-y'
    )
    if (keepsRunning) this.#checker.forked('takeover')
    await this.#workAfterFork()
    if (!keepsRunning && this.#dice.chance(0.3))
      for (const machine of firstSite) world.wipe(machine)
    await world.leader()
    world.isolateFirstSite(false)
    for (const machine of firstSite) world.start(machine)
    await world.mqadmin('siteFailback', '-b', world.addressOf(firstSite[0]!))
  }

  async #backUp(): Promise<void> {
    const world = this.#world
    const { platform } = world.operator
    const admin = new Admin({ nameServers: world.nameServerAddress, platform })
    const address = world.addressOf(await world.leader())
    const target = folderTarget(platform.disk, `/backups/${this.#backups.length}`)
    this.#backups.push({ target, beganMs: world.nowMs })
    await takeBackup({
      source: {
        make: () => admin.brokers.makeBackup(address),
        read: (snapshotId, name, offset, length) =>
          admin.brokers.readBackup(address, { snapshotId, name, offset, length })
      },
      target,
      keepMs: null,
      progress() {}
    })
    await admin.close()
  }

  /** All disks are lost. A backup, perhaps of a log before the last fork, becomes a new group. */
  async #restore(): Promise<void> {
    const world = this.#world
    const [bootstrapMember, ...others] = world.firstSite
    const backup = this.#dice.pick(this.#backups)
    await this.#work()
    this.#clients.suspendSomeReaders()
    world.step(backup === this.#backups.at(-1) ? 'restore' : 'restore of an earlier log')
    for (const machine of world.brokers) world.wipe(machine)
    this.#checker.restored(backup.beganMs)
    const process = world.spawn(bootstrapMember!)
    await restoreBackup({
      platform: process.platform,
      logger: world.logger(process),
      target: backup.target,
      plan: await planBackupRestore(backup.target, null),
      directory: STORE,
      selfId: bootstrapMember!.name,
      raftAddress: `${bootstrapMember!.ip}:${RAFT_PORT}`,
      offsets: world.plan.offsets,
      openState: directory => world.openState(process, directory),
      progress() {}
    })
    world.kill(bootstrapMember!)
    world.start(bootstrapMember!)
    await this.#workAfterFork()
    await world.leader()
    for (const machine of world.brokers) world.start(machine)
    for (const { name } of others)
      await world.mqadmin('raftAddMember', '-b', world.addressOf(bootstrapMember!), '-i', name)
  }

  /** The topic is deleted, and created again by the operator or by the producer's next send. */
  async #recreate(): Promise<void> {
    const world = this.#world
    const isByOperator = this.#dice.chance(0.5)
    this.#clients.suspendSomeReaders()
    await this.#work()
    if (isByOperator) await this.#clients.suspendProducer()
    world.step(isByOperator ? 'topic recreated by the operator' : 'topic recreated by a send')
    const beganMs = world.nowMs
    await world.mqadmin('deleteTopic', '-c', CLUSTER, '-t', TOPIC)
    this.#checker.topicDeleted(beganMs)
    if (isByOperator) {
      await world.scheduler.delay(this.#dice.skewed(1, 6_000))
      await this.#createTopic()
      this.#clients.resumeProducer()
    } else await world.until('a send creates the topic', () => this.#checker.kept().length > 0)
    await this.#workAfterFork()
  }
}
