import { html } from 'hono/html'
import { type Html, page, type View } from '../page.ts'
import { actionLink, definitionList, search, table } from '../views/html.ts'
import { type BrokerDetails, brokerResponse, loadBroker } from './broker.ts'

export const BROKER_PAGE = page({
  path: '/brokers/:address',
  summary: 'Settings and runtime statistics of a broker, host:port',
  fields: { q: 'text that names must contain' },
  response: brokerResponse,
  load: loadBroker,
  show: (broker, view) => ({ title: broker.address, body: brokerBody(broker, view) })
})

type Pair = BrokerDetails['settings'][number]
type Share = BrokerDetails['memory'][number]

function memoryTable(shares: readonly Share[], view: View): Html {
  const mib = (bytes: number): string => `${(bytes / 2 ** 20).toFixed(1)} MiB`
  return table(view, { title: 'Memory', rows: shares, empty: 'Nothing matches.' }, [
    { title: 'Share', of: ({ share }) => share },
    {
      title: 'Used',
      of: ({ usedBytes, limitBytes }) =>
        `${mib(usedBytes)} (${Math.round((100 * usedBytes) / limitBytes)} %)`
    },
    { title: 'Limit', of: ({ limitBytes }) => mib(limitBytes) }
  ])
}

function brokerBody(
  { address, cluster, broker, memory, settings, stats }: BrokerDetails,
  view: View
): Html {
  const { translate } = view
  const name = { title: 'Item', of: ([name]: Pair): string => name } as const
  const value = { title: 'Value', of: ([, value]: Pair): string => value } as const
  const change = {
    title: 'Actions',
    of: ([name]: Pair) => actionLink(view, 'changeSetting', 'Change', { address, setting: name })
  } as const
  return html`${definitionList([
    [translate('Cluster'), cluster],
    [translate('Broker'), broker]
  ])}
${search(view, 'Search by name')}
${memory.length === 0 ? '' : memoryTable(memory, view)}
${table(view, { title: 'Runtime statistics', rows: stats, empty: 'Nothing matches.' }, [name, value])}
${table(view, { title: 'Settings', rows: settings, empty: 'Nothing matches.' }, view.mayChange ? [name, value, change] : [name, value])}`
}
