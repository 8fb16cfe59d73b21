/** Health and contents of the broker groups of a release. */
import {
  type CommandContext,
  callLeader,
  finishStaticChange,
  growStaticTopic,
  memberState,
  type SpreadChange,
  spreadTo,
  topicChangeText
} from '../../admin/index.ts'
import {
  type DesiredGroup,
  type DesiredTopic,
  type DesiredUser,
  type Hook,
  waitFor
} from './hook.ts'

/** KV namespace on the name servers that lists the groups to which topics were already spread. */
const SPREAD = 'LEDGERMQ_SPREAD'
const QUEUES = 8
const TEST_TOPIC = 'LEDGERMQ_TEST'

/** A group that has a leader and is registered. */
export interface RunningGroup extends DesiredGroup {
  readonly brokerName: string
  readonly cluster: string
}

/**
 * Waits until each group has all its voters up and clients find its leader on every name server.
 * Skips paused groups.
 */
export async function healthyGroups(hook: Hook, seconds: number): Promise<RunningGroup[]> {
  const { brokers, nameServers } = hook.context.admin
  const running: RunningGroup[] = []
  for (const group of hook.plan.groups.filter(({ members }) => members > 0)) {
    const { name, address } = group
    await waitFor(hook, seconds, async () => {
      // A Service moves only new connections to a new leader.
      brokers.disconnect(address)
      const status = await brokers.raftStatus(address)
      if (status.role !== 'leader') return `the Service ${name} does not point to a leader`
      for (const member of status.members) {
        const state = member.role === 'voter' ? memberState(member, status) : 'catching up'
        // A slave at another site never votes, and no upgrade depends on it.
        if (state !== 'up' && member.priority >= 0) return `${name}: ${member.id} is ${state}`
      }
      const voters = status.members.filter(({ role }) => role === 'voter').length
      if (voters !== group.members) return `${name} has ${voters} of ${group.members} members`
      // `brokers.config` of the chart may have changed these names.
      const config = await brokers.config(address)
      const [brokerName, cluster] = [config.get('brokerName')!, config.get('brokerClusterName')!]
      for (const at of nameServers.addresses) {
        const leader = (await nameServers.clusters(at)).brokers.get(brokerName)?.addresses.get(0)
        if (leader === undefined) return `the name server ${at} knows no leader of ${brokerName}`
        await brokers.raftStatus(leader)
      }
      running.push({ ...group, brokerName, cluster })
      return null
    })
    hook.context.note('%s is healthy, with %d members%n', name, group.members)
    if (group.members === 2)
      hook.context.note('WARNING: with two members, %s stops while either is down%n', name)
  }
  return running
}

/**
 * Spreads topics to a group only once, so that topics that an operator assigns later stay where
 * they are.
 */
export async function spreadOnce({ context, api }: Hook, group: RunningGroup): Promise<void> {
  // Unlike the StatefulSet, the Service is never recreated while the group exists.
  const service = await api.find<{ metadata: { uid: string } }>(`services/${group.name}`)
  const uid = service?.metadata.uid ?? ''
  if ((await context.admin.nameServers.kv(SPREAD, group.brokerName)) === uid) return
  await logChanges(context, spreadTo(context, group.brokerName))
  await context.admin.nameServers.putKv(SPREAD, group.brokerName, uid)
}

/**
 * Creates or updates a user on one group. If policies are listed, they replace the existing ones.
 */
export async function ensureUser(
  { admin: { auth } }: CommandContext,
  at: string,
  { name: username, super: isSuper = false, policies }: DesiredUser,
  password: string
): Promise<void> {
  const user = { username, password, userType: isSuper ? 'Super' : 'Normal' }
  if ((await auth.user(at, username)) === null) await auth.createUser(at, user)
  else await auth.updateUser(at, user)
  if (policies === undefined) return
  const entries = policies.flatMap(({ resources, actions, decision = 'Allow', sourceIps = [] }) =>
    resources.map(resource => ({ resource, actions, decision, sourceIps }))
  )
  const subject = `User:${username}`
  if (entries.length > 0) await auth.updateAcl(at, subject, { policies: [{ entries }] })
  const present = (await auth.acl(at, subject))?.policies.flatMap(({ entries }) => entries) ?? []
  for (const { resource } of present)
    if (!entries.some(entry => entry.resource === resource))
      await auth.deleteAcl(at, subject, resource)
}

/**
 * Creates a topic on these groups, or updates it on those that have it. Never removes queues,
 * because their messages would become unreachable.
 */
export async function ensureTopic(
  { context, plan }: Hook,
  brokerNames: readonly string[],
  { name, queues, static: isStatic = false, attributes = {} }: DesiredTopic
): Promise<void> {
  const { topics } = context.admin
  const hosts: string[] = []
  for (const brokerName of brokerNames)
    if ((await callLeader(context, brokerName, at => topics.all(at))).has(name))
      hosts.push(brokerName)
  const configAt = (brokerName: string) =>
    hosts.length === 0 ? null : callLeader(context, brokerName, at => topics.config(at, name))
  const mapping = (await configAt(hosts[0] ?? ''))?.mappingDetail
  if (hosts.length > 0 && isStatic !== (mapping !== undefined))
    throw new Error(`the topic ${name} exists: set its static to ${!isStatic}`)
  if (isStatic) {
    // An earlier Job may have been killed. The queues of a paused group would count as missing.
    const isPaused = plan.groups.some(({ members, drains }) => members === 0 && drains !== true)
    const finished = isPaused ? null : await logChanges(context, finishStaticChange(context, name))
    const present = finished ?? mapping?.totalQueues
    const total = queues ?? present ?? QUEUES
    if (total !== present)
      await logChanges(context, growStaticTopic(context, name, new Set(brokerNames), total))
    return
  }
  for (const brokerName of hosts.length === 0 ? brokerNames : hosts) {
    const old = await configAt(brokerName)
    const count = queues ?? old?.writeQueueNums ?? QUEUES
    const config = {
      ...old,
      topicName: name,
      writeQueueNums: count,
      readQueueNums: Math.max(count, old?.readQueueNums ?? 0),
      // Brokers reject setting some attributes again, even to the same value.
      attributes: new Map(
        Object.entries(attributes).filter(([key, value]) => old?.attributes.get(key) !== value)
      )
    }
    await callLeader(context, brokerName, at => topics.put(at, config))
  }
}

/** Sends a message to each group by its route, as an application would, and reads it back. */
export async function roundTrips(hook: Hook, groups: readonly RunningGroup[]): Promise<void> {
  const { context, plan } = hook
  // Wait for all routes first: the client does not refetch a route that it has just fetched.
  for (const { brokerName } of groups) {
    await ensureTopic(hook, [brokerName], { name: TEST_TOPIC, queues: 1 })
    await waitFor(hook, plan.timeoutSeconds, async () => {
      const { queues } = await context.admin.route(TEST_TOPIC)
      const isRouted = queues.some(each => each.brokerName === brokerName)
      return isRouted ? null : `no route to ${brokerName}`
    })
  }
  for (const { brokerName } of groups) await roundTrip(context, brokerName)
}

async function roundTrip(context: CommandContext, brokerName: string): Promise<void> {
  const queue = { topic: TEST_TOPIC, brokerName, queueId: 0 }
  const body = context.platform.random.bytes(16).toString('hex')
  const producer = await context.producer(TEST_TOPIC)
  try {
    const { queueOffset } = await producer.send({ topic: TEST_TOPIC, body }, { queue })
    const { messages } = await context.admin.messages.pull(queue, queueOffset)
    if (messages[0]?.body.toString() !== body)
      throw new Error(`${brokerName} did not return the message at offset ${queueOffset}`)
  } finally {
    await producer.close()
  }
  context.note('%s: a message was sent and received%n', brokerName)
}

/** Runs changes to their end, and prints each. */
async function logChanges<T>(
  context: CommandContext,
  changes: AsyncGenerator<SpreadChange, T>
): Promise<T> {
  for (;;) {
    const next = await changes.next()
    if (next.done) return next.value
    context.note('%s%n', topicChangeText(next.value).trimEnd())
  }
}
