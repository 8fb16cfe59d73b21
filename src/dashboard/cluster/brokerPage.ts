import { html } from 'hono/html'
import { type Html, page, type View } from '../page.ts'
import { actionLink, definitionList, search, table } from '../views/html.ts'
import { type BrokerDetails, brokerResponse, loadBroker } from './broker.ts'

export const BROKER_PAGES = [
  page({
    path: '/brokers/:address',
    summary: 'Settings and runtime statistics of a broker, host:port',
    fields: { q: 'text that names must contain' },
    response: brokerResponse,
    load: loadBroker,
    show: (broker, view) => ({ title: broker.address, body: brokerBody(broker, view) })
  })
]

type Pair = BrokerDetails['settings'][number]
type Share = BrokerDetails['memory'][number]

function memoryTable(shares: readonly Share[], view: View): Html {
  const mib = (bytes: number): string => `${(bytes / 2 ** 20).toFixed(1)} MiB`
  const columns = [
    { title: 'Share', of: ({ share }: Share) => share },
    {
      title: 'Used',
      of: ({ usedBytes, limitBytes }: Share) =>
        `${mib(usedBytes)} (${Math.round((100 * usedBytes) / limitBytes)} %)`
    },
    { title: 'Limit', of: ({ limitBytes }: Share) => mib(limitBytes) }
  ] as const
  return html`<h2>${view.translate('Memory')}</h2>
${table(view, columns, shares, 'Nothing matches.')}`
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
<h2>${translate('Runtime statistics')}</h2>
${table(view, [name, value], stats, 'Nothing matches.')}
<h2>${translate('Settings')}</h2>
${table(view, view.mayChange ? [name, value, change] : [name, value], settings, 'Nothing matches.')}`
}
