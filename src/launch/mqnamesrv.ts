import { Command } from 'commander'
import { defaultKvConfigPath, NameServer, NamesrvConfig, namesrvKeys } from '../namesrv/index.ts'
import { openLogging, readEnvironment, serverPlatform } from './startup/environment.ts'
import { main, serve } from './startup/lifetime.ts'
import { manageMemory, withMemoryPart } from './startup/memory.ts'
import { programOptions } from './startup/programOptions.ts'
import { recordSettingOrigin } from './startup/settingOrigins.ts'
import { readSettingsFile } from './startup/settingsFiles.ts'

/** RocketMQ's exit status for a failed start, -3. */
const START_FAILED = 253
const ACCOUNTS = ['initAuthenticationUser', 'innerClientAuthenticationCredentials'] as const

interface Options {
  configFile?: string
  printConfigItem?: boolean
}

await main(async () => {
  const options = programOptions<Options>(
    new Command('mqnamesrv')
      .description('Runs a name server, from which clients learn the addresses of brokers')
      .option('-c, --configFile <file>', 'Name server config properties file')
      .option('-n, --namesrvAddr <addresses>', 'Ignored; accepted for compatibility')
      .option('-p, --printConfigItem', 'Print all config items and exit')
      // As in RocketMQ: guides append `autoCreateTopicEnable=true` to the options.
      .allowExcessArguments()
  )
  const environment = readEnvironment()
  const logging = openLogging(environment)
  const logger = logging.logger('namesrv')
  const platform = withMemoryPart(await serverPlatform(logger), 'nameServer')
  const entries = await readSettingsFile(platform.disk, options.configFile, namesrvKeys, {
    name: 'kvConfigPath',
    marker: '',
    pathOf: value => value ?? defaultKvConfigPath(environment.userHome),
    formerEncoding: 'latin1'
  })
  if (options.configFile !== undefined)
    console.log(`load config properties file OK, ${options.configFile}`)
  const config = NamesrvConfig.parse(entries, {
    userHome: environment.userHome,
    rocketmqHome: environment.rocketmqHome,
    configFile: options.configFile
  })
  if (options.printConfigItem === true) {
    for (const [key, value] of config.shownEntries()) console.log(`${key}=${value}`)
    return
  }
  const missing = ACCOUNTS.filter(key => config.values[key] === '')
  if (missing.length === 1)
    logger.warn(`LMQ7045: Only one account may change routes: ${missing[0]} is not set`)
  manageMemory(platform.host, ['nameServer'], logger)
  const { clock } = platform
  await serve({ clock, logging, logger, failureStatus: START_FAILED }, async () => {
    const server = new NameServer(config, platform, logger, logging.lineFiles('audit-namesrv'))
    recordSettingOrigin('listenPort', config.values.listenPort)
    await server.start()
    return {
      startupLine: 'The Name Server boot success. serializeType=JSON',
      stop: async () => {
        await server.stop()
        logger.info('name server stopped')
      }
    }
  })
}, START_FAILED)
