import { Command } from 'commander'
import { type Broker, IMPORTANT_KEYS, openBroker, shownValue } from '../broker/index.ts'
import {
  findSupervisor,
  OwnPorts,
  RESTART_STATUS,
  releaseExecutablePagesLater,
  restrictToOwner,
  type ServerKind,
  useReadThreads
} from '../platform/index.ts'
import type { ProxyServer } from '../proxy/index.ts'
import { storeNames } from '../store/index.ts'
import { openBrokerConfig } from './startup/brokerConfig.ts'
import {
  openLogging,
  readEnvironment,
  serverPlatform,
  tlsOfEnvironment
} from './startup/environment.ts'
import { exemptMembers } from './startup/exemptMembers.ts'
import { reportFallbackBrokers } from './startup/fallbackBrokers.ts'
import { main, STOP_LIMIT_MS, serve } from './startup/lifetime.ts'
import { manageMemory, withMemoryPart } from './startup/memory.ts'
import { startMetrics } from './startup/metricsStart.ts'
import { startProbes } from './startup/probeStart.ts'
import { programOptions } from './startup/programOptions.ts'
import { assertPortsFree, recordSettingOrigin } from './startup/settingOrigins.ts'
import { assertBrokerIsVerifiable } from './startup/tlsTrust.ts'

/** RocketMQ's exit statuses: -3 for a rejected start, -1 for a later failure. */
const START_FAILED = 253
const FATAL_ERROR = 255

interface Options {
  configFile?: string
  namesrvAddr?: string
  printConfigItem?: boolean
  printImportantConfig?: boolean
  enableProxy?: boolean
  proxyConfigPath?: string
}

await main(async () => {
  const options = programOptions<Options>(
    new Command('mqbroker')
      .description('Runs a broker, which stores and delivers messages')
      .option('-c, --configFile <file>', 'Broker config properties file')
      .option('-n, --namesrvAddr <addresses>', 'Name servers, separated by ";"')
      .option('-p, --printConfigItem', 'Print all config items and exit')
      .option('-m, --printImportantConfig', 'Print important config items and exit')
      .option('--enable-proxy', "Serve clients of RocketMQ 5's gRPC protocol beside the broker")
      .option('--pc, --proxyConfigPath <file>', 'Proxy config JSON file')
      // As in RocketMQ: guides append `autoCreateTopicEnable=true` to the options.
      .allowExcessArguments()
  )
  const environment = readEnvironment()
  const logging = openLogging(environment)
  const logger = logging.logger('broker')
  const servers: ServerKind[] = options.enableProxy === true ? ['broker', 'proxy'] : ['broker']
  const machine = withMemoryPart(await serverPlatform(logger), 'broker', servers)
  await useReadThreads(new URL('./readThread.js', import.meta.url), logger)
  const ownPorts = new OwnPorts()
  const platform =
    options.enableProxy === true
      ? { ...machine, network: ownPorts.extend(machine.network) }
      : machine
  const config = await openBrokerConfig(
    options.configFile,
    options.namesrvAddr,
    environment,
    platform
  )
  if (options.printConfigItem === true) {
    for (const [key, value] of Object.entries(config.values))
      console.log(`${key}=${shownValue(key, value)}`)
    return
  }
  if (options.printImportantConfig === true) {
    for (const key of IMPORTANT_KEYS) console.log(`${key}=${config.values[key]}`)
    return
  }
  await assertBrokerIsVerifiable(tlsOfEnvironment(), config.settings.publicHost)
  const kind = config.settings.tiered === null ? 'broker' : 'tieredBroker'
  manageMemory(platform.host, [kind, ...servers.slice(1)], logger)
  releaseExecutablePagesLater()
  const { clock } = platform
  await serve({ clock, logging, logger, failureStatus: START_FAILED }, async fail => {
    const { settings, values } = config
    const { namesrvAddr } = values
    const logs = [logger]
    const supervisor = findSupervisor()
    const { heldPorts = [], lastEnd = null } = supervisor?.startContext ?? {}
    if (lastEnd !== null) logger.warn('LMQ7011: Restarted after a crash', { lastEnd })
    let proxy: ProxyServer | null = null
    if (options.enableProxy === true) {
      const start = {
        configFile: options.proxyConfigPath,
        rocketmqHome: environment.rocketmqHome,
        nameServers: namesrvAddr || undefined,
        mode: 'LOCAL' as const,
        ownPorts,
        brokerExposure: () => config.exposure
      }
      const { openProxy } = await import('./startup/proxyStart.ts')
      const proxyLogger = logging.logger('proxy')
      proxy = await openProxy(start, withMemoryPart(platform, 'proxy', servers), proxyLogger)
      logs.push(proxyLogger)
    }
    recordSettingOrigin('storePathRootDir', settings.rootDirectory)
    const self = settings.peers.find(({ id }) => id === settings.selfId)
    const setting = settings.part === 'slave' ? 'haListenPort' : 'dLegerPeers'
    // A master starts without its replication port if that port is in use.
    const requiredPorts = [
      { setting: 'listenPort', port: settings.listenPort, host: settings.listenHost },
      ...(settings.part === 'master' ? [] : [{ setting, port: self?.port ?? 0 }])
    ]
    await assertPortsFree(
      platform.network,
      requiredPorts.filter(({ port }) => !heldPorts.includes(port))
    )
    let started: Broker | null = null
    const probes = await startProbes(settings, logger, () => started)
    const migrates = config.settings.rocketmqMasters.length > 0
    const tiered = settings.tiered === null ? null : await import('../tiered/index.ts')
    // Later, loading it would stall a running member.
    await tiered?.loadS3Sdk()
    const broker = await openBroker(config, platform, logger, {
      openMigration: migrates ? (await import('../migration/index.ts')).openMigration : undefined,
      openTieredStore: tiered?.brokerTieredStore(config, clock),
      auditFiles: logging.lineFiles('audit'),
      onFatal: reason => fail(reason, FATAL_ERROR),
      onRestart: reason => {
        // The second call skips the grace period for clients to move.
        const stopped = Promise.allSettled([broker.stop(), broker.stop()])
        void stopped.then(() => fail(reason, RESTART_STATUS))
      }
    })
    // Copied files may be open to others.
    await restrictToOwner(settings.rootDirectory, storeNames)
    await broker.start()
    started = broker
    exemptMembers(broker, environment, logger, supervisor)
    const metrics = await startMetrics(broker, logger)
    const kubernetes = values.followStatefulSet
      ? new (await import('./kubernetes.ts')).Kubernetes(broker, logger)
      : null
    kubernetes?.start()
    await proxy?.start()
    if (supervisor !== null) reportFallbackBrokers(broker, platform.clock, supervisor)
    const { brokerName, shutdownGraceMs } = config.settings
    const tail = namesrvAddr === '' ? '' : ` and name server is ${namesrvAddr}`
    return {
      startupLine: `The broker[${brokerName}, ${broker.address}] boot success. serializeType=JSON${tail}`,
      logs,
      stopLimitMs: shutdownGraceMs + STOP_LIMIT_MS,
      stop: async () => {
        // Gives the proxy's clients the same time to move as all others.
        await broker.stop(async () => (await kubernetes?.isDesired()) === false)
        kubernetes?.stop()
        await proxy?.stop()
        await metrics?.close()
        await probes?.close()
      }
    }
  })
}, START_FAILED)
