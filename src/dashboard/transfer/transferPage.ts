import { html } from 'hono/html'
import { z } from 'zod'
import { locations } from '../action.ts'
import { page } from '../page.ts'
import { actionLink } from '../views/html.ts'

export const TRANSFER_PAGE = page({
  path: '/transfer',
  summary: 'Clusters and brokers whose content can be exported through /export',
  response: z.object({ places: z.array(z.string()).readonly() }),
  load: async source => ({ places: await locations(source) }),
  show: ({ places }, view) => {
    const { translate, to, mayChange } = view
    return {
      title: translate('Export and import'),
      links: html`${actionLink(view, 'importFile', 'Import')}`,
      body: html`<p>${translate('One file with topics, consumer groups, users, policies and quotas, as mqadmin apply reads it. An import shows what changes before it changes anything.')}</p>
<form class="fields" action="${to('/api/export')}">
<p><label for="place">${translate('Cluster or broker')}</label><select id="place" name="place">${places.map(place => html`<option>${place}</option>`)}</select></p>
${mayChange ? html`<p><label><input type="checkbox" name="passwords" value="1"> ${translate('With the passwords of users')}</label></p>` : ''}
<p><button>${translate('Export')}</button></p></form>`
    }
  }
})
