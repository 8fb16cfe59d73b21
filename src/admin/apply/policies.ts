/** Converts between the policies of a cluster file and the entries that brokers store. */
import { type AclInfo, compareText, RESOURCE_TYPES } from '../../protocol/index.ts'
import { POLICY_ACTIONS, type PolicySpec } from './format.ts'

/** The rule for one resource. Its lists are sorted, so that equal rules have equal texts. */
export interface PolicyEntry {
  readonly type: 'Custom' | 'Default'
  readonly resource: string
  readonly actions: PolicySpec['actions']
  readonly decision: 'Allow' | 'Deny'
  readonly sourceIps: string[]
}

function entryOf(
  resource: string,
  rule: {
    type?: string | undefined
    actions: readonly string[]
    decision?: string | undefined
    sourceIps?: readonly string[] | undefined
  }
): PolicyEntry {
  return {
    type: rule.type === 'Default' ? 'Default' : 'Custom',
    resource,
    actions: POLICY_ACTIONS.filter(action => rule.actions.includes(action)),
    decision: rule.decision === 'Deny' ? 'Deny' : 'Allow',
    sourceIps: [...new Set(rule.sourceIps)].sort(compareText)
  }
}

export function storedEntries(acl: AclInfo | undefined): PolicyEntry[] {
  return (acl?.policies ?? []).flatMap(({ policyType: type, entries }) =>
    entries.map(entry => entryOf(entry.resource, { ...entry, type }))
  )
}

export function declaredEntries(policies: readonly PolicySpec[]): PolicyEntry[] {
  return policies.flatMap(policy => policy.resources.map(resource => entryOf(resource, policy)))
}

export function entryText({ type, resource, actions, decision, sourceIps }: PolicyEntry): string {
  const from = sourceIps.length === 0 ? '' : ` from ${sourceIps.join(', ')}`
  return `${decision} ${actions.join(', ')} on ${resource}${from}${type === 'Default' ? ' (Default)' : ''}`
}

/** Returns the body of a request that replaces the entries for these resources. */
export function aclOf(entries: readonly PolicyEntry[]): AclInfo {
  const policies = (['Custom', 'Default'] as const).map(policyType => ({
    policyType,
    entries: entries.filter(({ type }) => type === policyType).map(({ type, ...entry }) => entry)
  }))
  return { policies: policies.filter(policy => policy.entries.length > 0) }
}

/** Returns the entries as a file lists them: one policy for the resources with the same rule. */
export function policiesOf(entries: readonly PolicyEntry[]): PolicySpec[] {
  const byRule = new Map<string, PolicySpec>()
  const spelled = entries.map(entry => ({ ...entry, resource: usualSpelling(entry.resource) }))
  const keyOf = (entry: PolicyEntry): string => `${entry.resource} ${entryText(entry)}`
  for (const entry of spelled.sort((a, b) => compareText(keyOf(a), keyOf(b)))) {
    const { resource, type, actions, decision, sourceIps } = entry
    const rule = entryText({ ...entry, resource: '' })
    byRule.set(rule, {
      resources: [...new Set([...(byRule.get(rule)?.resources ?? []), resource])],
      actions,
      ...(decision === 'Deny' && { decision }),
      ...(sourceIps.length > 0 && { sourceIps }),
      ...(type === 'Default' && { type })
    })
  }
  return [...byRule.values()]
}

/** Brokers ignore the case of a resource's type, and store it as it was sent. */
function usualSpelling(resource: string): string {
  return resource.replace(/^[^:]*(?=:)/, written => {
    const lower = written.trim().toLowerCase()
    return RESOURCE_TYPES.find(type => type.toLowerCase() === lower) ?? written
  })
}

/** Returns whether the entries let a user do more than look at the cluster, as a server does. */
export function operatesCluster(entries: readonly PolicyEntry[]): boolean {
  return entries.some(
    ({ resource, decision, actions }) =>
      decision === 'Allow' &&
      /^(\*$|cluster:)/i.test(resource) &&
      actions.some(action => ['All', 'Update', 'Backup'].includes(action))
  )
}
