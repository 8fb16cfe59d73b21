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

function brokerBody(
  { address, cluster, broker, settings, stats }: BrokerDetails,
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
<h2>${translate('Runtime statistics')}</h2>
${table(view, [name, value], stats, 'Nothing matches.')}
<h2>${translate('Settings')}</h2>
${table(view, view.mayChange ? [name, value, change] : [name, value], settings, 'Nothing matches.')}`
}
