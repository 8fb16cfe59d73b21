import { Command } from 'commander'
import { OperatorsGate } from '../access/index.ts'
import {
  listenHostOf,
  ProtectedMode,
  reasonOf,
  useReadThreads,
  withMemoryBudget
} from '../platform/index.ts'
import {
  ascii,
  ConfigError,
  initialUsers,
  type Keys,
  nettyKeys,
  parseEntries,
  passwordKey,
  pathKey,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  response,
  specIn,
  stringKey,
  typedRequest
} from '../protocol/index.ts'
import { RemotingServer, serverLimitsOn } from '../remoting/index.ts'
import { BrokerContainer } from './container/brokerContainer.ts'
import { openBrokerConfig } from './startup/brokerConfig.ts'
import { openLogging, readEnvironment, serverPlatform } from './startup/environment.ts'
import { main, serve } from './startup/lifetime.ts'
import { processMemoryBytes } from './startup/memory.ts'
import { programOptions } from './startup/programOptions.ts'
import { recordSettingOrigin } from './startup/settingOrigins.ts'
import { readSettingsFile } from './startup/settingsFiles.ts'

/** RocketMQ's exit status for a rejected start, -3. */
const START_FAILED = 253
const LISTEN_PORT = 10_811
/** Timeout for a graceful stop of all brokers, ms: a leader's is 35 s. */
const STOP_LIMIT_MS = 60_000
/** Memory of this process. The rest is for its brokers. */
const OWN_MEMORY_BYTES = 64 * 1024 * 1024

/** Keys of `BrokerContainerConfig` and `NettyServerConfig`. */
const KEYS: Keys = {
  ...nettyKeys,
  initAuthenticationUser: passwordKey('start', 'With this account, requests need one.'),
  innerClientAuthenticationCredentials: ascii(passwordKey('start', 'Another account.')),
  namesrvAddr: stringKey('', 'start', 'Name servers, separated by ";".'),
  brokerConfigPaths: pathKey('', 'start', 'Config files of its brokers, separated by ":".')
}

interface Options {
  configFile?: string
  brokerConfigFiles?: string
  namesrvAddr?: string
}

await main(async () => {
  const options = programOptions<Options>(
    new Command('mqbrokercontainer')
      .description('Runs several brokers on this machine, each in a process of its own')
      .option('-c, --configFile <file>', 'Config properties file of the container')
      .option('-b, --brokerConfigFiles <files>', 'Config files of its brokers, separated by ":"')
      .option('-n, --namesrvAddr <addresses>', 'Name servers, separated by ";"')
  )
  const environment = readEnvironment()
  const logging = openLogging(environment)
  const logger = logging.logger('container')
  const platform = await serverPlatform(logger)
  await useReadThreads(new URL('./readThread.js', import.meta.url), logger)
  const { clock, network, disk } = platform
  const entries = await readSettingsFile(disk, options.configFile, KEYS)
  const { values, unknown } = parseEntries(entries, name => specIn(KEYS, name))
  for (const key of unknown) logger.warn(`LMQ7012: Unknown key in the configuration: ${key}`)
  const configured = (name: string): string | undefined => values.get(name)?.toString() || undefined
  const nameServers = options.namesrvAddr ?? configured('namesrvAddr') ?? environment.namesrvAddress
  const port = Number(values.get('listenPort') ?? LISTEN_PORT)
  const files = (options.brokerConfigFiles ?? configured('brokerConfigPaths') ?? '')
    .split(':')
    .map(file => file.trim())
    .filter(file => file !== '')
  const bindAddress = configured('bindAddress') ?? ''
  const problems: string[] = []
  const accounts = {
    initAuthenticationUser: configured('initAuthenticationUser') ?? '',
    innerClientAuthenticationCredentials: configured('innerClientAuthenticationCredentials') ?? ''
  }
  // Without rules, every request requires one of these accounts.
  const gate = new OperatorsGate({
    users: initialUsers(accounts, problems),
    rules: new Map(),
    platform,
    logger,
    server: 'container',
    auditFiles: logging.lineFiles('audit-container')
  })
  if (problems.length > 0) throw new ConfigError(problems)

  await serve({ clock, logging, logger, failureStatus: START_FAILED }, async () => {
    const container = new BrokerContainer({
      logger,
      home: process.env['LEDGERMQ_HOME'] ?? environment.rocketmqHome,
      logDirectory: environment.logDirectory,
      nameServers,
      memoryBytes: processMemoryBytes(platform.host) - OWN_MEMORY_BYTES,
      initialBrokers: files.length,
      readConfig: file => openBrokerConfig(file, undefined, environment, platform)
    })
    recordSettingOrigin('listenPort', port)
    const protectedMode = new ProtectedMode({
      platform,
      logger,
      server: 'container',
      openingLine: 'bindAddress=0.0.0.0',
      exposure: () => ({
        hasAccounts: Object.values(accounts).some(text => text !== ''),
        bindAddress,
        hosts: nameServers?.split(/[;,]/) ?? []
      })
    })
    const server = new RemotingServer({
      protectedMode,
      clock,
      network,
      logger,
      host: listenHostOf(bindAddress),
      port,
      limits: serverLimitsOn(withMemoryBudget(platform, 'nameServer', OWN_MEMORY_BYTES))
    })
    /** Responds with the result of `act`, or with its error message. */
    const handle = (code: number, act: (request: RemotingCommand) => Promise<RemotingCommand>) =>
      server.handle(code, (request, connection) =>
        gate.pass(request, connection, () =>
          act(request).catch(error => response(ResponseCode.SYSTEM_ERROR, reasonOf(error)))
        )
      )
    handle(RequestCode.ADD_BROKER, async request => {
      await container.add(typedRequest(RequestCode.ADD_BROKER, request).header.configPath)
      return response(ResponseCode.SUCCESS)
    })
    handle(RequestCode.REMOVE_BROKER, async request => {
      const { header } = typedRequest(RequestCode.REMOVE_BROKER, request)
      const identity = `${header.brokerClusterName}:${header.brokerName}:${header.brokerId}`
      if (await container.remove(identity)) return response(ResponseCode.SUCCESS)
      return response(ResponseCode.BROKER_NOT_EXIST, `Broker not exist: ${identity}`)
    })
    await server.start()
    try {
      // Members of one group may wait for each other.
      await Promise.all(files.map(file => container.add(file)))
    } catch (error) {
      await container.stop()
      throw error
    }
    return {
      startupLine: 'The broker container boot success. serializeType=JSON',
      stopLimitMs: STOP_LIMIT_MS,
      stop: async () => {
        await container.stop()
        await server.stop()
      }
    }
  })
}, START_FAILED)
