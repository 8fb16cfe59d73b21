import { html } from 'hono/html'
import { z } from 'zod'
import { compareText } from '../../protocol/index.ts'
import { type Action, action, labelled, nameField } from '../action.ts'
import { failureResponse, NO_FAILURE, stateCell } from '../failures.ts'
import { type Html, page, type View } from '../page.ts'
import type { ClusterSource } from '../source.ts'
import { actionLink, definitionList, table } from '../views/html.ts'
import { nameOf } from './sources.ts'

const row = failureResponse.extend({
  nameServers: z.string().describe('their addresses, host:port;host:port'),
  clusters: z.array(z.string()).describe('names of the clusters that they know'),
  isShown: z.boolean().describe('whether this response comes from them'),
  isDefault: z.boolean().describe('whether viewers see them by default'),
  isAdded: z.boolean().describe('whether they can be removed')
})
type Row = z.output<typeof row>
const nameServersResponse = z.object({
  rows: z.array(row),
  usesTls: z.boolean().describe('whether connections to name servers and brokers are encrypted')
})

export const NAME_SERVER_PAGE = page({
  path: '/name-servers',
  summary: 'Name servers that the console can show',
  response: nameServersResponse,
  load: async source => ({
    rows: await Promise.all(source.sources.names.map(name => rowOf(source, name))),
    usesTls: source.sources.usesTls
  }),
  show: ({ rows, usesTls }, view) => ({
    title: view.translate('Name servers'),
    links: html`${actionLink(view, 'addNameServers', 'Add name servers')}`,
    body: html`${table(view, { rows, empty: 'Nothing matches.' }, [
      { title: 'Name servers', of: ({ nameServers }) => nameServers.replaceAll(';', ', ') },
      { title: 'Clusters', of: ({ clusters }) => clusters.join(', ') },
      { title: 'State', of: row => state(row, view) },
      { title: 'Actions', of: row => links(row, view) }
    ])}${connections(usesTls, view)}`
  })
})

function connections(usesTls: boolean, view: View): Html {
  const { translate } = view
  const [text, on] = usesTls ? (['Turn off', 'false'] as const) : (['Turn on', 'true'] as const)
  return html`<h2>${translate('Connections')}</h2>
${definitionList([
  [
    'TLS',
    html`${translate(usesTls ? 'on' : 'off')} ${actionLink(view, 'switchTls', text, { on })}`
  ],
  [
    translate('VIP channel'),
    translate('not needed: the console uses the same ports as other clients')
  ]
])}`
}

async function rowOf(source: ClusterSource, nameServers: string): Promise<Row> {
  const { sources } = source
  const its = sources.find(nameServers) ?? source
  const known = await its.clusters().then(
    ({ clusters }) => ({ clusters: [...clusters.keys()].sort(compareText), ...NO_FAILURE }),
    async (error: unknown) => ({ clusters: [], ...(await sources.explain(error)) })
  )
  return {
    nameServers,
    ...known,
    isShown: nameServers === nameOf(source.admin.nameServers.addresses.join(';')),
    isDefault: sources.default === its,
    isAdded: sources.isAdded(nameServers)
  }
}

function state(row: Row, { translate }: View): Html {
  const marks = [
    row.isShown ? translate('shown now') : '',
    row.isDefault ? translate('default') : ''
  ].filter(Boolean)
  return html`${stateCell(row, translate)} ${marks.join(', ')}`
}

function links({ nameServers, isShown, isDefault, isAdded }: Row, view: View): Html {
  const { translate, to } = view
  const field = { nameServers }
  return html`${isShown ? '' : html`<a class="button" href="${to('/', field)}">${translate('Show')}</a> `}${isDefault ? '' : actionLink(view, 'preferNameServers', 'Make default', { servers: nameServers })}${isAdded ? actionLink(view, 'removeNameServers', 'Remove', { servers: nameServers }) : ''}`
}

const servers = nameField('Name servers', 'host:port, separated by semicolons').refine(
  text => isAddress(text),
  'needs host:port'
)

function isAddress(text: string): boolean {
  try {
    return nameOf(text) !== ''
  } catch {
    return false
  }
}

const addNameServers = action({
  name: 'addNameServers',
  title: 'Add name servers',
  fields: z.object({ servers }),
  effect: ({ servers }, { translate }) => [
    translate('The console can then show the clusters of {0} too.', nameOf(servers))
  ],
  change: ({ servers }, { sources }) => sources.add(servers),
  next: () => '/name-servers'
})

const removeNameServers = action({
  name: 'removeNameServers',
  title: 'Remove name servers',
  fields: z.object({ servers }),
  isComplete: true,
  effect: ({ servers }, { translate }) => [
    translate('The console removes {0} and its charts. Their clusters are not affected.', servers)
  ],
  change: ({ servers }, { sources }) => sources.remove(nameOf(servers)),
  next: () => '/name-servers'
})

const preferNameServers = action({
  name: 'preferNameServers',
  title: 'Change the default',
  fields: z.object({ servers }),
  isComplete: true,
  effect: ({ servers }, { translate }) => [
    translate('Viewers see {0} by default, until the console restarts.', servers)
  ],
  change: ({ servers }, { sources }) => sources.prefer(nameOf(servers)),
  next: () => '/name-servers'
})

const switchTls = action({
  name: 'switchTls',
  title: 'Switch TLS',
  fields: z.object({ on: labelled(z.boolean(), 'TLS') }),
  isComplete: true,
  effect: ({ on }, { source, translate }) => {
    if (on === source.sources.usesTls) return [translate('Changes nothing.')]
    const text = on
      ? 'The console connects to name servers and brokers with TLS, until it restarts.'
      : 'The console connects to name servers and brokers without TLS, until it restarts.'
    return [translate(text)]
  },
  change: ({ on }, { sources }) => sources.useTls(on),
  next: () => '/name-servers'
})

export const NAME_SERVER_ACTIONS: readonly Action[] = [
  addNameServers,
  removeNameServers,
  preferNameServers,
  switchTls
]
