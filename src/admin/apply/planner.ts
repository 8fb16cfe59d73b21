/** Compares a file with a cluster, checks all changes, and makes them in a safe order. */
import { anyAddress } from '../../client/index.ts'
import { permissionsOf } from '../../client/parts.ts'
import { forEachConcurrently, reasonOf } from '../../platform/index.ts'
import { compareText } from '../../protocol/index.ts'
import { confirm, type Revocation } from '../access/confirmation.ts'
import type { CommandContext } from '../cli/command.ts'
import { CommandError, nullOnClientError } from '../cli/errors.ts'
import { type ClusterFile, entriesOf } from './format.ts'
import { type Change, Planning, type PlanOptions } from './plan.ts'
import { planConsumerGroups } from './planGroups.ts'
import { planQuotas } from './planQuotas.ts'
import { subjectText } from './planText.ts'
import { planTopics } from './planTopics.ts'
import { planUsers } from './planUsers.ts'
import { assertNoProblems } from './problems.ts'
import type { ClusterState } from './state.ts'

export interface Plan {
  readonly state: ClusterState
  readonly options: PlanOptions
  /** The changes in the order in which they are made. */
  readonly changes: readonly Change[]
  readonly notes: readonly string[]
}

/** Each kind may refer to the earlier ones. */
const KINDS: readonly Change['kind'][] = ['topic', 'consumer group', 'user', 'quotas']
/** Number of objects that are changed at a time, so that their requests share commits. */
const CONCURRENCY = 16

/**
 * Returns the changes that make the cluster match the file. It only reads.
 * @throws ClusterFileError with all reasons for which the file cannot be applied.
 */
export async function planCluster(
  state: ClusterState,
  file: ClusterFile,
  options: PlanOptions
): Promise<Plan> {
  if (options.prune && state.cluster === null)
    assertNoProblems(['--prune needs a whole cluster, not a single broker group'])
  if (options.prune && file.owns === undefined)
    assertNoProblems([
      `--prune needs the names that the file owns, so that it deletes nothing of others: add a line such as owns: [shop-*], or owns: ['*'] for the whole cluster`
    ])
  const refersToTopics = entriesOf(file.consumerGroups).some(
    ([, spec]) => spec.forbiddenTopics !== undefined || spec.consumeModes !== undefined
  )
  const [topics, consumerGroups] = [file.topics, file.consumerGroups].map(each =>
    Object.keys(each ?? {})
  )
  if (!options.prune && !refersToTopics)
    for (const group of state.groups)
      group.sufficientNames = { topics: topics!, consumerGroups: consumerGroups! }
  const planning = new Planning(state, file, options)
  await planTopics(planning)
  await planConsumerGroups(planning)
  await planUsers(planning)
  await planQuotas(planning)
  await checkPermissions(planning)
  assertNoProblems(planning.problems.sort(compareText))
  const changes = planning.changes.sort(
    (a, b) => phaseOf(a, options) - phaseOf(b, options) || compareText(a.name, b.name)
  )
  return { state, options, changes, notes: [...new Set(planning.notes)].sort(compareText) }
}

/** Deletions follow all other changes, and a change of the caller's own account comes last. */
function phaseOf({ kind, name, action }: Change, { account }: PlanOptions): number {
  if (kind === 'user' && name === account) return 2 * KINDS.length
  const index = KINDS.indexOf(kind)
  return action === 'delete' ? 2 * KINDS.length - 1 - index : index
}

/** Reports the changes that the brokers would deny, if the account may read its own policies. */
async function checkPermissions({
  state,
  admin,
  options,
  changes,
  problems
}: Planning): Promise<void> {
  const { account } = options
  if (account === null || changes.length === 0) return
  const group = state.groups[0]!
  const config = await group.config()
  if (config.get('authenticationEnabled') !== 'true') return
  const user = (await group.users().catch(nullOnClientError))?.get(account)
  if (user === undefined || user.userType?.toLowerCase() === 'super') return
  const allows = permissionsOf(await admin.auth.acl(group.address, `User:${account}`))
  const isAuthorized = config.get('authorizationEnabled') === 'true'
  for (const change of changes) {
    if (change.superOnly !== undefined)
      problems.push(`${subjectText(change)}: only a super user may ${change.superOnly}`)
    for (const { resource, actions } of isAuthorized ? change.needs : []) {
      const { type } = resource
      const name = type === 'Cluster' ? (config.get('brokerClusterName') ?? '') : resource.name
      if (!allows({ resource: { type, name }, actions }))
        problems.push(`${subjectText(change)}: ${account} lacks ${actions[0]} on ${type}:${name}`)
    }
  }
}

/**
 * Makes the changes, and waits until all servers have applied what they revoke.
 * @throws CommandError at the first change that fails. It says how many were made.
 */
export async function executePlan(context: CommandContext, plan: Plan): Promise<void> {
  const { changes, options } = plan
  const phases = new Map<number, Change[]>()
  for (const change of changes) {
    const phase = phaseOf(change, options)
    if (!phases.has(phase)) phases.set(phase, [])
    phases.get(phase)!.push(change)
  }
  // Name servers may reject the caller's old password afterwards.
  const members = changes.some(({ revokes }) => revokes) ? await membersOf(context, plan) : null
  let done = 0
  const failures: { change: Change; error: unknown }[] = []
  const make = async (change: Change): Promise<void> => {
    try {
      for (const step of change.steps) await step(context)
    } catch (error) {
      failures.push({ change, error })
      throw error
    }
    done += 1
    // Scripts of RocketMQ's list commands may take any text on stderr for a failure.
    if (context.io.isTerminal === true) context.progress('Applying', done, changes.length)
  }
  try {
    for (const phase of phases.values()) await forEachConcurrently(phase, make, CONCURRENCY)
  } catch (cause) {
    const reasons = failures
      .slice(0, 3)
      .map(({ change, error }) => `${subjectText(change)}: ${reasonOf(error).split('\n')[0]}`)
    throw new CommandError(
      `${reasons.join('; ')}. ${done} of ${changes.length} changes were made; the same command continues with the others`,
      { cause }
    )
  }
  if (members !== null) await confirm(context, members, ownNewPassword(plan))
}

/** Returns the members of each broker group, by the address of one of them. */
async function membersOf(context: CommandContext, { state }: Plan): Promise<Map<string, string[]>> {
  if (state.cluster === null)
    return new Map(state.groups.map(({ address }) => [address, [address]]))
  const groups = await context.groups(state.cluster)
  return new Map(groups.map(group => [anyAddress(group)!, [...group.addresses.values()]]))
}

function ownNewPassword({ changes, options: { account, passwords } }: Plan): Revocation {
  const isChanged = changes.some(
    ({ kind, name, fields }) =>
      kind === 'user' && name === account && fields.some(({ setting }) => setting === 'password')
  )
  return isChanged ? { username: account!, password: passwords.get(account!) } : {}
}
