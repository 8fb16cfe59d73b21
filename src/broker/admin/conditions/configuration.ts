import { reasonOf } from '../../../platform/index.ts'
import { timeToLiveMs } from '../../../protocol/index.ts'
import { sharedAddresses } from '../../cluster/registration/clusterGroups.ts'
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
  },
  {
    code: 'LMQ4102',
    name: 'membersMissing',
    severity: 'warning',
    says: 'The group has fewer members than dLegerPeers lists',
    ofGroup: true,
    async find({ listedMembers, term }: MemberContext) {
      if (!term.isActive || listedMembers.rejectsSends) return null
      const ids = new Set([...(await listedMembers.missing()), ...listedMembers.awaited()])
      return [...ids].join(', ') || null
    }
  },
  {
    code: 'LMQ4103',
    name: 'membersAwaited',
    severity: 'critical',
    says: 'Sends are rejected, because this broker ran alone and no other member in dLegerPeers has joined',
    ofGroup: true,
    find({ listedMembers, config, address }: MemberContext) {
      if (!listedMembers.rejectsSends) return null
      const { selfId, rootDirectory } = config.settings
      if (listedMembers.otherGroup !== null)
        return `${listedMembers.otherGroup} has formed the group with another store. To join it without the messages here, stop ${selfId}, rename ${rootDirectory}, and start it`
      const others = listedMembers.awaited()
      const removals = others.map(id => `mqadmin raftRemoveMember -b ${address} -i ${id}`)
      return `start ${others.join(', ')}. If they ran alone too, only one store can stay: to keep that of ${selfId}, stop them, rename their storePathRootDir, and start them. To go on with one copy: ${removals.join(' && ')}`
    }
  },
  {
    code: 'LMQ4104',
    name: 'addressUnusable',
    severity: 'warning',
    says: 'An address of this broker is shared or lost',
    find: (broker: MemberContext) => addressProblems(broker).join('; ') || null
  }
] as const

function addressProblems(broker: MemberContext): string[] {
  const { address, config, store, platform, knownHostAddresses } = broker
  const { publicHost, peers, selfId } = config.settings
  const texts = sharedAddresses(broker)
  const { members } = store.raft.status()
  for (const { id, connected, brokerAddress } of members)
    if (id !== selfId && connected && brokerAddress === address)
      texts.push(`${address} is also advertised by ${id}`)
  // An address that the machine never had may be translated, as for a container.
  const present = platform.network.hostAddresses()
  for (const host of present) knownHostAddresses.add(host)
  for (const host of new Set([publicHost, peers.find(({ id }) => id === selfId)!.host]))
    if (knownHostAddresses.has(host) && !present.includes(host))
      texts.push(`this machine no longer has ${host}`)
  return texts
}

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
  if (reserveMs <= keptMs || cleanFileForcibly !== true) return null
  const key = keptMs > fileReservedMs ? 'tieredStoreFileReservedTime' : 'fileReservedTime'
  return `reserve.time of ${topic.topicName} is ${reserveMs / HOUR_MS} hours, but ${key} keeps messages for only ${keptMs / HOUR_MS} while cleanFileForciblyEnable is true`
}
