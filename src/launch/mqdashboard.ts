import { Command, InvalidArgumentError } from 'commander'
import { lacksAccount, readToolCredentials } from '../admin/index.ts'
import { parseNameServers } from '../client/index.ts'
import { openDashboard } from '../dashboard/index.ts'
import { limitConnectionsByAddress } from '../platform/index.ts'
import { consoleKeys, readConsoleSettings } from './startup/consoleSettings.ts'
import {
  commandIo,
  localPlatform,
  openLogging,
  readEnvironment,
  tlsOfEnvironment
} from './startup/environment.ts'
import { main, serve } from './startup/lifetime.ts'
import { programOptions } from './startup/programOptions.ts'
import { recordSettingOrigin } from './startup/settingOrigins.ts'

const START_FAILED = 255
const HOST = consoleKeys['server.address'].default
const { default: PORT, max: PORT_MAX } = consoleKeys['server.port']

interface Options {
  configFile?: string
  namesrvAddr?: string
  host?: string
  port?: number
  basePath?: string
  prometheus?: string
}

await main(async () => {
  const options = programOptions<Options>(
    new Command('mqdashboard')
      .description('Web console for a cluster.')
      .option('-c, --configFile <file>', "Properties file, with the keys of RocketMQ's dashboard")
      .option('-n, --namesrvAddr <addresses>', 'Name servers, separated by ";"')
      .option(
        '--host <address>',
        `Address to listen on (default ${HOST}); with 0.0.0.0, users on other machines can log in`
      )
      .option('-p, --port <port>', `Port to listen on (default ${PORT})`, parsePort)
      .option('--base-path <path>', 'Path prefix of all pages, for a reverse proxy')
      .option(
        '--prometheus <url>',
        'Prometheus server that reads the metrics of the brokers, for charts'
      )
  )
  const environment = readEnvironment()
  const logging = openLogging(environment)
  const logger = logging.logger('dashboard')
  const platform = localPlatform(logger)
  limitConnectionsByAddress(
    environment.connectionsPerAddress,
    logger,
    environment.unlimitedAddresses
  )
  const { values, given, listedNameServers, directory, unknown } = await readConsoleSettings(
    platform.disk,
    options.configFile,
    environment.userHome
  )
  if (unknown.length > 0)
    logger.warn('LMQ7051: Console settings have no effect', { keys: unknown.join(' ') })
  const single =
    options.namesrvAddr ??
    given('rocketmq.config.namesrvAddr') ??
    (listedNameServers.length === 0 ? environment.namesrvAddress : undefined)
  const nameServers = [...(single ? [single] : []), ...listedNameServers]
  if (nameServers.length === 0)
    throw new Error(
      'No name server is configured: use -n host:port, rocketmq.config.namesrvAddr in the file, or NAMESRV_ADDR.'
    )
  const accessKey = given('rocketmq.config.accessKey')
  const secretKey = given('rocketmq.config.secretKey')
  if (!accessKey !== !secretKey)
    logger.warn(
      'LMQ7043: The account in the file is ignored: set both rocketmq.config.accessKey and rocketmq.config.secretKey'
    )
  const loginRequired = given('rocketmq.config.loginRequired')
  if (loginRequired === undefined && (await platform.disk.exists(`${directory}/users.properties`)))
    logger.warn(
      'LMQ7044: The console needs no login, although it has users.properties: set rocketmq.config.loginRequired'
    )
  const account =
    accessKey && secretKey
      ? { accessKey, secretKey }
      : await readToolCredentials(commandIo(platform))
  // Everybody knows the sample of conf/tools.yml, and the operator has not chosen it for the
  // console.
  const credentials = (accessKey && secretKey) || !lacksAccount(account) ? account : {}
  logger.info('Account for brokers', { accessKey: credentials.accessKey ?? 'none' })
  const proxies = given('rocketmq.config.proxyAddr')
  const onlyCluster = given('rocketmq.config.clusterName')
  const host = options.host ?? given('server.address') ?? HOST
  const port = options.port ?? values['server.port']
  recordSettingOrigin('server.port, or -p', port)
  const { clock } = platform
  const tls = tlsOfEnvironment()
  await serve({ clock, logging, logger, failureStatus: START_FAILED }, async () => {
    const dashboard = await openDashboard({
      client: { ...credentials, onlyCluster },
      nameServers,
      platform,
      tls: { ...tls, connects: tls.connects || values['rocketmq.config.useTLS'] },
      logger,
      auditFiles: logging.lineFiles('audit-console'),
      host,
      port,
      directory,
      hasLogin: loginRequired,
      isExpected: true,
      userHeader: given('rocketmq.config.userHeader'),
      addressHeader: given('rocketmq.config.addressHeader'),
      proxies: proxies === undefined ? [] : parseNameServers(proxies),
      prometheus: options.prometheus ?? given('rocketmq.config.prometheus'),
      basePath: options.basePath ?? given('server.servlet.context-path')
    })
    return {
      startupLine: `The dashboard is at http://${host.includes(':') ? `[${host}]` : host}:${dashboard.port}`,
      stop: () => dashboard.close()
    }
  })
}, START_FAILED)

function parsePort(text: string): number {
  const port = Number(text)
  if (!Number.isInteger(port) || port < 0 || port > PORT_MAX)
    throw new InvalidArgumentError(`port ${text}: use a whole number from 0 to ${PORT_MAX}`)
  return port
}
