/** Reads a RocketMQ broker's settings files the way the broker does at startup. */
import { join } from 'node:path'
import type { Disk } from '../../platform/index.ts'
import { parseLenientJson } from '../../protocol/index.ts'
import { SourceError } from './sourceLog.ts'

/** Placeholder for a missing file. */
export const EMPTY_JSON: Buffer = Buffer.from('{}')
const BACKUP = '.bak'
const OFFSETS = 'consumerOffset.json'
/**
 * A broker with enableLmq keeps the offsets of all groups here, and leaves the other file
 * unchanged.
 */
export const LIGHT_OFFSETS = 'lmqConsumerOffset.json'

/** Settings of a RocketMQ broker, as it keeps them in `config/` and sends them to its slaves. */
export interface SettingsFiles {
  /** topics.json. From a running broker, it includes the content of topicQueueMapping.json. */
  readonly topics: Buffer
  readonly mappings: Buffer
  /** subscriptionGroup.json */
  readonly groups: Buffer
  /** consumerOffset.json or lmqConsumerOffset.json */
  readonly offsets: Buffer
  /** delayOffset.json */
  readonly delays: Buffer
  /** messageRequestMode.json */
  readonly modes: Buffer
}

/**
 * Reads a broker's files in `config`, and the name of the one that has its consumer offsets.
 * Rejects with SourceError if the topics are missing: no message would be imported without them.
 */
export async function readSettingsFiles(
  disk: Disk,
  config: string
): Promise<SettingsFiles & { offsetsName: string }> {
  const offsetsName = await offsetsNameOf(disk, config)
  const read = (name: string): Promise<Buffer> => readWithBackup(disk, join(config, name))
  const topics = await read('topics.json')
  if (topics === EMPTY_JSON)
    throw new SourceError(
      `${join(config, 'topics.json')} is missing: specify the storePathRootDir of the RocketMQ broker`
    )
  return {
    topics,
    mappings: await read('topicQueueMapping.json'),
    groups: await read('subscriptionGroup.json'),
    offsets: await read(offsetsName),
    offsetsName,
    delays: await read('delayOffset.json'),
    modes: await read('messageRequestMode.json')
  }
}

/**
 * Reads a file, or its backup if a kill or a power loss has left it missing, empty or partial
 * (`ConfigManager.load`). Resolves to NOTHING if neither exists.
 */
async function readWithBackup(disk: Disk, path: string): Promise<Buffer> {
  let isDamaged = false
  for (const name of [path, path + BACKUP]) {
    if (!(await disk.exists(name))) continue
    const bytes = await disk.readFile(name)
    if (isJson(bytes)) return bytes
    isDamaged = true
  }
  if (!isDamaged) return EMPTY_JSON
  throw new SourceError(
    `${path} is damaged, and ${path}${BACKUP} is not usable either: restore it from a backup or another replica, or delete both to continue without these settings`
  )
}

function isJson(bytes: Buffer): boolean {
  try {
    const value = parseLenientJson(bytes.toString('utf8'))
    return typeof value === 'object' && value !== null
  } catch {
    return false
  }
}

/** Returns the file that the broker has written last: enableLmq may have been changed. */
async function offsetsNameOf(disk: Disk, config: string): Promise<string> {
  const files = await disk.list(config)
  const writtenMs = (prefix: string): number =>
    Math.max(
      0,
      ...files
        .filter(({ name, bytes }) => name.startsWith(prefix) && bytes > 0)
        .map(({ modifiedMs }) => modifiedMs)
    )
  const lightMs = writtenMs(LIGHT_OFFSETS)
  return lightMs > 0 && lightMs >= writtenMs(OFFSETS) ? LIGHT_OFFSETS : OFFSETS
}
