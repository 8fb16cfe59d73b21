import { mkdirSync } from 'node:fs'
import root, { type Test } from 'tap'
import { type Broker, LiveConfig, openBroker } from '../../src/broker/index.ts'
import type { BrokerOptions } from '../../src/broker/open.ts'
import { openMigration } from '../../src/migration/index.ts'
import {
  type Logger,
  type Platform,
  pause,
  settlesWithin,
  silentLogger
} from '../../src/platform/index.ts'
import {
  decodeStoredMessages,
  HeartbeatData,
  OWN_LANGUAGE,
  OWN_VERSION,
  propertiesText,
  type RemotingCommand,
  RequestCode,
  request,
  type StoredMessage,
  SubscriptionData,
  signed
} from '../../src/protocol/index.ts'
import { openRaft } from '../../src/raft/index.ts'
import { RemotingClient } from '../../src/remoting/index.ts'
import { AdvanceableClock, logClockOf } from '../../src/testing/movedClock.ts'
import { brokerTieredStore } from '../../src/tiered/index.ts'
import { brokerSettings, followsChecklist, SERVERS } from '../helpers/checklist.ts'
import { freePorts } from '../helpers/freePorts.ts'
import { enforcing, platform, TIMEOUT_MS } from '../helpers/platform.ts'
import { type SendFields, sendExtFields } from '../helpers/sendFields.ts'
import { Mortal } from '../raft/node/killablePlatform.ts'

/** Properties that a broker adds to every message. */
export const ofBroker = { CLUSTER: 'C', MSG_REGION: 'DefaultRegion', TRACE_ON: 'true' }

export { platform, TIMEOUT_MS }

/** A topic that each leader creates. TBW102 exists only if topics are created automatically. */
export const OWN_TOPIC = followsChecklist ? 'SELF_TEST_TOPIC' : 'TBW102'

export type Settings = Partial<Record<string, string>>

/** A broker that needs little of everything. */
export const small: Settings = {
  brokerClusterName: 'C',
  brokerName: 'b',
  brokerIP1: '127.0.0.1',
  bindAddress: '127.0.0.1',
  listenPort: '0',
  mappedFileSizeCommitLog: '8388608',
  tailCacheBytes: '4194304',
  flushDiskType: 'ASYNC_FLUSH',
  shutdownGraceSeconds: '5'
}

/** Spares each broker two whole segments of zeros. */
const fewZeros: NonNullable<BrokerOptions['adapters']> = {
  openNode: (raft, ...rest) => openRaft({ ...raft, zerosAheadBytes: 262_144 }, ...rest)
}

let rootDirectory: string | null = null
let directories = 0

/** A directory that outlives the test's teardown, in which its brokers stop. */
export function newDirectory(): string {
  if (rootDirectory !== root.testdirName) rootDirectory = root.testdir()
  // The runner removes it after each file of a shared process.
  mkdirSync(rootDirectory, { recursive: true })
  return `${rootDirectory}/${directories++}`
}

export interface StartOptions
  extends Pick<
    BrokerOptions,
    'adapters' | 'auditFiles' | 'features' | 'onFatal' | 'onRestart' | 'openTieredStore'
  > {
  readonly logger?: Logger
  readonly platform?: Platform
  /** Allows `kill`. */
  readonly isMortal?: boolean
  /** The file specified with -c. */
  readonly configPath?: string
}

/**
 * Starts a broker in this process, in its own directory, and stops it when the test ends. All other
 * helpers use this one. Accepts a logger and a platform instead of the options.
 */
export async function startBroker(
  t: Test,
  settings: Settings = {},
  given: StartOptions | Logger = {},
  on: Platform = platform
): Promise<Broker> {
  const options: StartOptions = 'info' in given ? { logger: given } : given
  const { logger = silentLogger, platform: machine = on, isMortal, configPath, ...rest } = options
  const mortal = isMortal === true ? new Mortal(machine, 'boot') : null
  const host = mortal ?? (followsChecklist ? { ...machine, ...enforcing } : machine)
  const directory = settings['storePathRootDir'] ?? newDirectory()
  const checklist = brokerSettings(() => `${newDirectory()}.key`)
  const entries = Object.entries({
    ...small,
    ...checklist,
    storePathRootDir: directory,
    ...settings
  })
  const file = configPath === undefined ? {} : { brokerConfigPath: configPath }
  const config = new LiveConfig(entries, file, host)
  const broker = await openBroker(config, host, logger, {
    openMigration,
    openTieredStore:
      config.settings.tiered === null ? undefined : brokerTieredStore(config, host.clock),
    adapters: fewZeros,
    ...rest
  })
  // The test decides when segments expire, even if it runs at four in the morning.
  const atNoHour = (): void => broker.store.configure({ deleteWhenHours: [] })
  atNoHour()
  config.onChange(atNoHour)
  if (mortal !== null) mortals.set(broker, mortal)
  t.teardown(() => (killed.has(broker) ? undefined : haltInTime(broker)))
  await broker.start()
  return broker
}

/** Returns the settings of the members `n0`, `n1` … of a new group, for `startBroker`. */
export async function memberSettings(count: number, more: Settings = {}): Promise<Settings[]> {
  const ports = await freePorts(count)
  const directory = newDirectory()
  return ports.map((_, at) => ({
    storePathRootDir: `${directory}/n${at}`,
    enableDLegerCommitLog: 'true',
    dLegerGroup: 'g',
    dLegerPeers: ports.map((port, id) => `n${id}-127.0.0.1:${port}`).join(';'),
    dLegerSelfId: `n${at}`,
    ...more
  }))
}

/** Resolves to the leader when it has its topics, and all know it and the key for forwarding. */
export async function leaderOf(brokers: readonly Broker[]): Promise<Broker> {
  let leader: Broker | undefined
  await until(() => {
    leader = brokers.find(broker => broker.term.isActive)
    return brokers.every(
      ({ topics, store }) =>
        leader !== undefined &&
        topics.find('TBW102') !== undefined &&
        store.raft.status().leaderBrokerAddress === leader.address
    )
  })
  return leader!
}

/** Returns a platform with a clock that `advance` moves: dates, durations and one-shot timers. */
export function movedPlatform(): Platform & { advance(ms: number): void } {
  const moved = new AdvanceableClock(platform.clock)
  return { ...platform, clock: logClockOf(moved), advance: ms => moved.advance(ms) }
}

const mortals = new WeakMap<Broker, Mortal>()
const killed = new WeakSet<Broker>()

/** As `kill -9`. The broker was started with `isMortal`, or on this platform. */
export async function kill(broker: Broker, mortal = mortals.get(broker)!): Promise<void> {
  killed.add(broker)
  await mortal.kill()
}

/** Stops without waiting for clients. */
export async function halt(broker: Broker): Promise<void> {
  const stopped = broker.stop()
  void broker.stop()
  await stopped
}

/** A stop needs about ten syncs, and some tests delay each by seconds. */
const STOP_TIMEOUT_MS = 6 * TIMEOUT_MS

/** As `halt`, but rejects with the progress of a stop that hangs: tap's timeout shows none. */
async function haltInTime(broker: Broker): Promise<void> {
  const stopped = halt(broker)
  if (await settlesWithin(platform.clock, STOP_TIMEOUT_MS, stopped)) return await stopped
  const { stopReason, lastIndex, durableIndex } = broker.store.raft.status()
  const progress = JSON.stringify({
    connections: broker.server.connections.size,
    raft: { stopReason, lastIndex, durableIndex },
    checkpointIndex: broker.store.runtime().checkpointIndex,
    resources: process.getActiveResourcesInfo()
  })
  throw new Error(`the broker has not stopped within ${STOP_TIMEOUT_MS} ms: ${progress}`)
}

/** Resolves when the broker takes writes and has its own topics. */
export function serving(broker: Broker): Promise<void> {
  return until(() => broker.term.isActive && broker.topics.find(OWN_TOPIC) !== undefined)
}

/** Polls every 5 ms, or every 20 ms in a long wait. Use it when there is no event to wait for. */
export async function until(condition: () => boolean, timeoutMs = TIMEOUT_MS): Promise<void> {
  const endMs = platform.clock.monotonicMs() + timeoutMs
  for (let checks = 0; !condition(); checks++) {
    if (platform.clock.monotonicMs() > endMs)
      throw new Error(`not within ${timeoutMs} ms: ${condition}`)
    await pause(platform.clock, checks < 40 ? 5 : 20)
  }
}

/** Polls every 20 ms. Resolves to the first truthy result. */
export async function eventually<T>(
  invoke: () => Promise<T | null | undefined | false>
): Promise<T> {
  for (const endMs = performance.now() + TIMEOUT_MS; performance.now() < endMs; ) {
    const response = await invoke()
    if (response) return response
    await new Promise(resolve => setTimeout(resolve, 20))
  }
  throw new Error(`not within ${TIMEOUT_MS} ms: ${invoke}`)
}

interface PullOptions {
  group?: string
  max?: number
  sysFlag?: number
  commitOffset?: number
  suspendMs?: number
  subscription?: string | null
  subVersion?: number
  expressionType?: string
  code?: number
}

/** The requests in which a `TestClient` passes for our client, and so gets responses unchanged. */
const READS_AS_OWN: readonly number[] = [
  RequestCode.PULL_MESSAGE,
  RequestCode.LITE_PULL_MESSAGE,
  RequestCode.POP_MESSAGE,
  RequestCode.POP_LITE_MESSAGE,
  RequestCode.CONSUMER_SEND_MSG_BACK,
  RequestCode.QUERY_CONSUMER_OFFSET,
  RequestCode.GET_MIN_OFFSET,
  RequestCode.GET_MAX_OFFSET,
  RequestCode.LOCK_BATCH_MQ
]

/** A client of a broker, with one connection of its own. */
export class TestClient {
  readonly remoting: RemotingClient
  readonly id: string
  address: string
  version = 409
  language: number = OWN_LANGUAGE
  serializeType = 0

  constructor(t: Test, address: string, id = 'client-1') {
    this.address = address
    this.id = id
    this.remoting = new RemotingClient({
      clock: platform.clock,
      network: platform.network,
      logger: silentLogger
    })
    t.teardown(() => this.remoting.close())
  }

  command(
    code: number,
    fields: Record<string, string | number | boolean> | null = null,
    body: Buffer | null = null
  ): RemotingCommand {
    const ext =
      fields === null
        ? null
        : Object.fromEntries(Object.entries(fields).map(([key, value]) => [key, String(value)]))
    const command = request(code, ext, body)
    const isOwn = this.language === OWN_LANGUAGE && READS_AS_OWN.includes(code)
    command.version = isOwn ? OWN_VERSION : this.version
    command.language = this.language
    command.serializeType = this.serializeType
    return followsChecklist ? signed(command, SERVERS) : command
  }

  invoke(
    code: number,
    fields: Record<string, string | number | boolean> | null = null,
    body: Buffer | null = null,
    timeoutMs = TIMEOUT_MS
  ): Promise<RemotingCommand> {
    return this.remoting.invoke(this.address, this.command(code, fields, body), timeoutMs)
  }

  oneway(code: number, fields: Record<string, string | number | boolean>): Promise<void> {
    return this.remoting.oneway(this.address, this.command(code, fields))
  }

  sendFields(
    topic: string,
    given: Partial<SendFields> & { tags?: string; props?: Record<string, string> } = {}
  ): Record<string, string> {
    const { tags, props, ...rest } = given
    const properties = { ...(tags === undefined ? {} : { TAGS: tags }), ...props }
    return sendExtFields({
      producerGroup: 'PG',
      topic,
      defaultTopic: 'TBW102',
      defaultTopicQueueNums: 4,
      queueId: 0,
      sysFlag: 0,
      bornTimestamp: 1_700_000_000_000,
      flag: 0,
      properties: propertiesText(Object.entries(properties)),
      reconsumeTimes: 0,
      unitMode: false,
      maxReconsumeTimes: null,
      batch: false,
      brokerName: null,
      ...rest
    })
  }

  send(
    topic: string,
    body: string | Buffer,
    given: Parameters<TestClient['sendFields']>[1] = {}
  ): Promise<RemotingCommand> {
    return this.invoke(
      RequestCode.SEND_MESSAGE_V2,
      this.sendFields(topic, given),
      typeof body === 'string' ? Buffer.from(body) : body
    )
  }

  pullFields(
    topic: string,
    queueId: number,
    offset: number,
    given: PullOptions = {}
  ): Record<string, string | number> {
    const subscription = given.subscription === undefined ? '*' : given.subscription
    return {
      consumerGroup: given.group ?? 'G',
      topic,
      queueId,
      queueOffset: offset,
      maxMsgNums: given.max ?? 32,
      sysFlag: (given.sysFlag ?? 0) | (subscription === null ? 0 : 4),
      commitOffset: given.commitOffset ?? 0,
      suspendTimeoutMillis: given.suspendMs ?? 0,
      ...(subscription === null ? {} : { subscription }),
      subVersion: given.subVersion ?? 0,
      expressionType: given.expressionType ?? 'TAG'
    }
  }

  pull(
    topic: string,
    queueId: number,
    offset: number,
    given: PullOptions = {}
  ): Promise<RemotingCommand> {
    return this.invoke(
      given.code ?? RequestCode.PULL_MESSAGE,
      this.pullFields(topic, queueId, offset, given)
    )
  }

  /** The messages of a queue from an offset on. */
  async read(topic: string, queueId: number, offset = 0): Promise<StoredMessage[]> {
    const response = await this.pull(topic, queueId, offset)
    return response.body === null ? [] : decodeStoredMessages(response.body)
  }

  heartbeat(
    group: string,
    topics: Record<string, { expression?: string; version?: number; type?: string }>,
    given: {
      messageModel?: 'BROADCASTING' | 'CLUSTERING'
      consumeType?: 'CONSUME_ACTIVELY' | 'CONSUME_PASSIVELY'
      producers?: string[]
    } = {}
  ): Promise<RemotingCommand> {
    const body = HeartbeatData.encode(
      HeartbeatData.of({
        clientID: this.id,
        producerDataSet: (given.producers ?? []).map(groupName => ({ groupName })),
        consumerDataSet: [
          {
            groupName: group,
            consumeType: given.consumeType ?? 'CONSUME_PASSIVELY',
            messageModel: given.messageModel ?? 'CLUSTERING',
            consumeFromWhere: 'CONSUME_FROM_LAST_OFFSET',
            unitMode: false,
            subscriptionDataSet: Object.entries(topics).map(([topic, subscription]) =>
              SubscriptionData.of({
                topic,
                subString: subscription.expression ?? '*',
                subVersion: subscription.version ?? 1,
                expressionType: subscription.type ?? 'TAG'
              })
            )
          }
        ]
      })
    )
    return this.invoke(RequestCode.HEART_BEAT, null, body)
  }
}
