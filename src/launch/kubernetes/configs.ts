/**
 * Validates a release's configuration files before Helm applies them. Running pods mount the same
 * Secrets, so an invalid file would also stop every old pod that restarts.
 */
import type { CommandContext } from '../../admin/index.ts'
import { configKeys, LiveConfig } from '../../broker/index.ts'
import { NamesrvConfig, namesrvKeys } from '../../namesrv/index.ts'
import { type Platform, reasonOf } from '../../platform/index.ts'
import { ConfigError, readSettings } from '../../protocol/index.ts'

const HOME = '/home/rocketmq'
const VOLUME = `${HOME}/store`
/** Stands for the lines that start.sh adds in each pod. */
const MEMBER = 'dLegerSelfId=n0\ndLegerPeers=n0-a:40911;n1-b:40911;n2-c:40911\nbrokerIP1=10.0.0.1'

/** A part's configuration file, as `ledgermq.configs` of the chart's templates writes it. */
export interface ConfigFile {
  readonly part: keyof typeof VALIDATORS
  /** Name of the part in the chart's values, such as `brokers`. */
  readonly value: string
  readonly text: string
  /** Keys that the pod reads from Secrets when it starts. Helm writes null for an empty list. */
  readonly secretKeys: readonly string[] | null
}

const ignored = (keys: readonly string[]): string[] => keys.map(key => `${key} has no effect`)

/** Each returns the warnings about a file, and throws if the file is invalid. */
const VALIDATORS = {
  broker: validateBroker,
  namesrv: async (text: string) =>
    NamesrvConfig.parse(readSettings(text, namesrvKeys), { userHome: HOME, rocketmqHome: HOME })
      .warnings,
  proxy: async (text: string) =>
    ignored((await import('../../proxy/index.ts')).parseProxySettings(text).ignored),
  mqtt: async (text: string) =>
    ignored((await import('../../mqtt/index.ts')).parseMqttSettings(text).ignored),
  amqp: async (text: string) =>
    ignored((await import('../../amqp/index.ts')).parseAmqpSettings(text).ignored)
}

async function validateBroker(text: string, platform: Platform): Promise<readonly string[]> {
  const entries = readSettings(`${text}\n${MEMBER}`, configKeys)
  const { settings, unknown } = new LiveConfig(entries, {}, platform)
  const isOnVolume = (path: string): boolean => `${path}/`.startsWith(`${VOLUME}/`)
  const rules: [boolean, string][] = [
    [settings.listenPort === 10911, "listenPort must be 10911, the port of the chart's Services"],
    [settings.httpPort === 10913, "httpPort must be 10913, the port of the chart's probes"],
    [settings.part === 'member', 'enableDLegerCommitLog must be true'],
    [isOnVolume(settings.rootDirectory), `storePathRootDir must be on the volume, ${VOLUME}`]
  ]
  const problems = rules.filter(([holds]) => !holds).map(([, problem]) => problem)
  if (problems.length > 0) throw new ConfigError(problems)
  return ignored(unknown)
}

/**
 * Validates the files in the variable LEDGERMQ_CONFIGS, and prints their warnings.
 * @throws Error with all problems.
 */
export async function validateConfigs(context: CommandContext): Promise<void> {
  const files = JSON.parse(context.io.env['LEDGERMQ_CONFIGS'] ?? '[]') as ConfigFile[]
  const problems: string[] = []
  for (const { part, value, text, secretKeys } of files) {
    try {
      for (const warning of await VALIDATORS[part](text, context.platform))
        context.note('WARNING: %s.config: %s%n', value, warning)
    } catch (error) {
      // The Secrets may not exist yet, so a problem that involves one of their keys proves nothing.
      const definiteProblems = (
        error instanceof ConfigError ? error.problems : [reasonOf(error)]
      ).filter(problem => !secretKeys?.some(key => problem.includes(key)))
      problems.push(...definiteProblems.map(problem => `${value}.config: ${problem}`))
    }
  }
  if (problems.length > 0) throw new Error(`${problems.join('; ')}. Nothing was changed.`)
}
