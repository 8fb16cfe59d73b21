/** A real RocketMQ on machines of its own, from the artifacts in Maven Central. */
import type { ChildProcess } from 'node:child_process'
import {
  closeSync,
  openSync,
  readdirSync,
  readSync,
  utimesSync,
  writeFileSync,
  writeSync
} from 'node:fs'
import { Children } from '../../../bench/harness/system.ts'
import {
  ended,
  JAVA_17_FLAGS,
  resolveClassPath,
  writeLogging
} from '../../../bench/peers/rocketmq.ts'
import { FRUGAL, JAVA_OPTIONS } from '../../differential/servers.ts'
import type { Machine } from '../../docs/recipes/machines.ts'

export type SourceKind = 'dledger' | 'master' | 'controller'
export const CLUSTER = 'DefaultCluster'
export const BROKER_NAME = 'broker-a'
export const NAME_SERVER = '10.0.0.1:9876'
export const ADMIN = { accessKey: 'operator', secretKey: 'secret-of-operator' }
export const APPLICATION = { accessKey: 'application', secretKey: 'secret-of-application' }
/** The delay levels of a history. Retries use the third and later ones. */
export const LEVELS_SECONDS = [1, 2, 4, 8, 15, 25]
export const SEGMENT_BYTES = 2 * 1024 * 1024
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
  timerFlushIntervalMs: 10_000,
  messageDelayLevel: LEVELS_SECONDS.map(seconds => `${seconds}s`).join(' '),
  transactionCheckInterval: 3_000,
  transactionCheckMax: 10_000,
  recallMessageEnable: true,
  autoCreateTopicEnable: false,
  deleteWhen: Array.from({ length: 24 }, (_, hour) => String(hour).padStart(2, '0')).join(';'),
  cleanResourceInterval: 1_000,
  sendMessageThreadPoolNums: 4
}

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
controllerDLegerPeers=n0-10.0.0.1:9878
controllerDLegerSelfId=n0
`

export class Source {
  readonly release: string
  readonly kind: SourceKind
  /** The machines of its brokers, whose namespaces are m0, m1 and so on. */
  readonly machines: readonly Machine[]
  readonly #workstation: Machine
  readonly #children = new Children()
  readonly #brokers = new Map<Machine, ChildProcess>()
  #nameServer: ChildProcess | null = null
  #classPath = ''

  constructor(release: string, kind: SourceKind, workstation: Machine, machines: Machine[]) {
    this.release = release
    this.kind = kind
    this.#workstation = workstation
    this.machines = machines.slice(0, { master: 1, controller: 2, dledger: 3 }[kind])
  }

  get is4(): boolean {
    return this.release < '5'
  }

  /** Resolves when the processes are spawned. */
  async start(): Promise<void> {
    const classPath = await resolveClassPath(this.release)
    if ('reason' in classPath) throw new Error(classPath.reason)
    this.#classPath = classPath.text
    for (const { root } of [this.#workstation, ...this.machines]) await writeLogging(root)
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
  }

  stopNameServer(): Promise<void> {
    return ended(this.#nameServer!, 'SIGTERM')
  }

  stop(): Promise<void> {
    return this.#children.stop('SIGKILL')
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
        controllerAddr: '10.0.0.1:9878',
        allAckInSyncStateSet: true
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
      ...ofKind[this.kind]
    }
  }

  #java({ root }: Machine, prefix: string[], main: string, ...args: string[]): ChildProcess {
    const options = ['-Xmx256m', `-Duser.home=${root}`, ...JAVA_17_FLAGS, ...JAVA_OPTIONS]
    const java = ['java', ...options, '-cp', this.#classPath, `org.apache.rocketmq.${main}`]
    const [program, ...rest] = [...prefix, ...java, ...args]
    return this.#children.spawn(program!, rest, `${root}/rocketmq.log`, { ROCKETMQ_HOME: root })
  }
}
