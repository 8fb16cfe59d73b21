/** Plans the changes of users and their policies. */
import type { AuthUser } from '../../client/index.ts'
import { RequestCode } from '../../protocol/index.ts'
import { entriesOf, type UserSpec } from './format.ts'
import {
  addFields,
  type Change,
  fieldChange,
  newChange,
  OPERATING,
  type Planning,
  type Step,
  stepAt
} from './plan.ts'
import type { FieldChange } from './planText.ts'
import {
  aclOf,
  declaredEntries,
  entryText,
  operatesCluster,
  type PolicyEntry,
  storedEntries
} from './policies.ts'
import type { GroupState } from './state.ts'

/** A user as one broker group has it. */
export interface StoredUser {
  /** Undefined unless the passwords were requested by a super user. */
  readonly password: string | undefined
  readonly isSuper: boolean
  readonly isDisabled: boolean
  readonly entries: readonly PolicyEntry[]
}

/** The changes of a user in one broker group. */
interface LocalChange {
  readonly fields: FieldChange[]
  readonly steps: Step[]
}

const HIDDEN = '(hidden)'

export async function storedUsers(
  group: GroupState,
  withPasswords: boolean
): Promise<Map<string, StoredUser>> {
  const users = await (withPasswords ? group.usersWithPasswords() : group.users())
  const acls = await group.acls()
  const storedOf = ({ username, password, userType, userStatus }: AuthUser): StoredUser => ({
    password: password || undefined,
    isSuper: userType?.toLowerCase() === 'super',
    isDisabled: userStatus?.toLowerCase() === 'disable',
    entries: storedEntries(acls.get(username))
  })
  return new Map(Array.from(users, ([name, user]) => [name, storedOf(user)]))
}

export async function planUsers(planning: Planning): Promise<void> {
  const { file, options, state } = planning
  const declared = entriesOf(file.users)
  if (declared.length === 0 && !(options.prune && 'users' in file)) return
  const copies = new Map<string, Map<GroupState, StoredUser>>()
  for (const group of state.groups)
    for (const [name, user] of await storedUsers(group, options.passwords.size > 0))
      copies.set(name, (copies.get(name) ?? new Map()).set(group, user))
  for (const [name, spec] of declared) planUser(planning, name, spec, copies.get(name) ?? new Map())
  for (const [name, stored] of copies)
    if (planning.prunes('users', name)) planDeletion(planning, name, stored)
}

/**
 * Returns whether servers or operators depend on a user that the file owns only by a wildcard. An
 * old export would otherwise undo a rotation of their passwords, and `--prune` would stop servers.
 */
function isShielded({ file }: Planning, name: string, user: StoredUser): boolean {
  return (user.isSuper || operatesCluster(user.entries)) && file.owns?.includes(name) === false
}

function planDeletion(planning: Planning, name: string, copies: Map<GroupState, StoredUser>): void {
  const [user] = copies.values()
  if (name === planning.options.account)
    return void planning.notes.push(`user ${name} is not deleted, because it runs this command`)
  if (isShielded(planning, name, user!))
    return void planning.notes.push(
      `user ${name} is not deleted, because it operates the cluster. To delete it, add its name to owns`
    )
  const change: Change = { ...newChange('user', name, 'delete'), revokes: true }
  change.needs.push(OPERATING)
  if (user!.isSuper || allowsBackups(user!.entries)) change.superOnly = 'delete this user'
  for (const group of copies.keys())
    change.steps.push(stepAt(group, ({ auth }, at) => auth.deleteUser(at, name)))
  planning.add(change)
}

function planUser(
  planning: Planning,
  name: string,
  spec: UserSpec,
  copies: Map<GroupState, StoredUser>
): void {
  const [known] = copies.values()
  const desired = desiredUser(planning, name, spec, known)
  if (desired === null) return
  const change = newChange('user', name, known === undefined ? 'create' : 'change')
  const local = planning.state.groups.map(
    group => [group, localChange(group, name, copies.get(group), desired)] as const
  )
  const pending = local.filter(([, { steps }]) => steps.length > 0)
  if (pending.length === 0) return
  if (known !== undefined && isShielded(planning, name, known))
    return void planning.notes.push(
      `user ${name} differs from the file, but operates the cluster. To change it, add its name to owns`
    )
  const isOwn = name === planning.options.account
  if (isOwn && (desired.isDisabled || (known?.isSuper === true && !desired.isSuper)))
    planning.problems.push(`user ${name} runs this command, and cannot disable or demote itself`)
  addFields(change, new Map(local.map(([group, { fields }]) => [group, fields])))
  // The first broker group passes the change on, so the others would reject the old password.
  for (const [, { steps }] of isOwn ? pending.slice(0, 1) : pending) change.steps.push(...steps)
  change.needs.push(OPERATING)
  change.revokes = known !== undefined
  const isPrivileged = (user?: StoredUser): boolean =>
    user !== undefined && (user.isSuper || allowsBackups(user.entries))
  if (isPrivileged(known) || isPrivileged(desired))
    change.superOnly = 'change a super user, or one who may take backups'
  planning.add(change)
}

function allowsBackups(entries: readonly PolicyEntry[]): boolean {
  const withoutUpdate = (entry: PolicyEntry): PolicyEntry => ({
    ...entry,
    actions: entry.actions.filter(action => action !== 'Update')
  })
  return operatesCluster(entries.map(withoutUpdate))
}

/** Returns the user as it is to be; null for a new one that has no password. */
function desiredUser(
  planning: Planning,
  name: string,
  spec: UserSpec,
  known: StoredUser | undefined
): StoredUser | null {
  const { options, resets, notes, problems } = planning
  let password = options.passwords.get(name)
  const isAssumed = options.missingPassword === 'assume' && spec.passwordFile !== undefined
  if (known === undefined && password === undefined && !isAssumed) {
    if (options.missingPassword === 'skip')
      notes.push(`user ${name} is not created, because it has no password`)
    else problems.push(`user ${name} is new, and needs a passwordFile`)
    return null
  }
  if (known !== undefined && known.password === undefined && password !== undefined) {
    notes.push(
      `user ${name} keeps its password, which only a super user can compare. To change it, use mqadmin updateUser`
    )
    password = undefined
  }
  const base = resets ? undefined : known
  const policies = spec.policies === null ? [] : spec.policies
  if (policies === undefined && base !== undefined && base.entries.length > 0)
    planning.noteKept(`user ${name}`, [
      fieldChange(
        'policies',
        base.entries.map(({ resource }) => resource),
        []
      )
    ])
  return {
    password: password ?? known?.password,
    isSuper: spec.super ?? base?.isSuper ?? false,
    isDisabled: spec.disabled ?? known?.isDisabled ?? false,
    entries: policies === undefined ? (base?.entries ?? []) : declaredEntries(policies)
  }
}

function localChange(
  group: GroupState,
  username: string,
  stored: StoredUser | undefined,
  desired: StoredUser
): LocalChange {
  const { password, isSuper, isDisabled } = desired
  const fields: FieldChange[] = []
  const user: AuthUser = { username }
  if (stored === undefined || (password !== undefined && password !== stored.password)) {
    fields.push(fieldChange('password', HIDDEN, stored === undefined ? HIDDEN : '(new)'))
    user.password = password
  }
  if (isSuper !== (stored?.isSuper ?? false)) {
    fields.push(fieldChange('super', !isSuper, isSuper))
    user.userType = isSuper ? 'Super' : 'Normal'
  }
  if (isDisabled !== (stored?.isDisabled ?? false)) {
    fields.push(fieldChange('disabled', !isDisabled, isDisabled))
    user.userStatus = isDisabled ? 'disable' : 'enable'
  }
  const method = stored === undefined ? 'createUser' : 'updateUser'
  const own = fields.length === 0 ? [] : [stepAt(group, ({ auth }, at) => auth[method](at, user))]
  const policies = policyChange(group, username, stored?.entries ?? [], desired.entries)
  // A new password comes last, because it may be that of the account that sends the requests.
  const steps = stored === undefined ? [...own, ...policies.steps] : [...policies.steps, ...own]
  return { fields: [...fields, ...policies.fields], steps }
}

function policyChange(
  group: GroupState,
  username: string,
  before: readonly PolicyEntry[],
  after: readonly PolicyEntry[]
): LocalChange {
  const subject = `User:${username}`
  const without = (entries: readonly PolicyEntry[], others: readonly PolicyEntry[]) => {
    const texts = new Set(others.map(entryText))
    return entries.filter(entry => !texts.has(entryText(entry)))
  }
  const [added, removed] = [without(after, before), without(before, after)]
  const keyOf = ({ type, resource }: PolicyEntry): string => `${type} ${resource}`
  const [touched, kept] = [new Set([...added, ...removed].map(keyOf)), new Set(after.map(keyOf))]
  // A request replaces all entries of the resources that it names.
  const written = after.filter(entry => touched.has(keyOf(entry)))
  const steps: Step[] = []
  if (written.length > 0)
    steps.push(stepAt(group, ({ auth }, at) => auth.updateAcl(at, subject, aclOf(written))))
  for (const { type: policyType, resource } of removed.filter(entry => !kept.has(keyOf(entry))))
    steps.push(
      stepAt(group, ({ caller }, at) =>
        caller.request(at, RequestCode.AUTH_DELETE_ACL, { subject, policyType, resource })
      )
    )
  const field = (entry: PolicyEntry) => fieldChange('policy', entryText(entry), entryText(entry))
  const fields = [
    ...removed.map(entry => ({ ...field(entry), after: null })),
    ...added.map(entry => ({ ...field(entry), before: null }))
  ]
  return { fields, steps }
}
