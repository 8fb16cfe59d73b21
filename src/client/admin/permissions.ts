/** Lets tools check policies as brokers do, before they make the first of several changes. */
import { Account, AuthError, checkedAcl, compilePolicies } from '../../access/index.ts'
import type { AccessRequirement, AclInfo, PolicyEntryInfo } from '../../protocol/index.ts'

/** A tool does not know the address under which brokers see it. */
const UNKNOWN_HOST = { remoteHost: '', remoteHostBytes: Buffer.alloc(0) }

/** Returns why brokers would reject a policy entry with these fields, or null. */
export function policyProblem(fields: Partial<PolicyEntryInfo>): string | null {
  const entry = { resource: '*', actions: ['Get'], sourceIps: [], decision: 'Allow', ...fields }
  try {
    checkedAcl({ policies: [{ entries: [entry] }] })
    return null
  } catch (error) {
    if (error instanceof AuthError) return error.message
    throw error
  }
}

/** Returns a test of whether a normal user with these policies has a permission at some address. */
export function permissionsOf(acl: AclInfo | null): (need: AccessRequirement) => boolean {
  const policies = acl && compilePolicies(acl)
  const account = new Account({ name: '', secretKey: '', isSuper: false, enabled: true, policies })
  return ({ resource: { type, name }, actions }) =>
    account.decide(type, name, actions, UNKNOWN_HOST).outcome === 'allow'
}
