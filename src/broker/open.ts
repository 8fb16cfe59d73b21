import type { AuditFiles } from '../access/index.ts'
import {
  bufferLimit,
  checkTls,
  type Logger,
  memberTlsSettings,
  type Platform,
  ReusedBlocks,
  reasonOf,
  withMemoryBudget
} from '../platform/index.ts'
import { encodeHost, hostText } from '../protocol/index.ts'
import { isDiverged, type RaftOptions, type RaftTimings } from '../raft/index.ts'
import { RemotingClient, RemotingServer, serverLimitsOn } from '../remoting/index.ts'
import {
  openStore,
  type StoreOptions,
  type StoreSettings,
  type WritableStore
} from '../store/index.ts'
import { Broker } from './broker.ts'
import { assertUniqueBrokerName } from './cluster/registration/index.ts'
import { type LiveConfig, reportKeys, reportOversized, type Settings } from './config/index.ts'
import type { Feature } from './core/feature.ts'
import { readKeyFile, Secrets } from './core/secrets/index.ts'
import { AccessControl } from './features/accounts/acl/index.ts'
import type { OpenMigration } from './features/migration/migration.ts'
import { SiteFile } from './features/sites/index.ts'
import { markAheadOfMaster, openAsMaster, quarantineStore } from './features/slaves/index.ts'

export interface BrokerOptions {
  /** Timings of the Raft node that differ from the defaults, for tests. */
  raftTimings?: Partial<RaftTimings>
  /** Replaces fileReservedTime, which is in hours; for simulations. */
  fileReservedMs?: number
  /** Replaces tieredStoreFileReservedTime in the same way. */
  tieredReservedMs?: number
  /** Receives the lines of the audit trail. */
  auditFiles?: AuditFiles
  /** Called with the reason when the broker has stopped itself permanently. */
  onFatal?: (reason: string) => void
  /** Called with the reason when a failover requires the broker to be stopped and reopened. */
  onRestart?: (reason: string) => void
  /** Required if the configuration has `rocketmqMaster`, else unused. */
  openMigration?: OpenMigration | undefined
  /** Required if the configuration has `objectStoreBucket`. */
  openTieredStore?: StoreOptions['openTieredStore']
  /** Further features, which follow the broker's own. */
  features?: readonly Feature[]
  /** Replaces LevelDB and the connection to the Raft node, for simulations. */
  adapters?: Pick<StoreOptions, 'openState' | 'openNode'>
}

/**
 * Clients with `vipChannelEnabled`, such as the dashboard, use a port this far below the broker's.
 */
const VIP_PORT_OFFSET = 2

/**
 * Opens the store and the node, which join the group in `start()`. Rejects if one of them cannot be
 * opened.
 */
export async function openBroker(
  config: LiveConfig,
  machine: Platform,
  logger: Logger,
  options: BrokerOptions = {}
): Promise<Broker> {
  const platform = withBrokerBudget(machine, config.settings)
  reportKeys(config, logger)
  reportOversized(config.values, platform, logger)
  const { settings, values } = config
  const migrates = settings.rocketmqMasters.length > 0
  if (migrates && options.openMigration === undefined)
    throw new Error('rocketmqMaster needs a broker that bin/mqbroker starts')
  if (settings.tiered !== null && options.openTieredStore === undefined)
    throw new Error('objectStoreBucket needs a broker that bin/mqbroker starts')
  if (settings.memberTls !== null) await checkTls(memberTlsSettings(settings.memberTls))
  const keyFile = await readKeyFile(platform.disk, values.secretsKeyPath)
  // As RocketMQ 5.3.3, which knows only users: files from 4.x may have both keys.
  const access =
    values.aclEnable && !values.authenticationEnabled
      ? await AccessControl.open(platform, {
          logger,
          home: values.rocketmqHome,
          mainFile: values.aclPlainFile.replace(/^\/+/, ''),
          marksPath: `${settings.rootDirectory}/aclChanges.json`
        })
      : null
  const client = new RemotingClient({
    clock: platform.clock,
    network: platform.network,
    logger,
    inputShare: platform.memory.shares.input
  })
  const server = new RemotingServer({
    clock: platform.clock,
    network: platform.network,
    logger,
    host: settings.listenHost === '0.0.0.0' ? undefined : settings.listenHost,
    port: settings.listenPort,
    secondPort:
      settings.listenPort > VIP_PORT_OFFSET ? settings.listenPort - VIP_PORT_OFFSET : undefined,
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
    const opening = { settings, platform, logger, openState: options.adapters?.openState }
    const siteFile = await SiteFile.open({ ...opening, client }, address)
    const { follows } = siteFile.content
    if (!follows) await assertUniqueBrokerName(settings, address, platform.disk, client)
    await quarantineStore(settings, platform.disk, logger)
    const store = await openAsMaster(opening, () =>
      openStoreFor(config, platform, logger, address, follows, options)
    )
    const broker = new Broker({
      platform,
      logger,
      config,
      store,
      secrets: new Secrets(store, platform.random, keyFile),
      server,
      client,
      access,
      address,
      openMigration: migrates ? options.openMigration : undefined,
      siteFile,
      auditFiles: options.auditFiles,
      features: options.features,
      fail: reason => options.onFatal?.(reason),
      restart: reason => options.onRestart?.(reason),
      storeHost: encodeHost(await storeAddress(config, platform, logger), port)
    })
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
      store.configure(storeSettings(config, options))
      server.limits.idleMs = config.settings.idleMs
    }
    // The broker has applied settings of its cluster.
    if (config.version.counter > 0) configure()
    config.onChange(configure)
    return broker
  } catch (error) {
    await server.stop()
    await client.close()
    throw error
  }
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
function storeSettings({ settings, values }: LiveConfig, options: BrokerOptions): StoreSettings {
  return {
    fileReservedMs: options.fileReservedMs ?? settings.fileReservedMs,
    deleteWhenHours: settings.deleteHours,
    diskMaxUsedPercent: Math.round(settings.diskMaxUsedRatio * 100),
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
    return await network.addressOf(publicHost)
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
  brokerAddress: string,
  follows: boolean,
  options: BrokerOptions
): Promise<WritableStore> {
  const { settings, values } = config
  const { brokerClusterName, brokerName, messageDelayLevel } = values
  const untilRestart = { brokerClusterName, brokerName, messageDelayLevel }
  return openStore({
    platform,
    logger,
    ...options.adapters,
    directory: settings.rootDirectory,
    raft: {
      group: settings.raftGroup,
      selfId: settings.selfId,
      peers: settings.peers,
      ...raftPart(settings, follows),
      segmentBytes: settings.segmentBytes,
      settings: () => ({ ...untilRestart, siteWitness: values.siteWitness }),
      ...(values.raftSecret === ''
        ? {}
        : {
            secret: {
              text: values.raftSecret,
              previous: values.raftPreviousSecret,
              isRequired: values.raftSecretRequired
            }
          }),
      ...(settings.memberTls === null ? {} : { tls: memberTlsSettings(settings.memberTls) }),
      flushMode: settings.syncFlush ? 'sync' : 'async',
      flushIntervalMs: settings.flushIntervalMs,
      warmSegments: values.warmMapedFileEnable,
      preferredLeaderId: settings.preferredLeaderId,
      brokerAddress,
      tailCacheBytes: values.tailCacheBytes,
      snapshotBytesPerSecond: values.snapshotBytesPerSecond,
      electionTimeoutMs: values.raftElectionTimeoutMillis,
      ...(options.raftTimings === undefined ? {} : { timings: options.raftTimings }),
      onFatal: reason => {
        logger.error('LMQ3061: Broker stopped by a fatal error', { reason })
        const isAhead = settings.part === 'slave' && isDiverged(reason)
        const marked = isAhead ? markAheadOfMaster(settings, platform) : Promise.resolve()
        void marked
          .catch(error =>
            logger.error('LMQ3062: Failed to mark the store for quarantine', {
              reason: reasonOf(error)
            })
          )
          .then(() => options.onFatal?.(reason))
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
