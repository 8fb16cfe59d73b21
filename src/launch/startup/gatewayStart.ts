import { join } from 'node:path'
import { Command } from 'commander'
import { isRejection } from '../../client/index.ts'
import {
  disableParallelScavenge,
  type Logger,
  type Platform,
  readText,
  reasonOf
} from '../../platform/index.ts'
import { inFile, loadZstd, ResponseCode } from '../../protocol/index.ts'
import { openLogging, readEnvironment, serverPlatform } from './environment.ts'
import { main, serve } from './lifetime.ts'
import { manageMemory, withMemoryPart } from './memory.ts'
import { programOptions } from './programOptions.ts'
import { assertPortsFree } from './settingOrigins.ts'
import { assertTrustIsChosen } from './tlsTrust.ts'

const START_FAILED = 255

interface Options {
  configFile?: string
  namesrvAddr?: string
}

interface Gateway {
  readonly port: number
  start(): Promise<void>
  stop(): Promise<void>
}

/** The protocol-specific parts of a gateway program. */
export interface GatewayProgram<Settings extends { namesrvAddr?: string | undefined }> {
  /** Name of the command. */
  readonly name: string
  readonly protocol: string
  readonly description: string
  /** Name of its file in `conf`. */
  readonly file: string
  /** Throws ConfigError for an invalid line or value. */
  parse(text: string): { settings: Settings; ignored: readonly string[] }
  readonly ports: readonly (keyof Settings & string)[]
  create(start: {
    readonly nameServers: string
    readonly settings: Settings
    readonly platform: Platform
    readonly logger: Logger
  }): Promise<Gateway>
}

/** Runs a gateway until the process receives a stop signal. */
export async function runGateway<Settings extends { namesrvAddr?: string | undefined }>(
  program: GatewayProgram<Settings>
): Promise<void> {
  await main(async () => {
    const options = programOptions<Options>(
      new Command(program.name)
        .description(program.description)
        .option('-c, --configFile <file>', `Properties file. Default: conf/${program.file}`)
        .option('-n, --namesrvAddr <addresses>', 'Name servers, separated by ";"')
    )
    disableParallelScavenge()
    const environment = readEnvironment()
    const logging = openLogging(environment)
    const logger = logging.logger(program.protocol.toLowerCase())
    const platform = withMemoryPart(await serverPlatform(logger), 'gateway')
    assertTrustIsChosen(platform.tls)
    manageMemory(platform.host, ['gateway'], logger)
    await loadZstd()
    const { clock, disk, network } = platform
    const defaultFile = join(environment.rocketmqHome, 'conf', program.file)
    const file = options.configFile ?? ((await disk.exists(defaultFile)) ? defaultFile : null)
    const text = file === null ? '' : await readText(disk, file)
    const { settings, ignored } = inFile(file ?? '', () => program.parse(text))
    const nameServers = options.namesrvAddr ?? settings.namesrvAddr ?? environment.namesrvAddress
    if (nameServers === undefined)
      throw new Error(
        'No name server is configured: use -n, namesrvAddr in the file, or NAMESRV_ADDR.'
      )
    if (ignored.length > 0)
      logger.warn('LMQ7003: Gateway settings have no effect', { keys: ignored.join(' ') })
    const ports = program.ports.map(setting => ({ setting, port: Number(settings[setting]) }))
    await assertPortsFree(network, ports)
    await serve({ clock, logging, logger, failureStatus: START_FAILED }, async () => {
      const gateway = await program.create({ nameServers, settings, platform, logger })
      await gateway.start().catch((error: unknown) => {
        if (!isRejection(error, ResponseCode.NO_PERMISSION)) throw error
        throw new Error(
          `The brokers reject this gateway: ${reasonOf(error)} Set accessKey and secretKey in ${file ?? defaultFile}.`,
          { cause: error }
        )
      })
      return {
        startupLine: `The ${program.protocol} gateway is up on port ${gateway.port}`,
        stop: () => gateway.stop()
      }
    })
  }, START_FAILED)
}
