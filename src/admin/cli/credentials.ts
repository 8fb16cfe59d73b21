import { readText, reasonOf } from '../../platform/index.ts'
import { loadYaml } from '../../protocol/index.ts'
import type { CommandIo, ToolCredentials } from './io.ts'

const FILE = 'conf/tools.yml'

/**
 * Returns LEDGERMQ_ACCESS_KEY and LEDGERMQ_SECRET_KEY, else `accessKey` and `secretKey` of
 * conf/tools.yml below ROCKETMQ_HOME (`AclUtils`). As in RocketMQ, a missing or incomplete file
 * means no credentials; an unreadable one is reported on stderr.
 */
export async function readToolCredentials(
  io: Pick<CommandIo, 'env' | 'platform' | 'stderr'>
): Promise<ToolCredentials> {
  const fromEnv = keysOf(io.env['LEDGERMQ_ACCESS_KEY'], io.env['LEDGERMQ_SECRET_KEY'])
  if (fromEnv !== null) return fromEnv
  const path = `${io.env['ROCKETMQ_HOME'] ?? ''}/${FILE}`
  try {
    if (!(await io.platform.disk.exists(path))) return {}
    const text = await readText(io.platform.disk, path)
    const yaml = await loadYaml()
    yaml.check(text, ['accessKey', 'secretKey'])
    const keys = yaml.read(text) as Record<string, unknown> | null
    return keysOf(keys?.['accessKey'], keys?.['secretKey']) ?? {}
  } catch (error) {
    io.stderr(`Requests are not signed: ${path}: ${reasonOf(error)}\n`)
    return {}
  }
}

/** Returns whether there is no account, or only the one with which conf/tools.yml is shipped. */
export function lacksAccount({ accessKey, secretKey }: ToolCredentials): boolean {
  return accessKey === undefined || (accessKey === 'rocketmq2' && secretKey === '12345678')
}

/** Returns null if one of the two is missing. */
function keysOf(access: unknown, secret: unknown): ToolCredentials | null {
  const [accessKey, secretKey] = [String(access ?? '').trim(), String(secret ?? '').trim()]
  return accessKey === '' || secretKey === '' ? null : { accessKey, secretKey }
}
