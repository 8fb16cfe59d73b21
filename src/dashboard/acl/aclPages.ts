import { html } from 'hono/html'
import { type Html, page, type View } from '../page.ts'
import { valueText } from '../texts/texts.ts'
import { actionLink, search, table } from '../views/html.ts'
import { type Acl, aclResponse, loadAcl, type Policy, type User } from './acl.ts'

export const ACL_PAGE = page({
  path: '/acl',
  summary: 'Users of the brokers and their policies, without passwords',
  fields: { q: 'text that a name, subject or resource must contain' },
  response: aclResponse,
  load: loadAcl,
  show: (acl, view) => ({
    title: view.translate('Access control'),
    links: html`${actionLink(view, 'createUser', 'Create user')}${actionLink(view, 'createPolicy', 'Create policy')}`,
    body: aclBody(acl, view)
  })
})

function aclBody({ isOn, users, policies }: Acl, view: View): Html {
  const { translate } = view
  return html`${isOn ? '' : html`<p class="notice">${translate('No broker checks users yet: see authenticationEnabled.')}</p>`}
${search(view, 'Search by user or resource')}
${table(view, { title: 'Users', rows: users, empty: 'No users.' }, [
  { title: 'User', of: ({ name }) => name },
  { title: 'Type', of: ({ type }) => valueText(type, view.translate) },
  { title: 'State', of: ({ status }) => valueText(status, view.translate) },
  { title: 'Brokers', of: locationText },
  { title: 'Actions', of: user => userLinks(user, view) }
])}
${table(view, { title: 'Policies', rows: policies, empty: 'No policies.' }, [
  { title: 'Subject', of: ({ subject }) => subject },
  { title: 'Resource', of: ({ resource }) => resource },
  { title: 'Permissions', of: ({ actions }) => actions.join(', ') },
  { title: 'Decision', of: ({ decision }) => valueText(decision, view.translate) },
  { title: 'From', of: ({ sourceIps }) => sourceIps.join(', ') || translate('everywhere') },
  { title: 'Brokers', of: locationText },
  { title: 'Actions', of: policy => policyLinks(policy, view) }
])}`
}

function locationText({ cluster, brokers }: User | Policy): string {
  return `${cluster} / ${brokers.join(', ')}`
}

function userLinks({ name, cluster }: User, view: View): Html {
  const user = { user: name, place: cluster }
  return html`${actionLink(view, 'createPolicy', 'Create policy', user)}${actionLink(view, 'changeUser', 'Change', user)}${actionLink(view, 'deleteUser', 'Delete', user)}`
}

function policyLinks({ subject, resource, cluster }: Policy, view: View): Html {
  const policy = { user: subject.replace(/^User:/, ''), resource, place: cluster }
  return html`${actionLink(view, 'changePolicy', 'Change', policy)}${actionLink(view, 'deletePolicy', 'Delete', policy)}`
}
