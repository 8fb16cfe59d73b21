import { z } from 'zod'
import {
  availableUpgrade,
  catchUpText,
  figureOf,
  hasNoSpareVoter,
  trafficOf
} from '../../admin/index.ts'
import { type BrokerData, ClientError, compareText, type RaftStatus } from '../../client/index.ts'
import { nullOnCode } from '../../client/parts.ts'
import { FAILED_STATES, failureResponse } from '../failures.ts'
import type { ClusterSource } from '../source.ts'
import { drainResponse, loadDrain } from './drain.ts'
import { loadProxies, proxyRow } from './proxies.ts'

const statsSchema = z.object({
  software: z.enum(['LedgerMQ', 'RocketMQ']),
  version: z.string().describe('such as 0.5.0'),
  startedMs: z.number().nullable().describe('start time, ms since 1970'),
  putTps: z.number().nullable().describe('messages stored per second, over the last ten seconds'),
  getTps: z.number().nullable().describe('messages read per second, over the last ten seconds'),
  putToday: z.number().nullable().describe('messages stored since midnight'),
  putYesterday: z.number().nullable(),
  getToday: z.number().nullable().describe('messages read since midnight'),
  getYesterday: z.number().nullable(),
  utilization: z
    .number()
    .nullable()
    .describe("busy fraction of the broker's thread, over the last ten seconds"),
  deliveryP99Ms: z
    .number()
    .nullable()
    .describe(
      'upper bound of the time from store to delivery for 99 % of the messages, over ten seconds'
    ),
  diskUsed: z.number().nullable().describe("used fraction of the log's disk, 0 to 1")
})
type BrokerStats = z.output<typeof statsSchema>

const MEMBER_STATES = ['up', 'catching up', 'impaired', 'unregistered', ...FAILED_STATES] as const

const member = failureResponse.extend({
  address: z.string().describe('host:port'),
  brokerId: z.int().nullable().describe('null if it is not in the routes: no client finds it'),
  nodeId: z.string().nullable().describe('its dLegerSelfId'),
  role: z.string().nullable().describe('role in the Raft group'),
  behind: z.int().nullable().describe('log entries that the leader has and this one lacks'),
  stats: statsSchema.nullable(),
  state: z
    .enum(MEMBER_STATES)
    .describe(
      'catching up: cannot take part in commits yet. impaired: responds, but does not participate fully. unregistered: no client finds it. untrusted: TLS fails. denied: it rejects the account of the console'
    )
})
/** A broker of a group. Unknown values are null. */
export type Member = z.output<typeof member>

const brokerGroup = z.object({
  cluster: z.string(),
  name: z.string(),
  leader: z.string().nullable().describe('host:port; null if there is no leader'),
  leaderless: z.string().describe('why there is no leader, if a member knows'),
  term: z.int().nullable(),
  featureLevel: z.int().nullable().describe('null if the group reports none'),
  availableFeatureLevel: z.int().nullable().describe('a higher one that can be confirmed now'),
  hasNoSpareVoter: z.boolean().describe('whether the loss of one more voter stops the group'),
  isReadOnly: z.boolean().describe('whether wipeWritePerm has made it read-only in the routes'),
  drain: drainResponse.nullable().describe('null unless it is read-only'),
  members: z.array(member).describe('empty if the group is missing: no name server lists it')
})
export type BrokerGroup = z.output<typeof brokerGroup>

export const clusterResponse = z.object({
  groups: z.array(brokerGroup),
  proxies: z.array(proxyRow)
})
export type Cluster = z.output<typeof clusterResponse>

export async function loadCluster(source: ClusterSource): Promise<Cluster> {
  const { brokers, records } = await source.membership()
  const groups = [...brokers.values()].map(async broker => {
    const [group, drain] = await Promise.all([
      groupOf(source, broker),
      loadDrain(source, broker.brokerName, records.get(broker.brokerName)?.state)
    ])
    return { ...group, isReadOnly: drain !== null, drain }
  })
  return { groups: await Promise.all(groups), proxies: await loadProxies(source) }
}

interface QueriedMember extends Member {
  readonly raft: RaftStatus | null
}

async function groupOf(
  source: ClusterSource,
  broker: BrokerData
): Promise<Omit<BrokerGroup, 'isReadOnly' | 'drain'>> {
  const queried = await Promise.all(
    [...broker.addresses].map(([brokerId, address]) => queryMember(source, brokerId, address))
  )
  const statuses = queried.map(({ raft }) => raft).filter(raft => raft !== null)
  // Without a quorum there is no leader, but each member still knows the others.
  const known = statuses.find(({ role }) => role === 'leader') ?? statuses[0] ?? null
  const members = [
    ...queried.map(({ raft, ...member }) => {
      const reported = known?.members.find(({ brokerAddr }) => brokerAddr === member.address)
      const nodeId = member.nodeId ?? reported?.id ?? null
      const behind = reported === undefined ? null : entriesBehind(reported, known)
      return { ...member, nodeId, behind }
    }),
    ...missing(queried, known)
  ].map(member => withProgress(member, known))
  return {
    cluster: broker.cluster,
    name: broker.brokerName,
    leader: known !== null && known.leaderId === '' ? null : (broker.addresses.get(0) ?? null),
    leaderless: known?.leaderless ?? '',
    term: known?.term ?? null,
    featureLevel: known?.featureLevel ?? null,
    availableFeatureLevel:
      known !== null && availableUpgrade(known) !== null ? known.supportedFeatureLevel! : null,
    hasNoSpareVoter: known !== null && hasNoSpareVoter(known),
    members: members.sort((a, b) => compareText(a.nodeId ?? a.address, b.nodeId ?? b.address))
  }
}

/** Only a leader knows the others' progress, and only once they have responded in its term. */
function entriesBehind(
  member: RaftStatus['members'][number],
  known: RaftStatus | null
): number | null {
  const isKnown = known?.role === 'leader' && (member.connected || member.matchIndex > 0)
  return isKnown ? member.lagEntries : null
}

/** Corrects the state of a member that responds, but that the leader cannot count for commits. */
function withProgress(member: Member, known: RaftStatus | null): Member {
  const reported = known?.members.find(({ id, connected }) => id === member.nodeId && connected)
  if (reported?.catchUpPercent === undefined || FAILED_STATES.some(state => state === member.state))
    return member
  const problem = [member.problem, catchUpText(reported)].filter(Boolean).join('; ')
  return { ...member, state: 'catching up', problem }
}

/** Returns members of the Raft group that name servers have evicted for missing heartbeats. */
function missing(queried: readonly QueriedMember[], known: RaftStatus | null): Member[] {
  const ids = new Set(queried.map(({ raft }) => raft?.selfId))
  return (known?.members ?? [])
    .filter(({ id }) => !ids.has(id))
    .filter(({ brokerAddr }) => !queried.some(({ address }) => address === brokerAddr))
    .map(
      (member): Member => ({
        address: member.brokerAddr,
        brokerId: null,
        nodeId: member.id,
        role: member.role,
        behind: entriesBehind(member, known),
        stats: null,
        state: member.connected ? 'unregistered' : 'unreachable',
        problem: '',
        remedy: ''
      })
    )
}

async function queryMember(
  source: ClusterSource,
  brokerId: number,
  address: string
): Promise<QueriedMember> {
  const unknown = { address, brokerId, behind: null }
  try {
    // RocketMQ's own brokers have no Raft status.
    const [info, raft] = await Promise.all([
      source.runtimeStats(address),
      source.admin.brokers.raftStatus(address).catch(nullOnCode('REFUSED'))
    ])
    const problem = raft?.trouble ?? ''
    const state = problem === '' ? 'up' : 'impaired'
    const { selfId: nodeId = null, role = null } = raft ?? {}
    return { ...unknown, nodeId, role, stats: statsOf(info), state, problem, remedy: '', raft }
  } catch (error) {
    const nothing = { nodeId: null, role: null, stats: null, raft: null }
    const failure = await source.sources.explain(error)
    const hasResponded = error instanceof ClientError && error.code === 'REFUSED'
    const state = hasResponded && failure.state === 'unreachable' ? 'impaired' : failure.state
    return { ...unknown, ...nothing, ...failure, state }
  }
}

/** Reads the statistics from GET_BROKER_RUNTIME_INFO. */
function statsOf(info: ReadonlyMap<string, string>): BrokerStats {
  return {
    ...trafficOf(info),
    software: info.has('ledgermqVersion') ? 'LedgerMQ' : 'RocketMQ',
    version:
      info.get('ledgermqVersion') ??
      info.get('brokerVersionDesc')?.replace(/^V/, '').replaceAll('_', '.') ??
      '',
    startedMs: figureOf(info, 'bootTimestamp'),
    utilization: figureOf(info, 'eventLoopUtilization'),
    deliveryP99Ms: figureOf(info, 'deliveryLatency99') || null,
    diskUsed: figureOf(info, 'commitLogDiskRatio')
  }
}
