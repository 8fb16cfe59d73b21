import {
  bufferLimit,
  checkTls,
  type Logger,
  listenHostOf,
  memberTlsSettings,
  type Platform,
  ReusedBlocks,
  reasonOf,
  withMemoryBudget
} from '../platform/index.ts'
import { encodeHost, hostText } from '../protocol/index.ts'
import type { PeerGuard, RaftOptions, RaftTimings } from '../raft/index.ts'
import { RemotingClient, RemotingServer, serverLimitsOn } from '../remoting/index.ts'
import {
  openStore,
  type StoreOptions,
  type StoreSettings,
  type WritableStore
} from '../store/index.ts'
import { assertUniqueBrokerName, Identity } from './cluster/registration/index.ts'
import {
  type LiveConfig,
  reportKeys,
  reportOversized,
  type Settings,
  UNROUTABLE_HOST
} from './config/index.ts'
import { PullPath } from './consume/pull/index.ts'
import { NO_AUDIT, OPEN_GATE } from './core/access.ts'
import { peerGuard, protectedModeOf } from './core/members/peerAccess.ts'
import { unmetered } from './core/metering.ts'
import { readKeyFile, Secrets } from './core/secrets/index.ts'
import { type BrokerParts, CoreBroker } from './coreBroker.ts'
import { SendPath } from './produce/send/index.ts'
import type { SendFeature } from './produce/stages.ts'

export interface CoreOptions {
  /** Timings of the Raft node that differ from the defaults, for tests. */
  raftTimings?: Partial<RaftTimings>
  /** Replaces fileReservedTime, which is in hours; for simulations. */
  fileReservedMs?: number
  /** Replaces tieredStoreFileReservedTime in the same way. */
  tieredReservedMs?: number
  /** Called with the reason when the broker has stopped itself permanently. */
  onFatal?: (reason: string) => void
  /** Required if the configuration has `objectStoreBucket`. */
  openTieredStore?: StoreOptions['openTieredStore']
  /** Further features, which follow the broker's own. */
  features?: readonly SendFeature[]
  /** Replaces LevelDB and the connection to the Raft node, for simulations. */
  adapters?: Pick<StoreOptions, 'openState' | 'openNode'>
}

/**
 * Clients with `vipChannelEnabled`, such as the dashboard, use a port this far below the broker's.
 */
const VIP_PORT_OFFSET = 2

/** What exists before the store is opened. */
export interface Opening extends Pick<BrokerParts, 'platform' | 'logger' | 'client' | 'address'> {
  readonly settings: Settings
  /** Opens the store and the Raft node. Call it again only after it has failed. */
  openStore(role: StoreRole): Promise<WritableStore>
  partsWith(store: WritableStore): Promise<BrokerParts>
}

interface StoreRole {
  /** Whether it is empty, and waits to be added to another group. */
  readonly follows?: boolean
  readonly coreOnly?: boolean
  /** Runs between a fatal error of the Raft node and `onFatal`. Must not reject. */
  beforeFatal?(reason: string): Promise<void>
}

/** A broker without any optional feature. */
class BareBroker extends CoreBroker {
  readonly gate = OPEN_GATE
  readonly audit = NO_AUDIT
  readonly quotas = unmetered(this)

  constructor(parts: BrokerParts, more: readonly SendFeature[] = []) {
    super(parts)
    const [sends, pulls] = [new SendPath(this), new PullPath(this)]
    const paths = { send: sends.takeFrame, job: () => false, pull: pulls.takeFrame }
    this.install([...this.coreFeatures(sends, pulls), ...more], sends, paths)
  }
}

/** Like `openBroker`, for the core alone. Its start fails if a feature is required. */
export function openCoreBroker(
  config: LiveConfig,
  machine: Platform,
  logger: Logger,
  options: CoreOptions = {}
): Promise<CoreBroker> {
  return openWith(config, machine, logger, options, async opening => {
    const { settings, address, platform, client } = opening
    if (await platform.disk.exists(`${settings.rootDirectory}/sites.json`))
      throw new Error('sites.json requires the feature sites, which this build lacks')
    await assertUniqueBrokerName(settings, address, platform.disk, client)
    const store = await opening.openStore({ coreOnly: true })
    return new BareBroker(await opening.partsWith(store), options.features)
  })
}

/** Prepares the server, and resolves to the broker that `create` makes. Closes it if that fails. */
export async function openWith<Made extends CoreBroker>(
  config: LiveConfig,
  machine: Platform,
  logger: Logger,
  options: CoreOptions,
  create: (opening: Opening) => Promise<Made>
): Promise<Made> {
  const platform = withBrokerBudget(machine, config.settings)
  reportKeys(config, logger)
  reportOversized(config.values, platform, logger)
  const { settings, values } = config
  if (settings.tiered !== null && options.openTieredStore === undefined)
    throw new Error('objectStoreBucket needs a broker that bin/mqbroker starts')
  if (settings.memberTls !== null) await checkTls(memberTlsSettings(settings.memberTls))
  const keyFile = await readKeyFile(platform.disk, values.secretsKeyPath)
  const client = new RemotingClient({
    clock: platform.clock,
    network: platform.network,
    logger,
    inputShare: platform.memory.shares.input
  })
  // No connection is handled before the broker starts.
  let made: Made | null = null
  const protectedMode = protectedModeOf(
    config,
    platform,
    logger,
    () => made?.store.raft.status() ?? null
  )
  const guard = peerGuard(protectedMode, () => made?.memberSecrets ?? null)
  const server = new RemotingServer({
    protectedMode,
    clock: platform.clock,
    network: platform.network,
    logger,
    host: listenHostOf(settings.listenHost),
    port: settings.listenPort,
    morePorts: [settings.listenPort - VIP_PORT_OFFSET, values.formerListenPort].filter(
      port => port > 0
    ),
    supervised: true,
    memory: platform.memory,
    limits: { ...serverLimitsOn(platform), idleMs: settings.idleMs }
  })
  try {
    // The client port is advertised to the peers, so a port chosen by the system must be known
    // before the node is opened. Otherwise the port is opened in `start()`.
    if (settings.listenPort === 0) await server.start()
    const port = settings.listenPort === 0 ? server.port : settings.listenPort
    const address = hostText({ address: settings.publicHost, port })
    const internalAddress = hostText({ address: settings.internalHost, port })
    const shared = { platform, logger, client, address, internalAddress }
    const addresses = { brokerAddress: address, internalAddress }
    const identity = new Identity({ ...shared, config })
    if (config.isNamedAfterHost) await identity.loaded
    const broker = await create({
      ...shared,
      settings: config.settings,
      async openStore(role) {
        const store = await openStoreFor(
          config,
          platform,
          logger,
          addresses,
          { ...role, guard },
          options
        )
        await identity.confirm(store).catch(async (error: unknown) => {
          await store.stop()
          throw error
        })
        return store
      },
      partsWith: async store => ({
        ...shared,
        config,
        store,
        identity,
        protectedMode,
        server,
        secrets: new Secrets(store, platform.random, keyFile),
        fail: reason => options.onFatal?.(reason),
        storeHost: encodeHost(await storeAddress(config, platform, logger), port)
      })
    })
    made = broker
    const limitAnonymous = (): void => {
      if (!broker.gate.knowsUsers) return
      const { maxAnonymousConnections, anonymousConnectionTimeoutMillis } = config.values
      server.limits.anonymousMs = anonymousConnectionTimeoutMillis
      server.limits.anonymousMax = Math.min(
        maxAnonymousConnections,
        server.limits.connectionsMax / 4
      )
    }
    limitAnonymous()
    const configure = (): void => {
      limitAnonymous()
      broker.store.configure(storeSettings(config, options))
      server.limits.idleMs = config.settings.idleMs
    }
    // The broker may have applied settings of its cluster since the store was opened.
    configure()
    config.onChange(configure)
    config.onChange(changed => {
      if (!changed.includes('brokerIP1') && !changed.includes('listenPort')) return
      void advertise(broker)
      addresses.brokerAddress = broker.address
    })
    return broker
  } catch (error) {
    await server.stop()
    await client.close()
    throw error
  }
}

/**
 * Applies a new `brokerIP1` or `listenPort`. The new port may be one that a container publishes for
 * the old one, or be meant to replace it, so both are open.
 */
async function advertise(broker: CoreBroker): Promise<void> {
  const { config, platform, logger, server } = broker
  const port = config.settings.listenPort || server.port
  const address = hostText({ address: config.settings.publicHost, port })
  logger.info('Advertised address changed', { address, before: broker.address })
  broker.address = address
  void server.listenAlso(port)
  broker.registration.addressChanged(address)
  const storeHost = encodeHost(await storeAddress(config, platform, logger), port)
  if (broker.address === address) broker.storeHost = storeHost
}

/** Returns the platform with the broker's budget, which includes the pool of free blocks. */
function withBrokerBudget(machine: Platform, { tiered }: Settings): Platform {
  const platform = withMemoryBudget(machine, tiered === null ? 'broker' : 'tieredBroker')
  const { blocks, memory } = platform
  if (blocks instanceof ReusedBlocks) {
    blocks.freeBytesMax = bufferLimit(memory, 'freeBlocks')
    memory.shares.log.track(() => blocks.freeBytes)
  }
  return platform
}

/** Returns the store's settings that can change at run time. */
function storeSettings({ settings, values }: LiveConfig, options: CoreOptions): StoreSettings {
  return {
    fileReservedMs: options.fileReservedMs ?? settings.fileReservedMs,
    deadLetterReservedMs: settings.deadLetterReservedMs,
    deleteWhenHours: settings.deleteWhenHours,
    diskMaxUsedPercent: settings.diskMaxUsedPercent,
    diskForcePercent: settings.diskForcePercent,
    diskFullPercent: settings.diskFullPercent,
    cleanFileForcibly: settings.cleanFileForcibly,
    protectsAllGroups: settings.protectsAllGroups,
    tieredEnds: settings.tieredEnds,
    tieredReservedMs: options.tieredReservedMs ?? settings.tieredReservedMs,
    pullLimits: {
      memoryBytes: values.maxTransferBytesOnMessageInMemory,
      memoryCount: values.maxTransferCountOnMessageInMemory,
      diskBytes: values.maxTransferBytesOnMessageInDisk,
      diskCount: values.maxTransferCountOnMessageInDisk,
      hotDataBytes: settings.hotDataBytes,
      filterUnits: Math.max(1, Math.floor(values.maxFilterMessageSize / 20))
    }
  }
}

/** Returns the address for message ids, at which tools look up messages. */
async function storeAddress(
  { settings }: LiveConfig,
  { network }: Platform,
  logger: Logger
): Promise<string> {
  const { publicHost, storeAddress } = settings
  if (publicHost === storeAddress) return storeAddress
  try {
    const address = await network.addressOf(publicHost)
    // Debian resolves a machine's own name to 127.0.1.1.
    return UNROUTABLE_HOST.test(address) && !UNROUTABLE_HOST.test(publicHost)
      ? storeAddress
      : address
  } catch (error) {
    const reason = reasonOf(error)
    logger.warn(
      `LMQ3060: brokerIP1 = ${publicHost} cannot be resolved: message ids contain ${storeAddress}`,
      {
        reason
      }
    )
    return storeAddress
  }
}

function openStoreFor(
  config: LiveConfig,
  platform: Platform,
  logger: Logger,
  addresses: { readonly brokerAddress: string; readonly internalAddress: string },
  {
    follows = false,
    coreOnly = false,
    beforeFatal,
    guard
  }: StoreRole & { readonly guard: PeerGuard },
  options: CoreOptions
): Promise<WritableStore> {
  const { settings, values } = config
  // Members may use another interface than clients.
  const isBound = settings.peers.some(
    ({ id, host }) => id === settings.selfId && host === settings.listenHost
  )
  return openStore({
    platform,
    logger,
    ...options.adapters,
    coreOnly,
    directory: settings.rootDirectory,
    raft: {
      group: settings.raftGroup,
      selfId: settings.selfId,
      peers: settings.peers,
      ...raftPart(settings, follows),
      segmentBytes: settings.segmentBytes,
      settings: () => config.shared,
      ...(values.raftSecret === ''
        ? {}
        : {
            secret: {
              text: values.raftSecret,
              previous: values.raftPreviousSecret,
              isRequired: values.raftSecretRequired
            }
          }),
      guard,
      ...(settings.memberTls === null ? {} : { tls: memberTlsSettings(settings.memberTls) }),
      flushMode: settings.syncFlush ? 'sync' : 'async',
      flushIntervalMs: settings.flushIntervalMs,
      warmSegments: values.warmMapedFileEnable,
      preferredLeaderId: settings.preferredLeaderId,
      brokerAddress: addresses.brokerAddress,
      addresses: () => addresses,
      listenHost: isBound ? settings.listenHost : undefined,
      tailCacheBytes: values.tailCacheBytes,
      snapshotBytesPerSecond: values.snapshotBytesPerSecond,
      electionTimeoutMs: values.raftElectionTimeoutMillis,
      ...(options.raftTimings === undefined ? {} : { timings: options.raftTimings }),
      onFatal: reason => {
        logger.error('LMQ3061: Broker stopped by a fatal error', { reason })
        void Promise.resolve(beforeFatal?.(reason)).then(() => options.onFatal?.(reason))
      }
    },
    openTieredStore: options.openTieredStore,
    consumeQueueFileBytes: settings.consumeQueueFileBytes,
    scrubBytesPerSecond: values.scrubBytesPerSecond,
    // The copy of a RocketMQ master keeps that master's offsets.
    uniqueQueueOffsets: values.uniqueQueueOffsets && settings.rocketmqMasters.length === 0,
    delayLevelsMs: settings.delayLevelsMs,
    ...storeSettings(config, options)
  })
}

/**
 * Returns the role of this member. One that knows no other bootstrap member waits to be added, as a
 * slave does.
 */
function raftPart({ part, joins, peers }: Settings, follows: boolean): Pick<RaftOptions, 'part'> {
  if (follows) return { part: 'slave' }
  if (part !== 'member') return { part }
  return joins && peers.length === 1 ? { part: 'slave' } : {}
}
