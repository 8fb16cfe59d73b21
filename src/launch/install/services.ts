/** Reads the configuration of a machine's services with the code that reads it at their start. */
import process from 'node:process'
import { parseEnv } from 'node:util'
import { readToolCredentials, type ToolCredentials } from '../../admin/index.ts'
import { parseAmqpSettings } from '../../amqp/index.ts'
import { readKeyFile, type Settings } from '../../broker/index.ts'
import { parseMqttSettings } from '../../mqtt/index.ts'
import { NamesrvConfig, namesrvKeys } from '../../namesrv/index.ts'
import {
  checkCertificate,
  checkTls,
  createRealPlatform,
  type Platform,
  readPem,
  readText,
  reasonOf
} from '../../platform/index.ts'
import { inFile } from '../../protocol/index.ts'
import { openBrokerConfig } from '../startup/brokerConfig.ts'
import { readConsoleSettings } from '../startup/consoleSettings.ts'
import {
  commandIo,
  type Environment,
  localPlatform,
  readEnvironment,
  tlsOfEnvironment
} from '../startup/environment.ts'
import { processMemoryBytes } from '../startup/memory.ts'
import { settingsOfFile } from '../startup/proxyStart.ts'
import { readSettingsFile } from '../startup/settingsFiles.ts'
import { assertBrokerIsVerifiable, assertTrustIsChosen } from '../startup/tlsTrust.ts'

/** The machine as its services will see it. */
export interface ThisMachine {
  readonly platform: Platform
  readonly environment: Environment
}

export interface BrokerService {
  readonly kind: 'broker'
  readonly settings: Settings
  /** An account that may read the status of its group. */
  readonly credentials: ToolCredentials
}

export interface ListeningService {
  readonly kind: 'name server' | 'proxy' | 'MQTT gateway' | 'AMQP gateway'
  /** Its bind address; '' for all. */
  readonly host: string
  readonly port: number
}

export type Service = BrokerService | ListeningService | { readonly kind: 'console' }

/**
 * Gives this process the variables of `home`/conf/environment, as systemd gives them to a service.
 * @throws Error that explains an invalid variable or TLS file.
 */
export async function openMachine(home: string): Promise<ThisMachine> {
  const variables = parseEnv(await readText(createRealPlatform().disk, `${home}/conf/environment`))
  Object.assign(process.env, variables, { ROCKETMQ_HOME: home })
  const platform = localPlatform()
  processMemoryBytes(platform.host)
  const tls = tlsOfEnvironment()
  if (tls.mode !== 'disabled') await checkTls(tls)
  if (tls.connects) await checkTls(tls, 'client')
  return { platform, environment: readEnvironment() }
}

/** @throws Error that names the first file with which its service would not start. */
export async function readServices(
  machine: ThisMachine,
  files: readonly string[]
): Promise<Service[]> {
  const services: Service[] = []
  for (const file of files)
    try {
      services.push(await readService(machine, file))
    } catch (error) {
      const reason = reasonOf(error)
      throw new Error(reason.includes(file) ? reason : `${file}: ${reason}`, { cause: error })
    }
  return services
}

async function readService(machine: ThisMachine, file: string): Promise<Service> {
  const { disk } = machine.platform
  const { rocketmqHome, userHome } = machine.environment
  const configFile = `${rocketmqHome}/conf/${file}`
  if (file.endsWith('broker.conf')) return await readBroker(machine, configFile)
  if (file === 'namesrv.conf') {
    const entries = await readSettingsFile(disk, configFile, namesrvKeys)
    const config = NamesrvConfig.parse(entries, { userHome, rocketmqHome, configFile })
    return { kind: 'name server', host: config.bindAddress ?? '', port: config.values.listenPort }
  }
  if (file === 'console.properties') {
    await readConsoleSettings(disk, configFile, userHome)
    return { kind: 'console' }
  }
  assertTrustIsChosen(machine.platform.tls)
  if (file === 'rmq-proxy.json') {
    const settings = await settingsOfFile({ configFile, rocketmqHome }, disk)
    const host = settings.grpcServerBindAddress || settings.bindAddress || ''
    return { kind: 'proxy', host, port: settings.grpcServerPort }
  }
  const text = await readText(disk, configFile)
  if (file === 'mqtt.conf') {
    const { settings } = inFile(configFile, () => parseMqttSettings(text))
    return { kind: 'MQTT gateway', host: settings.bindAddress, port: settings.mqttPort }
  }
  const { settings } = inFile(configFile, () => parseAmqpSettings(text))
  return { kind: 'AMQP gateway', host: settings.bindAddress, port: settings.amqpPort }
}

async function readBroker(
  { platform, environment }: ThisMachine,
  file: string
): Promise<BrokerService> {
  const { disk } = platform
  const { settings, values } = await openBrokerConfig(file, undefined, environment, platform)
  await assertBrokerIsVerifiable(tlsOfEnvironment(), settings.publicHost)
  await readKeyFile(disk, values.secretsKeyPath)
  if (settings.memberTls !== null) {
    const { keyPath, certPath, caPath } = settings.memberTls
    const pair = { key: await readPem(disk, keyPath), cert: await readPem(disk, certPath) }
    const authorities = await readPem(disk, caPath)
    try {
      checkCertificate(pair, authorities, [])
    } catch (error) {
      throw new Error(`${certPath} cannot be used: ${reasonOf(error)}`, { cause: error })
    }
  }
  const credentials = settings.innerCredentials ?? (await readToolCredentials(commandIo(platform)))
  return { kind: 'broker', settings, credentials }
}
