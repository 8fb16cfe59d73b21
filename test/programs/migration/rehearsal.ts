/** One seed of `main.ts`. */
import assert from 'node:assert/strict'
import { KVTable, RequestCode, request } from '../../../src/protocol/index.ts'
import { SeededRandom } from '../../helpers/seededRandom.ts'
import { JAVA_OPTIONS } from '../differential/servers.ts'
import { DefaultClients, topicsOf } from '../interop/defaultClients.ts'
import { until } from '../operating/machines.ts'
import { IS_PRODUCTION, JAVA_TLS } from '../production/environment.ts'
import { Faults } from './faults.ts'
import { History } from './history.ts'
import { log } from './log.ts'
import { configure, MasterClient } from './masterClient.ts'
import { OrdinaryDay } from './ordinaryDay.ts'
import { POPPED, Pops } from './pops.ts'
import type { Runbook } from './runbook.ts'
import {
  APPLICATION,
  BROKER_NAME,
  NAME_SERVER,
  SEGMENT_BYTES,
  type Source,
  TRANSACTION_TIMEOUT_MS,
  WHITELISTED
} from './source.ts'
import { randomStorage } from './storage.ts'
import { TIMED, TRAFFIC, Traffic } from './traffic.ts'
import { assertUser, createApplication, createUser } from './users.ts'
import {
  copyDifferences,
  dropDeletedRetries,
  readQueue,
  readView,
  rollbackDifferences,
  since,
  type View
} from './views.ts'

export const JAVA_CLIENT = '4.9.8'
const STEPS = 48
const DAY_MS = 86_400_000
/** Keeps the new members small, and their cutover short. */
const SMALL = 'mappedFileSizeCommitLog=8388608\nraftElectionTimeoutMillis=2000\n'
const SHORT_CUTOVER = 'shutdownGraceSeconds=4\n'
/** Lets the Java clients follow such a cutover, and saves CPU time. */
const QUICK_JAVA = [
  ...JAVA_OPTIONS.filter(option => option.startsWith('-XX')),
  '-DrefreshMs=2000',
  '-DpauseMs=250',
  '-Drocketmq.client.rebalance.waitInterval=4000'
]
/** The last byte of `bornTimestamp` in a stored message. */
const BORN_TIME_END = 47
const SAMPLE_ADMIN = { accessKey: 'rocketmq2', secretKey: '12345678' }

export class Rehearsal {
  readonly #runbook: Runbook
  readonly #source: Source
  readonly #random: SeededRandom
  readonly #javaOptions: readonly string[]
  readonly #faults: Faults
  #java: DefaultClients | null = null
  readonly #masterClient = new MasterClient()
  readonly #history: History
  readonly #traffic: Traffic
  readonly #pops: Pops | null
  /** Address of the last master that was replaced. */
  #replaced = ''
  #users = 0
  readonly #days: OrdinaryDay[] = []

  constructor(runbook: Runbook, source: Source, seed: number, hasDefaults: boolean) {
    this.#runbook = runbook
    this.#source = source
    this.#random = SeededRandom.ofHistory(seed)
    this.#javaOptions = [...JAVA_TLS, ...(hasDefaults ? [] : QUICK_JAVA)]
    this.#faults = new Faults(runbook, source, SeededRandom.ofHistory(-seed))
    if (source.release >= '5.5') source.storage = randomStorage(this.#random)
    this.#history = new History(this.#masterClient, this.#random, source)
    this.#traffic = new Traffic(source.is4 ? WHITELISTED : APPLICATION)
    this.#pops = source.is4 ? null : new Pops(this.#masterClient, this.#random)
    runbook.isStricter = IS_PRODUCTION && !source.enforcesTls
    runbook.settings = SMALL + (hasDefaults ? '' : SHORT_CUTOVER)
  }

  /** Rejects at the first difference. */
  async run(rounds: number): Promise<void> {
    log(`storage: ${JSON.stringify(this.#source.storage.settings)}`)
    await this.#source.start()
    await this.#makeHistory()
    if (IS_PRODUCTION)
      assert.match(
        await this.#runbook.checkWithoutTls(),
        /permissive, certificate |requires TLS; next: .*--caFile/
      )
    await this.#traffic.start(!this.#source.is4)
    for (let round = 0; round < rounds; round++) await this.#rollBack(await this.#replace())
    await this.#traffic.stop()
    if (this.#source.storage.isImportable) {
      await this.#import()
      await this.#replaceNameServer()
    } else await this.#checkImportRefusal()
    assert.deepEqual(this.#runbook.page.untaken().filter(isMigration), [], 'lines that never ran')
    log([...this.#history.counts].map(([name, count]) => `${count} ${name}`).join(', '))
  }

  /** Waits until RocketMQ accepts writes, and continues the history there. */
  #attachToRocketMq(except = ''): Promise<true> {
    return until('RocketMQ accepts writes', async () => {
      await this.#masterClient.find(
        address => this.#source.machineOf(address) && address !== except
      )
      // An elected member may not have copied the topics yet.
      await this.#history.createTopic(TRAFFIC, 2)
      await this.#history.createTopic(TIMED, 1)
      if (!this.#source.is4) await this.#history.createTopic(POPPED, 2)
      await this.#history.attach()
      return true as const
    })
  }

  async #makeHistory(): Promise<void> {
    const [source, history] = [this.#source, this.#history]
    await this.#attachToRocketMq()
    await this.#allRegistered()
    log('RocketMQ runs')
    // Each step would read its 1 024 queues several times.
    if (!source.is4) await history.createTopic('BenchmarkTest', 1)
    if (!source.is4)
      for (const { address } of source.machines) await createApplication(`${address}:10911`)
    await history.run(STEPS, false)
    if (this.#random.chance(0.25)) {
      await history.fillSegment()
      await history.run(STEPS / 4, false)
      const end = await this.#runtime('commitLogMaxOffset')
      source.age(end)
      // A master first looks for expired files a minute after its start.
      await until(
        'expiry',
        async () => (await this.#runtime('commitLogMinOffset')) > end - SEGMENT_BYTES
      )
      log('segments have expired')
    }
    await history.run(STEPS)
    if (source.machines.length > 1 && this.#random.chance(0.5)) await this.#elect()
    await history.run(STEPS / 2)
  }

  async #elect(): Promise<void> {
    const { address } = this.#masterClient
    log(`${address} is suspended`)
    const checkAfter = (ms: number) => configure(address, `transactionTimeOut=${ms}`)
    // A transaction check of the deposed leader would spin for a minute, because its writes fail.
    await checkAfter(DAY_MS)
    await this.#source.suspend(address, () => this.#attachToRocketMq(address))
    await this.#allRegistered()
    await this.#attachToRocketMq()
    await checkAfter(TRANSACTION_TIMEOUT_MS)
    log(`${this.#masterClient.address} was elected`)
  }

  async #allRegistered(): Promise<void> {
    const { length } = this.#source.machines
    await until(
      'all brokers',
      async () => new Set((await this.#masterClient.brokers()).values()).size === length
    )
    if (this.#source.kind === 'controller')
      await until('the in-sync slave', async () => (await this.#masterClient.inSync()) === length)
  }

  async #runtime(key: string): Promise<number> {
    const { body } = await this.#masterClient.call(RequestCode.GET_BROKER_RUNTIME_INFO)
    return Number(KVTable.decode(body).table.get(key))
  }

  /** Resolves to RocketMQ's view before the cutover. */
  async #replace(): Promise<View> {
    const [runbook, masterClient, history, traffic] = [
      this.#runbook,
      this.#masterClient,
      this.#history,
      this.#traffic
    ]
    log('clients run')
    const report = await runbook.prepare()
    assert.match(report, /Nothing prevents/)
    if (IS_PRODUCTION) assert.match(report, /new members .+certPath.+new name server .+certPath/s)
    await this.#pops?.run()
    await runbook.start(0, 1, 2)
    log('the members run')
    log(await runbook.run('migrate copy'))
    await history.run(STEPS / 2)
    await this.#disturbCopy()
    // An election in RocketMQ can itself reorder or skip their messages.
    await this.#startJava()
    if (await this.#faults.run('verify', masterClient.address)) await this.#attachToRocketMq()
    if (this.#random.chance(0.3)) await this.#checkRefusal()
    const day = new OrdinaryDay(masterClient, `Day${this.#days.length}`)
    this.#days.push(day)
    await history.createTopic(day.topic, 1)
    await day.begin()
    await history.run(STEPS / 4)
    await this.#pops?.run()
    const before = await readView(masterClient)
    const failed = traffic.failures.length
    this.#replaced = masterClient.address
    const wasDisturbed = await traffic.busy(() => this.#faults.run('cutover', this.#replaced))
    log(`the slowest send took ${traffic.slowestMs} ms`)
    await masterClient.find(address => !this.#source.machineOf(address))
    assert.deepEqual(copyDifferences(before, await readView(masterClient)), [], 'after the cutover')
    await this.#checkAccounts()
    await traffic.flows()
    await traffic.timersArrive(masterClient)
    if (!wasDisturbed)
      assert.deepEqual(traffic.failures.slice(failed), [], 'sends during the cutover')
    await this.#pops?.drain()
    await history.attach()
    await Promise.all([history.run(STEPS), day.finish()])
    log('the copy is equal')
    return before
  }

  async #startJava(): Promise<void> {
    for (const topic of topicsOf(JAVA_CLIENT)) await this.#history.createTopic(topic, 2)
    this.#java = await until('Java clients', () =>
      DefaultClients.start(JAVA_CLIENT, NAME_SERVER, APPLICATION, this.#javaOptions)
    )
    log('Java clients run')
  }

  /** Kills a member of the new group, or makes the old one elect another leader. */
  async #disturbCopy(): Promise<void> {
    const runbook = this.#runbook
    const choice = this.#random.int(0, 3)
    if (choice === 0) {
      const n = this.#random.int(0, 2)
      await runbook.members[n]!.kill()
      await this.#history.run(STEPS / 2)
      await runbook.start(n)
      log(`n${n} was killed`)
    } else if (choice === 1 && this.#source.machines.length > 1) {
      // A deposed master of 5.5.0 delivers messages that it then truncates. Its consumer would
      // skip those that the new master has stored at their offsets.
      const isExposed = this.#source.kind === 'controller'
      if (isExposed) await this.#traffic.stopConsumer()
      await this.#elect()
      if (isExposed) await this.#traffic.startConsumer()
      await this.#history.run(STEPS / 2)
      await this.#traffic.flows()
    }
  }

  /** Changes one byte of a message that is copied already, which must prevent the cutover. */
  async #checkRefusal(): Promise<void> {
    const [runbook, masterClient, source] = [this.#runbook, this.#masterClient, this.#source]
    const first = (await readQueue(masterClient, TRAFFIC, 0)).messages[0]!
    const position = first.physicalOffset + BORN_TIME_END
    source.invert(masterClient.address, position)
    const { status, output } = await runbook.attempt('cutover')
    source.invert(masterClient.address, position)
    assert.match(output, /DIFFERENCE: message Traffic\/0: offset \d+ has another message/)
    assert.equal(status, 1)
    assert.equal(
      (await masterClient.brokers()).get(0),
      masterClient.address,
      'RocketMQ stays in the routes'
    )
    log('a changed byte prevents the cutover')
  }

  async #checkAccounts(): Promise<void> {
    if (!this.#source.is4) return assertUser(this.#masterClient, APPLICATION)
    const code = RequestCode.DELETE_TOPIC_IN_BROKER
    for (const account of [SAMPLE_ADMIN, APPLICATION]) {
      const response = await this.#masterClient.attempt(code, { topic: 'Unknown' }, null, account)
      assert.notEqual(response.code, 0, `${account.accessKey} is no admin`)
    }
  }

  async #rollBack(cutover: View): Promise<void> {
    const [runbook, masterClient, traffic] = [this.#runbook, this.#masterClient, this.#traffic]
    const isRestarted = this.#source.kind === 'dledger' && this.#random.chance(0.5)
    if (isRestarted) await this.#restartRocketMq()
    const user = { accessKey: `user${++this.#users}`, secretKey: 'secret-of-user' }
    if (!this.#source.is4) await createUser(masterClient, user)
    await this.#pops?.run()
    const failed = traffic.failures.length
    const repeated = traffic.repeated.length
    // Another leader may serve older messages differently: it has the queues of deleted topics.
    const before = isRestarted
      ? since(cutover, await readView(masterClient))
      : await readView(masterClient)
    dropDeletedRetries(before, this.#history.deletedMs)
    const wasDisturbed = await traffic.busy(() => this.#faults.run('rollback', this.#replaced))
    log(`the slowest send took ${traffic.slowestMs} ms`)
    this.#history.rolledBack()
    assert.match(await runbook.run('migrate status'), /is rolled back/)
    await masterClient.find(address => this.#source.machineOf(address))
    log(`the routes list ${[...(await masterClient.brokers())].join(' ')}`)
    const after = await readView(masterClient)
    assert.deepEqual(rollbackDifferences(cutover, before, after), [], 'after the rollback')
    if (!wasDisturbed)
      assert.deepEqual(traffic.failures.slice(failed), [], 'sends during the rollback')
    await runbook.wipe()
    if (!this.#source.is4) await assertUser(masterClient, user)
    await this.#pops?.drain()
    await traffic.timersArrive(masterClient)
    await traffic.flows()
    if (!wasDisturbed)
      assert.deepEqual(traffic.repeated.slice(repeated), [], 'delivered again after the rollback')
    log(`${traffic.acknowledged.size} sends were acknowledged and delivered`)
    await this.#history.attach()
    await this.#history.run(STEPS / 2)
    await checkJava(this.#java!)
  }

  /** Restarts the replaced DLedger group with the files that RocketMQ has rewritten. */
  async #restartRocketMq(): Promise<void> {
    await this.#source.stopBrokers()
    this.#source.startBrokers()
    const leader = await until('the replaced group', async () => {
      const brokers = await this.#masterClient.brokers(`${BROKER_NAME}-replaced`)
      return new Set(brokers.values()).size === this.#source.machines.length && brokers.get(0)
    })
    log(`RocketMQ was restarted, and ${leader} leads`)
  }

  async #import(): Promise<void> {
    const [runbook, masterClient, source] = [this.#runbook, this.#masterClient, this.#source]
    await runbook.prepare()
    await runbook.run("sed -i '/^rocketmqMaster=/d'")
    for (const machine of runbook.members.slice(1))
      await machine.run(runbook.page.line("sed -i '/^rocketmqMaster=/d'"))
    const before = await readView(masterClient)
    await this.#history.findMissedRecalls()
    log(await this.#stopAndImport())
    await runbook.start(0, 1, 2)
    await masterClient.find(address => !source.machineOf(address))
    await runbook.members[0]!.run(runbook.page.block('raftAddMember'))
    assert.deepEqual(copyDifferences(before, await readView(masterClient)), [], 'after the import')
    await this.#checkAccounts()
    // RocketMQ has stopped for good.
    await this.#days.at(-1)?.sendBackToStoreHost('Retired')
    await this.#settle()
  }

  async #settle(): Promise<void> {
    assert.deepEqual(await this.#history.settle(), [], 'delayed messages and transactions')
    await this.#traffic.timersArrive(this.#masterClient, Number.POSITIVE_INFINITY)
  }

  async #checkImportRefusal(): Promise<void> {
    await this.#settle()
    await this.#runbook.prepare()
    await assert.rejects(this.#stopAndImport(), /RocksDB.*exit status 1/s)
  }

  async #stopAndImport(): Promise<string> {
    const { address } = this.#masterClient
    // A leader that outlives its followers would spin in a transaction check for a minute.
    await configure(address, `transactionTimeOut=${DAY_MS}`)
    await this.#source.stopBrokers()
    const store = { '/mnt/rocketmq/store': `${this.#source.machineOf(address)!.root}/store` }
    return this.#runbook.run('importStore -s /mnt/rocketmq/store', store)
  }

  async #replaceNameServer(): Promise<void> {
    const { page, workstation, members } = this.#runbook
    const { client } = this.#masterClient
    const entry = { namespace: 'Own', key: 'key' }
    const put = request(RequestCode.PUT_KV_CONFIG, { ...entry, value: 'a "b"' })
    await client.invoke(NAME_SERVER, put, 20_000)
    await this.#source.stopNameServer()
    await members[0]!.run(`cp -r /etc/ledgermq/namesrv ${workstation.root}/etc/*/`)
    await workstation.run(`${page.line('mqnamesrv -c /etc/ledgermq')} >namesrv.log 2>&1 &`)
    await this.#masterClient.find()
    const found = await client.invoke(
      NAME_SERVER,
      request(RequestCode.GET_KV_CONFIG, entry),
      20_000
    )
    assert.equal(found.extFields?.['value'], 'a "b"', "the name server's KV configuration")
  }
}

/** Ends the Java clients. Rejects unless they have received each message, in order. */
async function checkJava(java: DefaultClients): Promise<void> {
  const results = await java.results()
  assert.equal(results.length, topicsOf(JAVA_CLIENT).length, 'results of the Java clients')
  for (const result of results) {
    log(JSON.stringify(result))
    assert.deepEqual([result.missing, result.disorders], [0, 0], 'lost, and out of order')
  }
}

function isMigration(line: string): boolean {
  return /mqadmin (migrate|importStore)/.test(line)
}
