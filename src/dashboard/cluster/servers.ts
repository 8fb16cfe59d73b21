/** The name servers, proxies, gateways and consoles that the brokers expect. */
import { html } from 'hono/html'
import { z } from 'zod'
import { retireServer, serversOf } from '../../admin/index.ts'
import { isUnavailable, SERVER_STATES } from '../../protocol/index.ts'
import { action, commandLine, nameField } from '../action.ts'
import { NotFoundError, TextError } from '../errors.ts'
import type { Html, View } from '../page.ts'
import type { ClusterSource } from '../source.ts'
import { isText } from '../texts/texts.ts'
import { actionLink, noWrap, table, time, UNKNOWN } from '../views/html.ts'

export const serverRow = z.object({
  name: z.string().describe('kind and address, such as proxy@10.0.0.11:8081'),
  account: z.string().nullable().describe('the account with which it signs; null if it has none'),
  state: z.string().describe(`the worst that a broker group has: ${SERVER_STATES.join(', ')}`),
  sinceMs: z.number().nullable().describe('time of the last change of the state, ms since 1970'),
  groups: z.array(z.string()).describe('the broker groups that have it in this state')
})
export type ServerRow = z.output<typeof serverRow>

/** Leaves out the groups that do not respond, which the page reports by themselves. */
export async function loadServers(source: ClusterSource): Promise<ServerRow[]> {
  const { brokers } = await source.clusters()
  return await serversOf(source.admin, [...brokers.values()], () => {})
}

/** The brokers expect a name server for as long as their settings name it. */
function isRetirable({ name, state }: ServerRow): boolean {
  return state !== 'up' && !name.startsWith('namesrv@')
}

export function serverTable(servers: readonly ServerRow[], view: View): Html | string {
  if (servers.length === 0) return ''
  const stateOf = ({ state }: ServerRow): Html =>
    html`<strong class="${isUnavailable(state) ? 'bad' : 'good'}">${isText(state) ? view.translate(state) : state}</strong>`
  const retireLink = (row: ServerRow): Html | string =>
    isRetirable(row) ? actionLink(view, 'retireServer', 'Retire', { server: row.name }) : ''
  const mayRetire = view.mayChange && servers.some(isRetirable)
  return table(view, { title: 'Servers', rows: servers, empty: 'No proxies.' }, [
    { title: 'Server', of: ({ name }) => noWrap(name) },
    { title: 'State', of: stateOf },
    { title: 'Account', of: ({ account }) => account ?? UNKNOWN },
    { title: 'Since', of: ({ sinceMs }) => time(sinceMs) },
    ...(mayRetire ? [{ title: 'Actions' as const, of: retireLink }] : [])
  ])
}

export const retireServerAction = action({
  name: 'retireServer',
  title: 'Retire server',
  fields: z.object({ server: nameField('Server') }),
  isComplete: true,
  effect: async ({ server }, { source, translate }) => {
    const found = (await loadServers(source)).find(({ name }) => name === server)
    if (found === undefined) throw new NotFoundError('No server {0}', [server])
    if (!isRetirable(found)) throw new TextError('{0} is running, or is a name server', [server])
    return [translate('The brokers no longer expect {0}, unless it starts again.', server)]
  },
  commands: async ({ server }) => [commandLine(retireServer, { server })],
  next: () => '/'
})
