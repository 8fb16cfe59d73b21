import { Admin } from '../../../../src/client/index.ts'
import {
  type BackupTarget,
  folderTarget,
  planBackupRestore,
  restoreBackup,
  takeBackup
} from '../../../../src/store/index.ts'
import type { SeededRandom } from '../../../helpers/seededRandom.ts'
import { CLUSTER } from '../cluster.ts'
import { Checker } from './checker.ts'
import { Clients, TOPIC } from './clients.ts'
import { type Environment, RAFT_PORT, STORE } from './environment.ts'

interface Backup {
  readonly target: BackupTarget
  readonly beganMs: number
}

/** The operator's actions in a run, using the real commands, while the clients work. */
export class Scenario {
  readonly #environment: Environment
  readonly #random: SeededRandom
  readonly #checker: Checker
  readonly #clients: Clients
  readonly #backups: Backup[] = []
  /** Time of the last wipe, virtual ms; 0 without one. */
  #wipedMs = 0

  constructor(environment: Environment, random: SeededRandom) {
    this.#environment = environment
    this.#random = random.fork('scenario')
    this.#checker = new Checker(environment)
    this.#clients = new Clients(environment, this.#checker, random.fork('clients'))
  }

  async run(): Promise<void> {
    const environment = this.#environment
    const { forks } = environment.plan
    await environment.startNameServer()
    if (environment.plan.hasSecondGroup) await environment.startSecondGroup()
    for (const machine of environment.brokers) environment.start(machine)
    await environment.replicated()
    await this.#createTopic()
    await this.#clients.start()
    for (const [at, kind] of forks.entries()) {
      await this.#work()
      await environment.replicated()
      if (forks.includes('restore', at)) await this.#backUp()
      if (kind === 'takeover') await this.#takeOver()
      else if (kind === 'restore') await this.#restore()
      else if (kind === 'wipe') await this.#wipe()
      else await this.#recreate()
      // Otherwise readers that sleep go on sleeping, through the next fork too.
      if (at === forks.length - 1 || this.#random.chance(0.5)) await this.#verify()
    }
  }

  /** Lets the clients work: briefly, or for long enough to pass the offsets of a lost log. */
  #work(): Promise<void> {
    return this.#environment.scheduler.delay(this.#random.skewed(300, 6_000))
  }

  /** Lets the clients work on the new log or topic, whose leader may crash at once. */
  async #workAfterFork(): Promise<void> {
    const environment = this.#environment
    if (environment.plan.hasFaults && this.#random.chance(0.6)) {
      await environment.scheduler.delay(this.#random.skewed(1, 3_000))
      const leader = await environment.leader()
      environment.step('leader killed')
      environment.kill(leader)
      await environment.scheduler.delay(this.#random.skewed(10, 3_000))
      environment.start(leader)
    }
    await this.#work()
    if (this.#random.chance(0.3)) this.#clients.resumeReaders()
  }

  async #verify(): Promise<void> {
    await this.#clients.suspendProducer()
    this.#clients.resumeReaders()
    await this.#environment.replicated()
    await this.#checker.verify(
      () => this.#clients.readTopic(),
      () => this.#clients.countTopic()
    )
    this.#clients.resumeProducer()
  }

  async #createTopic(): Promise<void> {
    const environment = this.#environment
    const { queues, hasSecondGroup } = environment.plan
    const where = hasSecondGroup
      ? ['-b', environment.addressOf(await environment.leader())]
      : ['-c', CLUSTER]
    const counts = ['-r', String(queues), '-w', String(queues)]
    await environment.mqadmin('updateTopic', ...where, '-t', TOPIC, ...counts)
  }

  /** The slave falls behind, the first site is lost, the slave takes over, and the site returns. */
  async #takeOver(): Promise<void> {
    const environment = this.#environment
    const { firstSite, slave } = environment
    const keepsRunning = environment.plan.hasWitness && this.#random.chance(0.6)
    environment.partition(firstSite, [slave], true)
    await this.#work()
    this.#clients.suspendSomeReaders()
    environment.step(keepsRunning ? 'takeover from a running site' : 'takeover')
    if (keepsRunning) environment.isolateFirstSite(true)
    else for (const machine of firstSite) environment.kill(machine)
    // While it still knows a leader, the command would attempt a planned move.
    await environment.until(
      'the slave misses its leader',
      () => environment.running.get(slave)?.store.raft.status().leaderId === null
    )
    if (!keepsRunning) this.#checker.forked('takeover')
    await environment.mqadmin('siteTakeOver', '-b', environment.addressOf(slave), '-y')
    if (keepsRunning) this.#checker.forked('takeover')
    await this.#workAfterFork()
    if (!keepsRunning && this.#random.chance(0.3))
      for (const machine of firstSite) environment.wipe(machine)
    await environment.leader()
    environment.isolateFirstSite(false)
    for (const machine of firstSite) environment.start(machine)
    await environment.mqadmin('siteFailback', '-b', environment.addressOf(firstSite[0]!))
  }

  async #backUp(): Promise<void> {
    const environment = this.#environment
    const { platform } = environment.operator
    const admin = new Admin({ nameServers: environment.nameServerAddress, platform })
    const address = environment.addressOf(await environment.leader())
    const target = folderTarget(platform.disk, `/backups/${this.#backups.length}`)
    this.#backups.push({ target, beganMs: environment.nowMs })
    const { point } = await takeBackup({
      source: {
        make: () => admin.brokers.makeBackup(address),
        read: (snapshotId, name, offset, length) =>
          admin.brokers.readBackup(address, { snapshotId, name, offset, length })
      },
      target,
      keepMs: null,
      progress() {}
    })
    await admin.brokers.backupDone(address, point.timeMs)
    await admin.close()
  }

  /** All disks are lost. A backup, perhaps of a log before the last fork, becomes a new group. */
  async #restore(): Promise<void> {
    const environment = this.#environment
    const [bootstrapMember, ...others] = environment.firstSite
    const backup = this.#random.pick(this.#backups)
    await this.#work()
    this.#clients.suspendSomeReaders()
    environment.step(backup === this.#backups.at(-1) ? 'restore' : 'restore of an earlier log')
    for (const machine of environment.brokers) environment.wipe(machine)
    this.#checker.restored(backup.beganMs)
    if (backup.beganMs < this.#wipedMs) environment.undoneWipes += 1
    const process = environment.spawn(bootstrapMember!)
    await restoreBackup({
      platform: process.platform,
      logger: environment.logger(process),
      target: backup.target,
      plan: await planBackupRestore(backup.target, null),
      directory: STORE,
      selfId: bootstrapMember!.name,
      raftAddress: `${bootstrapMember!.ip}:${RAFT_PORT}`,
      openState: directory => environment.openState(process, directory),
      progress() {}
    })
    environment.kill(bootstrapMember!)
    environment.start(bootstrapMember!)
    await this.#workAfterFork()
    await environment.leader()
    for (const machine of environment.brokers) environment.start(machine)
    for (const { name } of others)
      await environment.mqadmin(
        'raftAddMember',
        '-b',
        environment.addressOf(bootstrapMember!),
        '-i',
        name
      )
  }

  /** All disks are lost, and the group starts empty, perhaps before its name server does. */
  async #wipe(): Promise<void> {
    const environment = this.#environment
    // The name server is also the witness, without which the new group accepts no writes.
    const lacksNameServer = this.#random.chance(0.4) && !environment.plan.hasWitness
    this.#clients.suspendSomeReaders()
    environment.step(lacksNameServer ? 'wipe while the name server is down' : 'wipe')
    for (const machine of environment.brokers) environment.wipe(machine)
    this.#checker.forked('wipe')
    this.#wipedMs = environment.nowMs
    if (lacksNameServer) environment.killNameServer()
    for (const machine of environment.brokers) environment.start(machine)
    await this.#workAfterFork()
    if (lacksNameServer) await environment.startNameServer()
    await this.#createTopic()
    await this.#work()
  }

  /** The topic is deleted, and created again by the operator or by the producer's next send. */
  async #recreate(): Promise<void> {
    const environment = this.#environment
    const isByOperator = this.#random.chance(0.5)
    this.#clients.suspendSomeReaders()
    await this.#work()
    if (isByOperator) await this.#clients.suspendProducer()
    environment.step(isByOperator ? 'topic recreated by the operator' : 'topic recreated by a send')
    const beganMs = environment.nowMs
    await environment.mqadmin('deleteTopic', '-c', CLUSTER, '-t', TOPIC)
    this.#checker.topicDeleted(beganMs)
    if (isByOperator) {
      await environment.scheduler.delay(this.#random.skewed(1, 6_000))
      await this.#createTopic()
      this.#clients.resumeProducer()
    } else
      await environment.until('a send creates the topic', () => this.#checker.kept().length > 0)
    await this.#workAfterFork()
  }
}
