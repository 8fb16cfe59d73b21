import { z } from 'zod'
import { type AuthAcl, type AuthUser, compareText } from '../../client/index.ts'
import { matchesSearch, type PageQuery } from '../page.ts'
import type { BrokerLocation, ClusterSource } from '../source.ts'

export const USER_TYPES = ['Normal', 'Super'] as const
export const USER_STATES = ['enable', 'disable'] as const

const brokers = z.array(z.string()).describe('broker groups that have it')

const user = z.object({
  cluster: z.string(),
  name: z.string(),
  type: z.string().describe('Super users may do everything'),
  status: z.string().describe('enable or disable'),
  brokers
})
export type User = z.output<typeof user>

const policy = z.object({
  cluster: z.string(),
  subject: z.string().describe('such as User:alice'),
  type: z.string().describe('Default policies apply if no Custom one matches'),
  resource: z.string().describe('such as Topic:orders, Group:g* or *'),
  actions: z.array(z.string()),
  sourceIps: z.array(z.string()).describe('addresses or networks; empty for all'),
  decision: z.string().describe('Allow or Deny'),
  brokers
})
export type Policy = z.output<typeof policy>

export const aclResponse = z.object({
  isOn: z.boolean().describe('whether a broker checks users (authenticationEnabled)'),
  users: z.array(user),
  policies: z.array(policy)
})
export type Acl = z.output<typeof aclResponse>

/** Returns users and policies whose name, subject or resource contains the field `q`. */
export async function loadAcl(source: ClusterSource, query: PageQuery): Promise<Acl> {
  const users = new Map<string, User>()
  const policies = new Map<string, Policy>()
  let isOn = false
  for (const location of await source.locations()) {
    const { auth, brokers } = source.admin
    const [found, acls, config] = await Promise.all([
      auth.users(location.address, '', false),
      auth.acls(location.address),
      brokers.config(location.address)
    ])
    isOn ||= config.get('authenticationEnabled') === 'true'
    for (const each of found) merge(users, location, userOf(each))
    for (const each of acls)
      for (const policy of policiesOf(each)) merge(policies, location, policy)
  }
  return {
    isOn,
    users: [...users.values()]
      .filter(({ name }) => matchesSearch(name, query))
      .sort((a, b) => compareText(a.name, b.name)),
    policies: [...policies.values()]
      .filter(({ subject, resource }) => matchesSearch(`${subject}\n${resource}`, query))
      .sort((a, b) => compareText(a.subject, b.subject) || compareText(a.resource, b.resource))
  }
}

/** Adds a broker group to an otherwise equal row, or adds a new row. */
function merge<R extends { cluster: string; brokers: string[] }>(
  rows: Map<string, R>,
  { cluster, broker }: BrokerLocation,
  row: Omit<R, 'cluster' | 'brokers'>
): void {
  const key = JSON.stringify([cluster, row])
  const known = rows.get(key)
  if (known === undefined) rows.set(key, { ...row, cluster, brokers: [broker] } as unknown as R)
  else known.brokers.push(broker)
}

/** Omits the password, which brokers include. */
function userOf({ username, userType, userStatus }: AuthUser): Omit<User, 'cluster' | 'brokers'> {
  return { name: username, type: userType ?? 'Normal', status: userStatus ?? 'enable' }
}

function policiesOf({ subject = '', policies }: AuthAcl): Omit<Policy, 'cluster' | 'brokers'>[] {
  return policies.flatMap(({ policyType: type = 'Custom', entries }) =>
    entries.map(entry => ({ subject, type, ...entry }))
  )
}
