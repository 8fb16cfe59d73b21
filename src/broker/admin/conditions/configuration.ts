import { reasonOf } from '../../../platform/index.ts'
import { DLQ_PREFIX, timeToLiveMs } from '../../../protocol/index.ts'
import { keyWarnings, type LiveConfig, settingDifferences } from '../../config/index.ts'
import type { MemberContext } from '../context.ts'

const HOUR_MS = 3_600_000
/** Maximum number of topics in a finding. */
const LISTED_TOPICS_MAX = 3
/** Time in which a change for all members reaches them, and they report it, ms. */
const CHANGE_REPORTED_MS = 3_000

/** The conditions that compare what runs with what was configured. */
export const configurationConditions = [
  {
    code: 'LMQ4100',
    name: 'settingIgnored',
    severity: 'warning',
    says: 'A setting has no effect',
    async find({ config, store, term }: MemberContext) {
      const topics = term.isActive ? [...store.tables.topics.values()] : []
      const shortened = topics.flatMap(topic => reserveTimeProblem(topic, config) ?? [])
      const texts = [...(await fileProblems(config)), ...shortened.slice(0, LISTED_TOPICS_MAX)]
      return texts.join('; ') || null
    }
  },
  {
    code: 'LMQ4101',
    name: 'settingsDiffer',
    severity: 'warning',
    says: 'Settings differ between the members of the group',
    ofGroup: true,
    find({ config, store, platform }: MemberContext) {
      const { counter, timestampMs } = config.version
      const unchangedMs = Math.abs(platform.clock.wallMs() - timestampMs)
      if (counter > 0 && unchangedMs < CHANGE_REPORTED_MS) return null
      const { selfId, membership, peers } = store.raft.status()
      const self = { id: selfId, voter: membership === 'voter', settings: config.shared }
      const others = peers.filter(({ connected, settings }) => connected && settings !== '')
      return settingDifferences(self, others).join('; ') || null
    }
  }
] as const

async function fileProblems(config: LiveConfig): Promise<string[]> {
  try {
    const configured = await config.configured()
    // The log has the members, so a new list needs no restart.
    const pending = configured.pending.filter(name => name !== 'dLegerPeers').join(', ')
    const warnings = keyWarnings(configured)
    return pending === '' ? warnings : [...warnings, `${pending}: takes effect after a restart`]
  } catch (error) {
    return [`the next start would fail: ${reasonOf(error).replaceAll('\n', '; ')}`]
  }
}

/** Explains that retention deletes a topic's messages before its time to live ends; else null. */
export function reserveTimeProblem(
  topic: NonNullable<Parameters<typeof timeToLiveMs>[0]>,
  { settings }: LiveConfig
): string | null {
  const { tiered, tieredReservedMs, fileReservedMs, cleanFileForcibly } = settings
  const keptMs = Math.max(fileReservedMs, tiered === null ? 0 : tieredReservedMs)
  const reserveMs = timeToLiveMs(topic)
  if (reserveMs <= keptMs) return null
  // Dead letters outlive retention.
  if (topic.topicName.startsWith(DLQ_PREFIX) && cleanFileForcibly !== true) return null
  const key = keptMs > fileReservedMs ? 'tieredStoreFileReservedTime' : 'fileReservedTime'
  return `reserve.time of ${topic.topicName} is ${reserveMs / HOUR_MS} hours, but ${key} keeps messages for only ${keptMs / HOUR_MS}`
}
