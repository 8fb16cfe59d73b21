/** The name servers, proxies, gateways and consoles that a group expects to run. */
import {
  accessKeyOf,
  compareText,
  type ExpectedServer,
  fieldText,
  isUnavailable,
  MemoryReport,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  response,
  responseTo
} from '../../../../protocol/index.ts'
import type { ClusterContext } from '../../../cluster/context.ts'
import type { CoreContext } from '../../../core/context.ts'
import type { Feature } from '../../../core/feature.ts'
import { kindOf, SERVERS, ServerWatch, SWEEP_MS } from './serverWatch.ts'

/** Maximum number of servers that a finding names. */
const NAMED_MAX = 10
/** An account that does not exist is a stranger's text, and is shown only if it is harmless. */
const PLAIN_ACCOUNT = /^[\w.@-]{1,64}$/

export function expectedServers(broker: ClusterContext): Feature {
  return {
    lead(term) {
      const watch = term.hold(new ServerWatch(broker, term))
      term.periodic(SWEEP_MS, () => watch.sweep().catch(() => {}))
    },
    handlers: () => ({
      REPORT_SERVER(request, { connection }) {
        const { server, stopping } = request.header
        const report = request.body === null ? null : MemoryReport.decode(request.body)
        if (report !== null && report.shares.length > 0) broker.memoryReports.record(report)
        const watch = broker.term.find(ServerWatch)
        // Servers of 0.6.0 omit the field. They never announce a stop, and so are not expected.
        if (watch !== undefined && server !== undefined) {
          const account = broker.gate.signerOf(request)
          const noted = stopping
            ? watch.stopping(server)
            : watch.reported(server, account, connection)
          noted.catch(() => {})
        }
        return response(ResponseCode.SUCCESS)
      },
      LIST_SERVERS: request => responseTo(request, {}, { servers: allServers(broker) }),
      async RETIRE_SERVER(request) {
        const outcome = await broker.term.get(ServerWatch).retire(request.header.server)
        return responseTo(request, { outcome })
      }
    }),
    metrics(families) {
      families.gauge(
        'ledgermq_server_up',
        '0 for a name server, proxy, gateway or console that is missing, stopped or denied, else 1; from the leaders',
        (broker.term.isActive ? allServers(broker) : []).map(({ name, state }) => [
          { server: name },
          Number(!isUnavailable(state))
        ])
      )
    }
  }
}

/** Notes a request that the gate has rejected, if it is the report of a server with an account. */
export function noteDeniedServer(
  { term }: Pick<CoreContext, 'term'>,
  request: RemotingCommand,
  isAuthenticated: boolean
): void {
  const server = request.code === RequestCode.REPORT_SERVER && fieldText(request, 'server')
  const account = accessKeyOf(request)
  // A proxy without an account only relays, and a console may have the account of a team.
  if (!server || account === '' || (isAuthenticated && kindOf(server) === 'console')) return
  term.find(ServerWatch)?.denied(server, PLAIN_ACCOUNT.test(account) ? account : '')
}

/**
 * Describes the unavailable proxies, gateways and consoles; null if there are none, and on a
 * follower. `isOutage` selects those whose clients have no other server of their protocol.
 */
export function unavailableServers(broker: ClusterContext, isOutage: boolean): string | null {
  if (!broker.term.isActive) return null
  const recorded = recordedServers(broker)
  const served = new Set(recorded.flatMap(it => (isUnavailable(it.state) ? [] : kindOf(it.name))))
  const stopsClients = ({ name }: ExpectedServer): boolean =>
    kindOf(name) !== 'console' && !served.has(kindOf(name))
  const found = [
    ...recorded.filter(each => isUnavailable(each.state) && stopsClients(each) === isOutage),
    // Nothing proves that these are servers of the cluster.
    ...(isOutage ? [] : unknownDenied(broker))
  ]
  const texts = found
    .slice(0, NAMED_MAX)
    .map(({ name, account, state }) => `${name}${account && ` (account ${account})`} is ${state}`)
  if (found.length > NAMED_MAX) texts.push(`and ${found.length - NAMED_MAX} more`)
  return texts.join(', ') || null
}

function allServers(broker: ClusterContext): ExpectedServer[] {
  const nameServers = broker.registration.links.map(({ address, failure }) => {
    const isDenied = failure?.startsWith(`code ${ResponseCode.NO_PERMISSION}:`) === true
    const state = failure === null ? 'up' : isDenied ? 'denied' : 'missing'
    return { name: `namesrv@${address}`, account: '', state, sinceMs: 0 }
  })
  return [...nameServers, ...recordedServers(broker), ...unknownDenied(broker)]
}

function recordedServers({ store }: ClusterContext): ExpectedServer[] {
  return Array.from(SERVERS.entries(store.tables), ([name, record]) => ({ name, ...record })).sort(
    (a, b) => compareText(a.name, b.name)
  )
}

function unknownDenied({ term }: ClusterContext): ExpectedServer[] {
  return term.find(ServerWatch)?.unknownDenied ?? []
}
