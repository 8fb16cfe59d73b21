import { reasonOf } from '../../platform/index.ts'
import { loadYaml } from '../../protocol/index.ts'
import type { CommandIo, ToolCredentials } from './io.ts'

const FILE = 'conf/tools.yml'

/**
 * Reads `accessKey` and `secretKey` from conf/tools.yml below ROCKETMQ_HOME (`AclUtils`). As in
 * RocketMQ, a missing or incomplete file means no credentials; an unreadable one is reported on
 * stderr.
 */
export async function readToolCredentials(
  io: Pick<CommandIo, 'env' | 'platform' | 'stderr'>
): Promise<ToolCredentials> {
  const path = `${io.env['ROCKETMQ_HOME'] ?? ''}/${FILE}`
  try {
    if (!(await io.platform.disk.exists(path))) return {}
    const text = (await io.platform.disk.readFile(path)).toString('utf8')
    const keys = (await loadYaml()).read(text) as Record<string, unknown> | null
    const accessKey = String(keys?.['accessKey'] ?? '').trim()
    const secretKey = String(keys?.['secretKey'] ?? '').trim()
    return accessKey === '' || secretKey === '' ? {} : { accessKey, secretKey }
  } catch (error) {
    io.stderr(`Requests are not signed: ${path}: ${reasonOf(error)}\n`)
    return {}
  }
}
