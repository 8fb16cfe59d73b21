/** A real RocketMQ on machines of its own, from the artifacts in Maven Central. */

import type { ChildProcess } from 'node:child_process'
import { createPrivateKey, randomUUID } from 'node:crypto'
import {
  closeSync,
  copyFileSync,
  existsSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  renameSync,
  utimesSync,
  writeFileSync,
  writeSync
} from 'node:fs'
import { Children } from '../../../bench/harness/system.ts'
import {
  ended,
  JAVA_17_FLAGS,
  mavenCache,
  resolveClassPath,
  writeLogging
} from '../../../bench/peers/rocketmq.ts'
import { FRUGAL, JAVA_OPTIONS } from '../differential/servers.ts'
import { type Machine, until } from '../operating/machines.ts'
import { HOME, serverTlsOptions, settingsOf } from '../production/definition.ts'
import { IS_PRODUCTION } from '../production/environment.ts'
import { DEFAULT_STORAGE } from './storage.ts'

export type SourceKind = 'dledger' | 'master' | 'controller'
export const CLUSTER = 'DefaultCluster'
export const BROKER_NAME = 'broker-a'
export const NAME_SERVER = '10.0.0.1:9876'
export const CONTROLLER_ADDRESS = '10.0.0.1:9878'
export const ADMIN = { accessKey: 'operator', secretKey: 'secret-of-operator' }
export const APPLICATION = { accessKey: 'application', secretKey: 'secret-of-application' }
export const CLIENT_HOST = '10.0.0.1'
/** An account of 4.x that has no permissions, except by its `whiteRemoteAddress`. */
export const WHITELISTED = { accessKey: 'whitelisted', secretKey: 'secret-of-whitelisted' }
/** The delay levels of a history. Retries use the third and later ones. */
export const LEVELS_SECONDS = [1, 2, 4, 8, 15, 25]
export const SEGMENT_BYTES = 2 * 1024 * 1024
export const TRANSACTION_TIMEOUT_MS = 2_000
const ARCHIVE = 'classes.jsa'
const LOGBACK_5 = 'conf/logback5.xml'
const WEEK_MS = 7 * 86_400_000

/** RocketMQ 4's slaves do not sign their requests, so its machines need no account. */
const ACCOUNTS = `globalWhiteRemoteAddresses:
  - 10.0.0.11-13
accounts:
  - accessKey: ${ADMIN.accessKey}
    secretKey: ${ADMIN.secretKey}
    admin: true
  - accessKey: ${APPLICATION.accessKey}
    secretKey: ${APPLICATION.secretKey}
    defaultTopicPerm: PUB|SUB
    defaultGroupPerm: SUB
    topicPerms:
      - Secret=DENY
  - accessKey: ${WHITELISTED.accessKey}
    secretKey: ${WHITELISTED.secretKey}
    whiteRemoteAddress: ${CLIENT_HOST}
`

const SETTINGS = {
  ...FRUGAL,
  brokerClusterName: CLUSTER,
  brokerName: BROKER_NAME,
  namesrvAddr: NAME_SERVER,
  mappedFileSizeCommitLog: SEGMENT_BYTES,
  maxHashSlotNum: 5_000,
  maxIndexNum: 100_000,
  flushIntervalCommitLog: 500,
  flushIntervalConsumeQueue: 1_000,
  // A rollback waits for the checkpoint that this writes.
  timerFlushIntervalMs: 4_000,
  messageDelayLevel: LEVELS_SECONDS.map(seconds => `${seconds}s`).join(' '),
  transactionTimeOut: TRANSACTION_TIMEOUT_MS,
  transactionCheckInterval: 2_000,
  transactionCheckMax: 10_000,
  // 5.5.0 spins once no transaction has ended for this interval. It still writes outcomes late.
  transactionOpBatchInterval: 86_400_000,
  transactionOpMsgMaxSize: 4,
  validateSystemTopicWhenUpdateTopic: false,
  recallMessageEnable: true,
  autoCreateTopicEnable: false,
  deleteWhen: Array.from({ length: 24 }, (_, hour) => String(hour).padStart(2, '0')).join(';'),
  cleanResourceInterval: 1_000,
  // Each thread that writes has a buffer for the largest message.
  maxMessageSize: SEGMENT_BYTES / 2,
  sendMessageThreadPoolNums: 4,
  pullMessageThreadPoolNums: 4,
  ackMessageThreadPoolNums: 2,
  endTransactionThreadPoolNums: 2
}

/**
 * RocketMQ has the certificate that clients verify.
 * Without a certificate, TLS is off, so that a server does not generate a key for each of its ports.
 */
const TLS = IS_PRODUCTION
  ? [...serverTlsOptions(), `-Dtls.server.keyPath=${keyForJava()}`]
  : ['-Dtls.server.mode=disabled']
const SMALL_JVM = ['-Xmx256m', '-Xmn32m', ...TLS, ...JAVA_OPTIONS]
/** RocketMQ 5 often scans its whole timer wheel. Only such loops are worth the optimizing compiler. */
const HOT_LOOPS = [
  '-XX:TieredStopAtLevel=4',
  ...['Invocation', 'MinInvocation', 'Compile', 'BackEdge'].map(
    name => `-XX:Tier4${name}Threshold=500000`
  )
]
/**
 * Several of a broker's threads poll every millisecond: a timer slack of 15 ms saves that CPU time.
 * Linux divides the CPU among sessions, so each JVM gets one, as the new members do.
 */
const SLACK = ['sh', '-c', 'echo 15000000 >/proc/$$/timerslack_ns; exec setsid "$@"', 'sh']

const AUTH = 'org.apache.rocketmq.auth'
/** Access control of RocketMQ 5.3 and later. */
const USERS = {
  authenticationEnabled: true,
  authenticationProvider: `${AUTH}.authentication.provider.DefaultAuthenticationProvider`,
  authenticationMetadataProvider: `${AUTH}.authentication.provider.LocalAuthenticationMetadataProvider`,
  authorizationEnabled: true,
  authorizationProvider: `${AUTH}.authorization.provider.DefaultAuthorizationProvider`,
  authorizationMetadataProvider: `${AUTH}.authorization.provider.LocalAuthorizationMetadataProvider`,
  initAuthenticationUser: JSON.stringify({ username: ADMIN.accessKey, password: ADMIN.secretKey }),
  innerClientAuthenticationCredentials: JSON.stringify(ADMIN)
}
/** The name server hosts the controller. */
const CONTROLLER = `enableControllerInNamesrv=true
controllerDLegerGroup=controller
controllerDLegerPeers=n0-${CONTROLLER_ADDRESS}
controllerDLegerSelfId=n0
scanNotActiveBrokerInterval=1000
`

export class Source {
  readonly release: string
  readonly kind: SourceKind
  /** The machines of its brokers, whose namespaces are m0, m1 and so on. */
  readonly machines: readonly Machine[]
  /** Applies from `start` on. */
  storage = DEFAULT_STORAGE
  readonly #workstation: Machine
  readonly #children = new Children()
  readonly #brokers = new Map<Machine, ChildProcess>()
  /** The classes that a broker of the first run has loaded, with which later JVMs start faster. */
  readonly #archive: string
  #nameServer: ChildProcess | null = null
  #classPath = ''

  constructor(release: string, kind: SourceKind, workstation: Machine, machines: Machine[]) {
    this.release = release
    this.kind = kind
    this.#workstation = workstation
    this.#archive = `${mavenCache(release)}/${kind}-${ARCHIVE}`
    this.machines = machines.slice(0, { master: 1, controller: 2, dledger: 3 }[kind])
  }

  get is4(): boolean {
    return this.release < '5'
  }

  /** The brokers of a group use plaintext among themselves. */
  get enforcesTls(): boolean {
    return IS_PRODUCTION && this.kind === 'master'
  }

  /** Resolves when the processes are spawned. */
  async start(): Promise<void> {
    const classPath = await resolveClassPath(this.release)
    if ('reason' in classPath) throw new Error(classPath.reason)
    this.#classPath = classPath.text
    for (const { root } of [this.#workstation, ...this.machines]) {
      await writeLogging(root)
      // RocketMQ 5 has its own copy of Logback.
      const text = readFileSync(`${root}/conf/logback_broker.xml`, 'utf8')
      writeFileSync(
        `${root}/${LOGBACK_5}`,
        text.replace('ch.qos', 'org.apache.rocketmq.logging.$&')
      )
    }
    const file = `${this.#workstation.root}/conf/namesrv.conf`
    writeFileSync(file, `orderMessageEnable=true\n${this.kind === 'controller' ? CONTROLLER : ''}`)
    this.#nameServer = this.#java(this.#workstation, [], 'namesrv.NamesrvStartup', '-c', file)
    for (const [at, { root }] of this.machines.entries()) {
      writeFileSync(`${root}/conf/plain_acl.yml`, ACCOUNTS)
      const lines = Object.entries(this.#settings(at)).map(([key, value]) => `${key}=${value}\n`)
      writeFileSync(`${root}/conf/broker.conf`, lines.join(''))
    }
    this.startBrokers()
  }

  /** Starts the brokers with their files as they are now. */
  startBrokers(): void {
    for (const [at, machine] of this.machines.entries()) {
      const inside = ['ip', 'netns', 'exec', `m${at}`]
      const file = `${machine.root}/conf/broker.conf`
      this.#brokers.set(machine, this.#java(machine, inside, 'broker.BrokerStartup', '-c', file))
    }
  }

  /** Ends the brokers as `mqshutdown broker` does. */
  async stopBrokers(): Promise<void> {
    await Promise.all([...this.#brokers.values()].map(child => ended(child, 'SIGTERM')))
    const written = `${this.machines[0]!.root}/${ARCHIVE}`
    if (!existsSync(written) || existsSync(this.#archive)) return
    // Other seeds may be starting.
    const partial = `${this.#archive}.${randomUUID()}`
    copyFileSync(written, partial)
    renameSync(partial, this.#archive)
  }

  /** Kills a single master, and resolves when it has started again. */
  async crash(address: string): Promise<void> {
    const machine = this.machineOf(address)!
    const log = `${machine.root}/rocketmq.log`
    await ended(this.#brokers.get(machine)!, 'SIGKILL')
    renameSync(log, `${log}.killed`)
    this.startBrokers()
    await until('RocketMQ starts', async () => readFileSync(log, 'utf8').includes('boot success'))
  }

  stopNameServer(): Promise<void> {
    return ended(this.#nameServer!, 'SIGTERM')
  }

  stop(): Promise<void> {
    return this.#children.stop('SIGKILL')
  }

  /** Makes the brokers print their threads to their logs. */
  printThreads(): void {
    for (const child of this.#brokers.values()) child.kill('SIGQUIT')
  }

  /** Returns the machine of the broker at `host:port`. */
  machineOf(address: string): Machine | undefined {
    return this.machines.find(machine => address.startsWith(`${machine.address}:`))
  }

  /** Suspends a broker until `done` has settled. */
  async suspend(address: string, done: () => Promise<unknown>): Promise<void> {
    const child = this.#brokers.get(this.machineOf(address)!)!
    child.kill('SIGSTOP')
    await done().finally(() => child.kill('SIGCONT'))
  }

  /** Makes the files of the log that end before `position` old enough to be deleted. */
  age(position: number): void {
    const old = new Date(Date.now() - WEEK_MS)
    for (const log of this.machines.map(machine => this.#logOf(machine)))
      for (const name of readdirSync(log))
        if (Number(name) + SEGMENT_BYTES <= position) utimesSync(`${log}/${name}`, old, old)
  }

  /** Inverts a byte in the log of a running broker, which maps its files into memory. */
  invert(address: string, position: number): void {
    const at = position % SEGMENT_BYTES
    const name = String(position - at).padStart(20, '0')
    const file = openSync(`${this.#logOf(this.machineOf(address)!)}/${name}`, 'r+')
    const byte = Buffer.alloc(1)
    readSync(file, byte, 0, 1, at)
    writeSync(file, Buffer.of(~byte[0]!), 0, 1, at)
    closeSync(file)
  }

  #logOf(machine: Machine): string {
    const ledger = `dledger-n${this.machines.indexOf(machine)}/data`
    return `${machine.root}/store/${this.kind === 'dledger' ? ledger : 'commitlog'}`
  }

  #settings(at: number): Record<string, unknown> {
    const { address, root } = this.machines[at]!
    const peers = this.machines.map(({ address }, n) => `n${n}-${address}:40911`)
    const ofKind = {
      master: {},
      controller: {
        enableControllerMode: true,
        controllerAddr: CONTROLLER_ADDRESS,
        allAckInSyncStateSet: true,
        controllerHeartBeatTimeoutMills: 5_000,
        syncBrokerMetadataPeriod: 1_000
      },
      dledger: {
        enableDLegerCommitLog: true,
        dLegerGroup: BROKER_NAME,
        dLegerPeers: peers.join(';'),
        dLegerSelfId: `n${at}`
      }
    }
    return {
      ...SETTINGS,
      brokerIP1: address,
      brokerIP2: address,
      storePathRootDir: `${root}/store`,
      storePathCommitLog: `${root}/store/commitlog`,
      ...(this.is4 ? { aclEnable: true } : USERS),
      ...ofKind[this.kind],
      ...this.storage.settings
    }
  }

  #java({ root }: Machine, prefix: string[], main: string, ...args: string[]): ChildProcess {
    const options = [
      ...SMALL_JVM,
      `-Duser.home=${root}`,
      `-Djava.io.tmpdir=${root}`,
      ...JAVA_17_FLAGS
    ]
    if (this.enforcesTls) options.push('-Dtls.server.mode=enforcing')
    if (!this.is4) options.push(...HOT_LOOPS)
    options.push(`-Drmq.logback.configurationFile=${root}/${LOGBACK_5}`)
    if (existsSync(this.#archive)) options.push(`-XX:SharedArchiveFile=${this.#archive}`)
    else if (root === this.machines[0]!.root)
      options.push(`-XX:ArchiveClassesAtExit=${root}/${ARCHIVE}`, '-Xlog:cds*=off')
    const java = ['java', ...options, '-cp', this.#classPath, `org.apache.rocketmq.${main}`]
    const [program, ...rest] = [...prefix, ...SLACK, ...java, ...args]
    return this.#children.spawn(program!, rest, `${root}/rocketmq.log`, { ROCKETMQ_HOME: root })
  }
}

/** Writes the servers' key in the only format that RocketMQ reads. Returns its path. */
function keyForJava(): string {
  const key = createPrivateKey(readFileSync(settingsOf('n0', 'tls.conf')['tls.server.keyPath']!))
  writeFileSync(`${HOME}/rocketmq.key`, key.export({ type: 'pkcs8', format: 'pem' }))
  return `${HOME}/rocketmq.key`
}
