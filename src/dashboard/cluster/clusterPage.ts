import { html } from 'hono/html'
import { z } from 'zod'
import { failureText, stateCell } from '../failures.ts'
import { type Html, page, type View } from '../page.ts'
import { isText } from '../texts/texts.ts'
import {
  actionLink,
  duration,
  number,
  numberColumn,
  percent,
  table,
  UNKNOWN,
  withCommands
} from '../views/html.ts'
import { attentionList, attentionResponse, loadAttention } from './attention.ts'
import {
  type BrokerGroup,
  type Cluster,
  clusterResponse,
  loadCluster,
  type Member
} from './cluster.ts'
import { drainSection } from './drain.ts'
import type { ProxyRow } from './proxies.ts'
import { loadServers, serverRow, serverTable } from './servers.ts'

/** Brokers report the bound of a bucket. The one after this also stands for all longer times. */
const LATENCY_BOUND_MS_MAX = 60_000

export const CLUSTER_PAGE = page({
  path: '/',
  summary: 'What needs attention, and broker groups with their members',
  response: clusterResponse.extend({ attention: attentionResponse, servers: z.array(serverRow) }),
  load: async source => {
    const [cluster, attention, servers] = await Promise.all([
      loadCluster(source),
      loadAttention(source),
      loadServers(source)
    ])
    return { ...cluster, attention, servers }
  },
  show: ({ groups, proxies, attention, servers }, view) => ({
    title: view.translate('Cluster'),
    body: html`${attentionList(attention, outages({ groups, proxies }, view), view)}
${upgrades(groups, view).map(text => html`<p class="notice held">${withCommands(text)}</p>`)}
${groups.map(group => brokerGroup(group, view))}
${serverTable(servers, view)}
${proxies.length === 0 ? '' : proxyTable(proxies, view)}`
  })
})

/** Returns a sentence for each member, group and proxy that is not fully up. */
function outages({ groups, proxies }: Cluster, { translate }: View): string[] {
  const texts =
    groups.length > 0 ? [] : [translate('No broker is registered with the name servers.')]
  for (const { name, leader, members, hasNoSpareVoter, drain } of groups) {
    if (members.length === 0) texts.push(translate('The broker group {0} is missing.', name))
    else if (leader === null) texts.push(translate('{0} has no leader.', name))
    for (const { nodeId, address, state } of members)
      if (state !== 'up')
        texts.push(translate('{0} of {1} is {2}.', nodeId ?? address, name, translate(state)))
    if (hasNoSpareVoter) texts.push(translate('{0} stops if one more voter is lost.', name))
    if (drain?.state === 'draining' || (drain?.left ?? 0) > 0)
      texts.push(translate('The drain of {0} is not finished.', name))
  }
  for (const { address, state } of proxies)
    if (state !== 'up') texts.push(translate('The proxy {0} is {1}.', address, translate(state)))
  return texts
}

/** Returns a sentence for each cluster whose upgrade has begun, and is not confirmed. */
function upgrades(groups: readonly BrokerGroup[], { translate }: View): string[] {
  return [...new Set(groups.map(({ cluster }) => cluster))].flatMap(cluster => {
    const own = groups.filter(group => group.cluster === cluster)
    const counts = new Map<string, number>()
    for (const { stats } of own.flatMap(({ members }) => members))
      if (stats?.software === 'LedgerMQ')
        counts.set(stats.version, 1 + (counts.get(stats.version) ?? 0))
    const versions = Array.from(counts, ([version, count]) => `${count} × ${version}`).join(', ')
    if (counts.size > 1)
      return translate('An upgrade of {0} is under way. Its members: {1}.', cluster, versions)
    return own.flatMap(({ name, availableFeatureLevel: level }) =>
      level === null
        ? []
        : translate(
            '{0} supports feature level {1}. Run mqadmin upgradeFeatureLevel when you no longer need a downgrade.',
            name,
            level
          )
    )
  })
}

function brokerGroup(group: BrokerGroup, view: View): Html {
  const { cluster, name, term, leader, leaderless, members, featureLevel } = group
  const { translate } = view
  // Without a leader, a group cannot change its members.
  const mayChange = view.mayChange && term !== null && leader !== null
  return html`<section><div class="title"><h2>${cluster} / ${name}</h2>
<div class="links">${mayChange ? actionLink(view, 'addMember', 'Add member', { broker: name }) : ''}</div></div>
<p>${leader === null ? html`<strong class="bad">${translate('No leader')}</strong>` : translate('Led by {0}', leader)}${term === null ? '' : html`, ${translate('term {0}', term)}`}${featureLevel === null ? '' : html`, ${translate('feature level {0}', featureLevel)}`}${leaderless === '' ? '' : `: ${leaderless}`}</p>
${table(view, { rows: members, empty: 'No broker is registered with the name servers.' }, [
  { title: 'Node', of: ({ nodeId, brokerId }) => nodeId ?? String(brokerId ?? UNKNOWN) },
  { title: 'State', of: member => state(member, view) },
  { title: 'Address', of: member => addressLink(member, view) },
  numberColumn('Entries behind', ({ behind }) => behind),
  numberColumn('In/s', ({ stats }) => stats?.putTps),
  numberColumn('Out/s', ({ stats }) => stats?.getTps),
  numberColumn('In today', ({ stats: f }) => days(f?.putToday, f?.putYesterday, view)),
  numberColumn('Out today', ({ stats: f }) => days(f?.getToday, f?.getYesterday, view)),
  numberColumn('Delivery p99, ms', ({ stats }) => latencyBound(stats?.deliveryP99Ms)),
  numberColumn('Busy', ({ stats }) => percent(stats?.utilization)),
  numberColumn('Disk', ({ stats }) => percent(stats?.diskUsed)),
  ...(mayChange
    ? [{ title: 'Actions' as const, of: (member: Member) => memberLinks(member, group, view) }]
    : [])
])}${group.drain === null ? '' : drainSection(name, group.drain, view)}</section>`
}

function proxyTable(proxies: readonly ProxyRow[], view: View): Html {
  const { translate } = view
  return table(view, { title: 'Proxies', rows: proxies, empty: 'No proxies.' }, [
    { title: 'Address', of: ({ address }) => address },
    { title: 'State', of: proxy => stateCell(proxy, translate) },
    numberColumn('Response time, ms', ({ answerMs }) => answerMs)
  ])
}

/** Links to the broker, with its version and uptime. */
function addressLink({ address, brokerId, stats }: Member, view: View): Html {
  if (brokerId === null) return html`<span class="whole">${address}</span>`
  const uptime = duration(stats?.startedMs ? Math.max(0, view.nowMs - stats.startedMs) : null, view)
  return html`<a class="whole" href="${view.to(`/brokers/${encodeURIComponent(address)}`)}">${address}</a>
${stats === null ? '' : html`<small>${stats.software} ${stats.version}</small><small>${view.translate('uptime {0}', uptime)}</small>`}`
}

function latencyBound(ms: number | null | undefined): string {
  if (!ms) return UNKNOWN
  return ms > LATENCY_BOUND_MS_MAX ? `> ${number(LATENCY_BOUND_MS_MAX)}` : `≤ ${number(ms)}`
}

function days(
  today: number | null | undefined,
  before: number | null | undefined,
  { translate }: View
): Html {
  return html`${number(today)}<small>${translate('yesterday {0}', number(before))}</small>`
}

function memberLinks({ nodeId, role, state }: Member, { name }: BrokerGroup, view: View): Html {
  if (nodeId === null) return html``
  const member = { broker: name, node: nodeId }
  const mayLead = role === 'follower' && state === 'up'
  return html`${mayLead ? actionLink(view, 'transferLeadership', 'Make leader', member) : ''}${actionLink(view, 'removeMember', 'Remove', member)}`
}

function state({ state, role, problem, remedy }: Member, { translate }: View): Html {
  const kind = state === 'up' ? 'good' : 'bad'
  return html`<span class="whole"><strong class="${kind}">${translate(state)}</strong>${role === null ? '' : html`, ${isText(role) ? translate(role) : role}`}</span>${problem === '' ? '' : html`<small>${failureText({ problem, remedy }, translate)}</small>`}`
}
