/** Warnings of the check: findings that do not prevent a live migration. */
import { keySpec } from '../../broker/index.ts'
import { SAMPLE_SECRET_KEYS, timeToLiveMs, topicKindOf } from '../../protocol/index.ts'
import type { SharedSettings } from '../files/sourceSettings.ts'
import { hasPlainAcl, type PlainAcl } from '../live/accounts.ts'
import { hasController } from '../live/controller.ts'
import { POPS_IN_ROCKSDB } from '../live/loggedPops.ts'
import { namesText } from '../verify/findings.ts'
import { type findClients, isLedger } from './inspection.ts'
import { ACL_FILE, inheritedSettings } from './memberFiles.ts'

/** The new group has no such settings, but the migration handles a RocketMQ that has. */
const MIGRATED = ['enableControllerMode', 'storeType', 'timerStopEnqueue']

export function settingWarnings(settings: ReadonlyMap<string, string>): string[] {
  const warnings: string[] = []
  for (const [key, value] of settings) {
    const spec = keySpec(key)
    if (MIGRATED.includes(key)) continue
    if (spec?.effect === 'missing' && ![String(spec.default), ''].includes(value.trim()))
      warnings.push(`${key}=${value} is not supported. ${spec.doc}`)
  }
  if (settings.get(POPS_IN_ROCKSDB) === 'true')
    warnings.push(
      `The cutover sets ${POPS_IN_ROCKSDB} to false, to move the POP messages in flight to the log. It stays false if the cutover fails or is rolled back`
    )
  if (settings.get('flushDiskType') === 'ASYNC_FLUSH')
    warnings.push(
      'RocketMQ has flushDiskType=ASYNC_FLUSH. The new group syncs its disks before it acknowledges a send, unless you add that line'
    )
  if (
    settings.get('brokerRole') === 'SYNC_MASTER' &&
    !isLedger(settings) &&
    !hasController(settings)
  )
    warnings.push(
      'A SYNC_MASTER counts the copy as a slave. If it has no other, sends get FLUSH_SLAVE_TIMEOUT or SLAVE_NOT_AVAILABLE while the copy is behind'
    )
  if (inheritedSettings(settings).every(([key]) => key !== 'namesrvAddr'))
    warnings.push('RocketMQ reports no namesrvAddr: add it to the new files')
  return warnings
}

export function accountWarnings(
  settings: ReadonlyMap<string, string>,
  acl: PlainAcl | null
): string[] {
  if (!hasPlainAcl(settings)) return []
  if (acl === null)
    return [
      `RocketMQ does not report its accounts: copy its ${ACL_FILE} and conf/acl to the same paths below the new files' directory`
    ]
  const weak = acl.accounts.filter(({ secretKey }) => SAMPLE_SECRET_KEYS.includes(secretKey ?? ''))
  if (weak.length === 0) return []
  const names = namesText(weak.map(({ accessKey }) => accessKey))
  return [
    `These accounts of RocketMQ have the sample secret key, which everybody knows: ${names}. The new group rejects them from other machines, so change their keys before you move their clients`
  ]
}

/** Returns the reasons for which `migrate rollback` would reject a group with this content. */
export function rollbackProblems(
  settings: ReadonlyMap<string, string>,
  shared: SharedSettings | null,
  orderedTopics: ReadonlySet<string>
): string[] {
  const topics = [...(shared?.topics.values() ?? [])]
  const special = topics
    .filter(topic => !['ordinary', 'internal'].includes(topicKindOf(topic)))
    .map(topic => `${topic.topicName} (${topicKindOf(topic)})`)
  const ordered = [...orderedTopics].filter(topic => shared?.topics.has(topic))
  const problems: string[] = []
  if (special.length > 0) problems.push(`these topics are not ordinary: ${namesText(special)}`)
  if (ordered.length > 0)
    problems.push(`these topics must first leave ORDER_TOPIC_CONFIG: ${namesText(ordered)}`)
  if (settings.get('enableLmq') === 'true')
    problems.push('light message queues (enableLmq=true) must first be drained and deleted')
  return problems
}

export function topicWarnings({ topics }: SharedSettings): string[] {
  const expiring = [...topics.values()].filter(topic => timeToLiveMs(topic) > 0)
  if (expiring.length === 0) return []
  return [
    `After the cutover, consumers skip messages that are older than reserve.time in these topics. To prevent that, remove the attribute: ${namesText(expiring.map(({ topicName }) => topicName))}`
  ]
}

export function clientWarnings({
  untested,
  broadcasting
}: Awaited<ReturnType<typeof findClients>>): string[] {
  const warnings: string[] = []
  if (untested.length > 0)
    warnings.push(
      `The cutover was tested with Java clients, not with ${untested.join(', ')}: see docs/start/clients.md`
    )
  if (broadcasting.length > 0)
    warnings.push(
      `These groups broadcast, so a rollback cannot adjust their offsets: ${namesText(broadcasting)}`
    )
  return warnings
}
