import { z } from 'zod'
import { authCommands } from '../../admin/index.ts'
import { ACTIONS } from '../../protocol/index.ts'
import {
  type Action,
  action,
  type CommandLine,
  commandLine,
  differenceText,
  isIn,
  labelled,
  locationField,
  locationOptions,
  nameField,
  Secret
} from '../action.ts'
import { NotFoundError, TextError } from '../errors.ts'
import type { ClusterSource } from '../source.ts'
import { type Translate, valueText } from '../texts/texts.ts'
import { type Acl, loadAcl, type Policy, USER_STATES, USER_TYPES, type User } from './acl.ts'

const PASSWORD_MAX = 255

const user = nameField('User')
const password = z.string().trim().min(1).max(PASSWORD_MAX)
const type = labelled(z.enum(USER_TYPES), 'Type', 'Super users may do everything')

const next = (): string => '/acl'

const createUser = action({
  name: 'createUser',
  title: 'Create user',
  fields: z.object({
    user,
    place: locationField,
    password: labelled(password, 'Password', 'Also the secret key of clients').meta({
      input: 'password'
    }),
    type: type.default('Normal')
  }),
  effect: async ({ user, place, type }, { source, translate }) => {
    if ((await usersIn(source, place, user)).length > 0)
      throw new TextError('The user {0} exists already', [user])
    return [
      translate('Creates the user {0} on each broker of {1}.', user, place),
      type === 'Super'
        ? translate('Super users may do everything')
        : translate('The user has no permissions until it has a policy.')
    ]
  },
  commands: async ({ user, place, password, type }, source) => [
    commandLine(authCommands.createUser, {
      ...(await locationOptions(source, place)),
      username: user,
      password: new Secret(password),
      userType: type
    })
  ],
  next
})

function passwordEffect(
  isNew: boolean,
  keepOldSeconds: number | undefined,
  translate: Translate
): string[] {
  if (keepOldSeconds) return [translate('The old password stays valid for {0} s.', keepOldSeconds)]
  const isRevoked = isNew || keepOldSeconds === 0
  return isRevoked ? [translate('Clients that use the old password are rejected.')] : []
}

const changeUser = action({
  name: 'changeUser',
  title: 'Change user',
  fields: z.object({
    user,
    place: locationField,
    password: labelled(password, 'New password', 'Empty: stays as it is')
      .meta({ input: 'password' })
      .optional(),
    keepOldSeconds: labelled(
      z.int().min(0),
      'Keep the old password, seconds',
      'Both are valid for this time. 0 revokes the old one'
    ).optional(),
    type: type.optional(),
    status: labelled(z.enum(USER_STATES), 'State').optional()
  }),
  isPartial: true,
  present: async (source, query) => {
    const [{ type, status }] = await requireUser(source, query.of('place'), query.of('user'))
    return {
      type: USER_TYPES.find(each => each === type),
      status: USER_STATES.find(each => each === status)
    }
  },
  effect: async (
    { user, place, password, keepOldSeconds, type, status },
    { source, translate }
  ) => {
    const found = await requireUser(source, place, user)
    const changes = [
      ...passwordEffect(password !== undefined, keepOldSeconds, translate),
      ...found
        .filter(before => type !== undefined && before.type !== type)
        .map(before => differenceText(translate, user, translate('Type'), [before.type, type])),
      ...found
        .filter(before => status !== undefined && before.status !== status)
        .map(before => differenceText(translate, user, translate('State'), [before.status, status]))
    ]
    return changes.length === 0 ? [translate('Changes nothing.')] : changes
  },
  commands: async ({ user, place, password, keepOldSeconds, type, status }, source) => {
    if ((password ?? keepOldSeconds ?? type ?? status) === undefined) return []
    return [
      commandLine(authCommands.updateUser, {
        ...(await locationOptions(source, place)),
        username: user,
        userType: type,
        userStatus: status,
        password: password === undefined ? undefined : new Secret(password),
        keepOldSeconds
      })
    ]
  },
  next
})

const deleteUser = action({
  name: 'deleteUser',
  title: 'Delete user',
  fields: z.object({ user, place: locationField }),
  isComplete: true,
  isDangerous: true,
  effect: async ({ user, place }, { source, translate }) => {
    await requireUser(source, place, user)
    const policies = (await aclOf(source)).policies.filter(isOf(place, user))
    return [translate('Deletes the user {0} with {1} policies.', user, policies.length)]
  },
  commands: async ({ user, place }, source) => [
    commandLine(authCommands.deleteUser, {
      ...(await locationOptions(source, place)),
      username: user
    })
  ],
  next
})

const PERMISSIONS = ['All', ...ACTIONS] as const
const DECISIONS = ['Allow', 'Deny'] as const
const ADDRESSES = /^([\da-fA-F.:/]+(,[\da-fA-F.:/]+)*)?$/

const resource = labelled(
  z
    .string()
    .trim()
    .regex(/^(\*|(Cluster|Namespace|Topic|Group):[^,\s]+)$/),
  'Resource',
  'Such as Topic:orders, Group:g* or *'
)

const policyFields = z.object({
  user,
  place: locationField,
  resource,
  permissions: labelled(z.array(z.enum(PERMISSIONS)).min(1), 'Permissions'),
  decision: labelled(z.enum(DECISIONS), 'Decision').default('Allow'),
  from: labelled(
    z.string().trim().regex(ADDRESSES),
    'From',
    'Addresses or networks such as 10.0.0.0/8,10.1.2.3; empty: everywhere'
  ).optional()
})
type PolicyFields = Omit<z.output<typeof policyFields>, 'permissions' | 'decision'> & {
  readonly permissions: readonly string[]
  readonly decision: string
}

const createPolicy = action({
  name: 'createPolicy',
  title: 'Create policy',
  fields: policyFields,
  effect: async (input, { source, translate }) => {
    const { user, place, resource, permissions, decision } = input
    await requireUser(source, place, user)
    const { policies } = await aclOf(source)
    if (policies.filter(isOf(place, user)).some(policy => policy.resource === resource))
      throw new TextError('{0} has a policy for {1} already', [user, resource])
    return [
      translate('{0}: {1} {2} on {3}.', user, translate(decision), permissions.join(', '), resource)
    ]
  },
  commands: (input, source) => policyCommands(authCommands.createAcl, input, source),
  next
})

const changePolicy = action({
  name: 'changePolicy',
  title: 'Change policy',
  fields: policyFields.extend({
    permissions: policyFields.shape.permissions.optional(),
    decision: policyFields.shape.decision.unwrap().optional()
  }),
  isPartial: true,
  present: async (source, query) => {
    const [place, user, resource] = ['place', 'user', 'resource'].map(name => query.of(name))
    const { actions, decision, sourceIps } = await requirePolicy(source, place!, user!, resource!)
    return {
      permissions: PERMISSIONS.filter(name => actions.includes(name)),
      decision: DECISIONS.find(each => each === decision),
      from: sourceIps.join(',')
    }
  },
  effect: async ({ user, place, resource, ...named }, { source, translate }) => {
    const before = await requirePolicy(source, place, user, resource)
    const { permissions = before.actions, decision = before.decision, from } = named
    const [fromBefore, anywhere] = [before.sourceIps.join(','), translate('everywhere')]
    return [
      beforeText(before, translate),
      translate(
        '{0}: {1} {2} on {3}.',
        user,
        valueText(decision, translate),
        permissions.join(', '),
        resource
      ),
      ...(from === undefined || from === fromBefore
        ? []
        : [translate('Addresses: {0} → {1}', fromBefore || anywhere, from || anywhere)])
    ]
  },
  commands: async (input, source) => {
    const before = await requirePolicy(source, input.place, input.user, input.resource)
    const { permissions = before.actions, decision = before.decision } = input
    return await policyCommands(authCommands.updateAcl, { ...input, permissions, decision }, source)
  },
  next
})

const deletePolicy = action({
  name: 'deletePolicy',
  title: 'Delete policy',
  fields: z.object({ user, place: locationField, resource }),
  isComplete: true,
  isDangerous: true,
  effect: async ({ user, place, resource }, { source, translate }) => {
    return [beforeText(await requirePolicy(source, place, user, resource), translate)]
  },
  commands: async ({ user, place, resource }, source) => [
    commandLine(authCommands.deleteAcl, {
      ...(await locationOptions(source, place)),
      subject: `User:${user}`,
      resources: resource
    })
  ],
  next
})

export const ACL_ACTIONS: readonly Action[] = [
  createUser,
  changeUser,
  deleteUser,
  createPolicy,
  changePolicy,
  deletePolicy
]

function beforeText({ decision, actions, resource }: Policy, translate: Translate): string {
  return translate(
    'Before: {0} {1} on {2}.',
    valueText(decision, translate),
    actions.join(', '),
    resource
  )
}

function aclOf(source: ClusterSource): Promise<Acl> {
  return loadAcl(source, { of: () => '' })
}

function isAt(place: string, { cluster, brokers }: User | Policy): boolean {
  return brokers.some(broker => isIn(place, cluster, broker))
}

function isOf(place: string, user: string): (policy: Policy) => boolean {
  return policy => policy.subject === `User:${user}` && isAt(place, policy)
}

async function usersIn(source: ClusterSource, place: string, name: string): Promise<User[]> {
  return (await aclOf(source)).users.filter(user => user.name === name && isAt(place, user))
}

async function requireUser(
  source: ClusterSource,
  place: string,
  name: string
): Promise<[User, ...User[]]> {
  const [first, ...rest] = await usersIn(source, place, name)
  if (first === undefined) throw new NotFoundError('No user {0}', [name])
  return [first, ...rest]
}

async function requirePolicy(
  source: ClusterSource,
  place: string,
  user: string,
  resource: string
): Promise<Policy> {
  const own = (await aclOf(source)).policies.filter(isOf(place, user))
  const found = own.find(policy => policy.resource === resource)
  if (found === undefined) throw new NotFoundError('{0} has no policy for {1}', [user, resource])
  return found
}

async function policyCommands(
  command: typeof authCommands.createAcl,
  { user, place, resource, permissions, decision, from }: PolicyFields,
  source: ClusterSource
): Promise<CommandLine[]> {
  return [
    commandLine(command, {
      ...(await locationOptions(source, place)),
      subject: `User:${user}`,
      resources: resource,
      actions: permissions.join(','),
      decision,
      sourceIp: from
    })
  ]
}
