/** Plans the changes of the accounts' quotas and of the default ones. */
import { QUOTA_KINDS, type QuotaLimits, ResponseCode } from '../../protocol/index.ts'
import { nullOn } from '../cli/errors.ts'
import { limitText, parseLimit } from '../text/quotaText.ts'
import { entriesOf, type QuotaSpec } from './format.ts'
import { addFields, fieldChange, newChange, OPERATING, type Planning, stepAt } from './plan.ts'
import type { FieldChange } from './planText.ts'
import type { GroupState } from './state.ts'

/** The limits of each broker group by account. The default ones have the empty name. */
type StoredLimits = Map<GroupState, ReadonlyMap<string, QuotaLimits>>

/** Plans the quotas. The users must have been planned, because quotas need their accounts. */
export async function planQuotas(planning: Planning): Promise<void> {
  const { file, changes, problems } = planning
  if (file.quotas === undefined && file.defaultQuotas === undefined) return
  const declared = new Map(entriesOf(file.quotas))
  if (file.defaultQuotas !== undefined) declared.set('', file.defaultQuotas ?? {})
  const isNeeded = [...declared.values()].some(spec => Object.keys(spec).length > 0)
  const stored = await storedLimits(planning, isNeeded)
  if (stored === null) return
  const userActions = new Map(
    changes.filter(({ kind }) => kind === 'user').map(({ name, action }) => [name, action])
  )
  for (const [account, spec] of declared) {
    const action = userActions.get(account)
    if (action === 'delete') problems.push(`quotas of ${account}: --prune deletes this user`)
    else if (account === '' || action !== undefined || (await exists(planning, account)))
      planLimits(planning, account, spec, stored)
    // A user that is left out has its own note or problem.
    else if (!Object.hasOwn(file.users ?? {}, account))
      problems.push(`quotas of ${account}: there is no such user or account`)
  }
  for (const account of new Set([...stored.values()].flatMap(limits => [...limits.keys()])))
    if (
      account !== '' &&
      userActions.get(account) !== 'delete' &&
      planning.prunes('quotas', account)
    )
      planLimits(planning, account, {}, stored)
}

/** Returns null if a broker group has no quotas. `isNeeded`: the file sets some. */
async function storedLimits(
  { state, problems, notes }: Planning,
  isNeeded: boolean
): Promise<StoredLimits | null> {
  const stored: StoredLimits = new Map()
  for (const group of state.groups) {
    const list = await group.quotas()
    if (list === null && isNeeded) problems.push(`${group.name} does not support quotas`)
    if (list === null) return null
    if (isNeeded && !list.isEnforced)
      notes.push(`${group.name} has no access control, so its quotas have no effect yet`)
    const own = list.accounts.map(({ account, own }) => [account, own] as const)
    stored.set(group, new Map([...own, ['', list.defaults]]))
  }
  return stored
}

async function exists({ admin, state }: Planning, account: string): Promise<boolean> {
  const { address } = state.groups[0]!
  return (
    (await admin.quotas.list(address, account).catch(nullOn(ResponseCode.USER_NOT_EXIST))) !== null
  )
}

/** Returns limits as a file has them. */
export function quotaSpecOf(limits: QuotaLimits): QuotaSpec {
  const kinds = QUOTA_KINDS.filter(kind => limits[kind] !== undefined)
  return Object.fromEntries(kinds.map(kind => [kind, limitText(kind, limits[kind]!)]))
}

function planLimits(planning: Planning, name: string, spec: QuotaSpec, stored: StoredLimits): void {
  const named = QUOTA_KINDS.filter(kind => spec[kind] !== undefined)
  const after: QuotaLimits = Object.fromEntries(
    named.map(kind => [kind, parseLimit(kind, String(spec[kind]))])
  )
  const isNew = [...stored.values()].every(
    all => Object.keys(quotaSpecOf(all.get(name) ?? {})).length === 0
  )
  const change = newChange(
    'quotas',
    name,
    named.length === 0 ? 'delete' : isNew ? 'create' : 'change'
  )
  const account = name === '' ? null : name
  const fields = new Map<GroupState, FieldChange[]>()
  for (const [group, all] of stored) {
    const before = all.get(name) ?? {}
    const kinds = QUOTA_KINDS.filter(kind => before[kind] !== after[kind])
    const [old, desired] = [quotaSpecOf(before), quotaSpecOf(after)]
    fields.set(
      group,
      kinds.map(kind => fieldChange(kind, old[kind], desired[kind]))
    )
    const removed = kinds.filter(kind => after[kind] === undefined)
    if (removed.length < kinds.length)
      change.steps.push(stepAt(group, ({ quotas }, at) => quotas.set(at, account, after)))
    if (removed.length > 0)
      change.steps.push(stepAt(group, ({ quotas }, at) => quotas.delete(at, account, removed)))
  }
  addFields(change, fields)
  change.needs.push(OPERATING)
  planning.add(change)
}
