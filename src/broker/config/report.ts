import type { Logger } from '../../platform/index.ts'
import type { LiveConfig } from './liveConfig.ts'
import { nearestKey } from './nearestKey.ts'
import { keySpec } from './table.ts'

/** Keys found in many published files that RocketMQ does not know. */
const INERT = [
  'storePathConsumeQueue',
  'storePathIndex',
  'storeCheckpoint',
  'storePathCheckpoint',
  'abortFile',
  'storePathAbort'
]

/**
 * Logs at startup which keys of the file have no effect: a warning for each unknown key, which may
 * be a typo, and for each unsupported feature; one line for all others.
 */
export function reportKeys(config: LiveConfig, logger: Logger): void {
  for (const key of config.unknown) if (!INERT.includes(key)) warnOfUnknown(key, logger)
  const inert = config.unknown.filter(key => INERT.includes(key))
  reportWithoutEffect([...config.withoutEffect, ...inert], logger)
  for (const { name, text, taken } of config.limited)
    logger.warn(`LMQ3033: ${name} = ${text} is out of range: ${taken} is used`)
  reportContradictions(config, logger)
}

/** Logs settings that belong together in RocketMQ's files but mean something else here. */
function reportContradictions({ settings, values }: LiveConfig, logger: Logger): void {
  if (values.aclEnable && values.authenticationEnabled)
    logger.warn(
      'LMQ3034: aclEnable has no effect with authenticationEnabled: only users are checked'
    )
  if (values.dLegerPeers !== '' && !values.enableDLegerCommitLog)
    logger.warn(
      'LMQ3035: dLegerPeers has no effect without enableDLegerCommitLog=true: this broker is in no group'
    )
  const { rootDirectory, logDirectory } = settings
  if (!`${logDirectory}/`.startsWith(`${rootDirectory.replace(/\/+$/, '')}/`))
    logger.warn(
      `LMQ3036: storePathCommitLog = ${logDirectory} has no effect: the log is stored under storePathRootDir, in ${rootDirectory}/raft`
    )
}

function warnOfUnknown(key: string, logger: Logger): void {
  const near = nearestKey(key)
  logger.warn(
    `LMQ3037: Unknown key in the configuration: ${key}${near === null ? '' : `; did you mean ${near}?`}`,
    { key }
  )
}

/** Logs keys with a value that has no effect. */
export function reportWithoutEffect(names: readonly string[], logger: Logger): void {
  const plain: string[] = []
  for (const key of names) {
    const spec = keySpec(key)
    if (spec?.effect === 'missing')
      logger.warn(`LMQ3038: Not supported: ${key}. ${spec.doc}`, { key, as: String(spec.default) })
    else plain.push(key)
  }
  if (plain.length > 0) logger.info('Keys without effect', { keys: plain.join(' ') })
}
