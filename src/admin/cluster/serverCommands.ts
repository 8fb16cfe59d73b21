/** Commands about the name servers, proxies, gateways and consoles that the brokers expect. */
import { type Admin, anyAddress, type BrokerData, isRejection } from '../../client/index.ts'
import { groupBy, reasonOf } from '../../platform/index.ts'
import {
  compareText,
  type ExpectedServer,
  RequestCode,
  ResponseCode,
  SERVER_STATES,
  type ServerState
} from '../../protocol/index.ts'
import { command } from '../cli/command.ts'
import { CommandError, nullOn } from '../cli/errors.ts'
import { required, value } from '../cli/options.ts'
import { table, timeOr } from '../text/format.ts'
import { callLeader } from './leaders.ts'

const SERVERS = table('%-36s  %-16s  %-8s  %-23s  %s%n', '#Server|#Account|#State|#Since|#Seen By')
const CLUSTER = { clusterName: value('c', 'only this cluster') }

/** Returns whether a condition names servers. Each leader reports it, so tools show it once. */
export function isAboutServers(condition: string): boolean {
  return condition === 'protocolUnserved' || condition === 'serverUnavailable'
}

/** A server in the worst state that any broker group has for it. */
export interface ServerStatus extends Pick<ExpectedServer, 'name' | 'state'> {
  /** The account with which it signs; null if it has none. */
  readonly account: string | null
  /** Time of the last change of the state, ms since 1970; null if it is unknown. */
  readonly sinceMs: number | null
  /** The broker groups that have it in this state. */
  readonly groups: string[]
}

/** Resolves to the servers that these groups expect. `failed` gets each group that is left out. */
export async function serversOf(
  { caller }: Admin,
  groups: readonly BrokerData[],
  failed: (address: string, error: unknown) => void
): Promise<ServerStatus[]> {
  const lists = groups.map(async group => {
    const address = anyAddress(group)
    if (address === null) return []
    const list = await caller
      .query(address, RequestCode.LIST_SERVERS)
      .catch(nullOn(ResponseCode.REQUEST_CODE_NOT_SUPPORTED))
      .catch(error => failed(address, error))
    return (list?.servers ?? []).map(server => ({ ...server, group: group.brokerName }))
  })
  const rank = ({ state }: ExpectedServer): number => SERVER_STATES.indexOf(state as ServerState)
  const byName = groupBy((await Promise.all(lists)).flat(), ({ name }) => name)
  return Array.from(byName.values(), views => {
    const { name, account, state, sinceMs } = views.toSorted((a, b) => rank(b) - rank(a))[0]!
    const agreeing = views.filter(view => view.state === state).map(({ group }) => group)
    return { name, account: account || null, state, sinceMs: sinceMs || null, groups: agreeing }
  }).sort((a, b) => compareText(a.name, b.name))
}

export const listServers = command({
  name: 'listServers',
  description: 'List the name servers, proxies, gateways and consoles that the brokers expect',
  example: '-c RaftCluster',
  options: CLUSTER,
  async *run(context, { clusterName }) {
    const groups = await context.groups(clusterName)
    yield* await serversOf(context.admin, groups, (at, error) =>
      context.omissions.failed(at, error)
    )
  },
  head: SERVERS.head,
  text: ({ name, account, state, sinceMs, groups }) =>
    SERVERS.row(name, account ?? '-', state, timeOr(sinceMs, '-'), groups.join())
})

export const retireServer = command({
  name: 'retireServer',
  description: 'Stop expecting a proxy, gateway or console that is gone for good',
  example: '-s proxy@10.0.0.12:8081',
  options: { server: required('s', 'its name, as listServers shows it'), ...CLUSTER },
  async *run(context, { server, clusterName }) {
    if (server.startsWith('namesrv@'))
      throw new CommandError(
        'the brokers expect the name servers in their namesrvAddr: remove it there, and from the clients'
      )
    const retireAt = async (address: string): Promise<string | undefined> => {
      const reply = await context.admin.caller
        .request(address, RequestCode.RETIRE_SERVER, { server })
        .catch(nullOn(ResponseCode.REQUEST_CODE_NOT_SUPPORTED))
      return reply?.header.outcome
    }
    let isKnown = false
    for (const { brokerName } of await context.groups(clusterName)) {
      const outcome = await callLeader(context, brokerName, retireAt).catch(error => {
        if (isRejection(error, ResponseCode.NO_PERMISSION)) throw error
        context.omissions.add(brokerName, `${brokerName}: ${reasonOf(error)}`)
      })
      if (outcome === 'running') throw new CommandError(`${server} is running: stop it first`)
      if (outcome !== 'retired') continue
      isKnown = true
      yield { server, brokerName }
    }
    context.omissions.assertNone()
    if (!isKnown) throw new CommandError(`no server ${server} is expected: see mqadmin listServers`)
  },
  text: ({ server, brokerName }) => `${brokerName} no longer expects ${server}\n`
})
