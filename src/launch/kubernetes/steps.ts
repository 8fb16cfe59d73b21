/** The steps that the chart's hooks and pods run (deploy/kubernetes/ledgermq/README.md). */
import {
  type Command,
  type CommandContext,
  callLeader,
  command,
  required
} from '../../admin/index.ts'
import { reasonOf } from '../../platform/index.ts'
import type { KubernetesApi } from './api.ts'
import { validateConfigs } from './configs.ts'
import { assertDrained, cancelDrains, drain, removeStopped } from './drains.ts'
import { ensureTopic, ensureUser, healthyGroups, roundTrips, spreadOnce } from './groups.ts'
import { type Hook, type Plan, waitFor } from './hook.ts'
import { assertGradualProtection } from './protection.ts'
import { ensureSecrets } from './secrets.ts'
import {
  alignClaims,
  assertNoShrink,
  reclaimReplicas,
  rolloutBlocker,
  updateBlocker
} from './statefulSets.ts'

/** Longest wait of a test for a healthy group, s. */
const TEST_SECONDS = 30
/** Longest wait of a pod for its load balancer, s. It is then restarted, and waits again. */
const ADDRESS_SECONDS = 300

/** Returns the steps as commands. They read their plan from the variable LEDGERMQ_PLAN. */
export function chartSteps(api: KubernetesApi): Command[] {
  const step = (name: string, description: string, run: (hook: Hook) => Promise<void>): Command =>
    command({
      name,
      description,
      example: '',
      options: {},
      async *run(context) {
        const text = context.io.env['LEDGERMQ_PLAN']
        if (text === undefined)
          throw new Error('LEDGERMQ_PLAN is not set: only the chart runs this')
        await run({ context, api, plan: JSON.parse(text) as Plan })
        yield { step: name }
      },
      text: () => ''
    })
  return [
    step('prepare', 'Validate settings, generate Secrets, and expand volumes', prepare),
    step('secrets', 'Only generate the Secrets, for the plain manifests', secrets),
    step('revert', 'Let the StatefulSets accept an older release, ready or not', revert),
    step('finish', 'Wait for healthy groups, create users and topics, and drain groups', finish),
    step('test', 'Send a message to each group, and read it back', test),
    command({
      name: 'address',
      description: "Print the address of a Service's load balancer as soon as it has one",
      example: '-s ledgermq-proxy',
      options: { service: required('s', 'name of the Service') },
      async *run(context, { service }) {
        yield await addressOf(context, api, service)
      },
      text: address => `${address}\n`
    })
  ]
}

async function prepare(hook: Hook): Promise<void> {
  const { sets, healthySeconds } = hook.plan
  await validateConfigs(hook.context)
  for (const set of sets) await assertNoShrink(hook, set)
  await assertDrained(hook)
  await secrets(hook)
  for (const set of healthySeconds === 0 ? [] : sets)
    await waitFor(hook, healthySeconds, () => updateBlocker(hook, set)).catch(error => {
      const advice = 'Nothing was changed. To upgrade nevertheless, set hooks.healthySeconds=0'
      throw new Error(`${reasonOf(error)}. ${advice}`, { cause: error })
    })
  await alignWorkloads(hook)
}

async function secrets(hook: Hook): Promise<void> {
  await assertGradualProtection(hook)
  await ensureSecrets(hook)
}

async function revert(hook: Hook): Promise<void> {
  await assertDrained(hook)
  await alignWorkloads(hook)
}

/** Makes the existing StatefulSets and Deployments accept the release's manifests. */
async function alignWorkloads(hook: Hook): Promise<void> {
  const { sets, deployments, timeoutSeconds } = hook.plan
  for (const set of sets) await alignClaims(hook, set)
  // The patch fails if a controller has updated the object's status in the meantime.
  await waitFor(hook, timeoutSeconds, async () => {
    for (const set of sets) await reclaimReplicas(hook, 'statefulsets', set)
    for (const each of deployments) await reclaimReplicas(hook, 'deployments', each)
    return null
  })
}

async function finish(hook: Hook): Promise<void> {
  const { context, plan } = hook
  for (const { name } of plan.sets)
    await waitFor(hook, plan.timeoutSeconds, () => rolloutBlocker(hook, name))
  const running = await healthyGroups(hook, plan.timeoutSeconds)
  if (running.length === 0) return
  const { cluster } = running[0]!
  await removeStopped(hook, cluster)
  const groups = running.filter(({ drains }) => drains !== true)
  await cancelDrains(hook, groups)
  for (const group of groups) if (group.spreads) await spreadOnce(hook, group)
  // Proxies and gateways may query any group about a user, including a group of another release.
  const all = await context.admin.nameServers.clusterBrokers(cluster)
  for (const [index, user] of plan.users.entries()) {
    const password = context.io.env[`PASSWORD_${index}`]?.trim() ?? ''
    if (password === '') throw new Error(`the password of the user ${user.name} is empty`)
    for (const { brokerName } of all)
      await callLeader(context, brokerName, at => ensureUser(context, at, user, password))
    context.note('The user %s is up to date%n', user.name)
  }
  // A topic that only a draining group has must move first, or it would be created a second time.
  for (const group of running) if (group.drains === true) await drain(hook, group)
  if (groups.length === 0) return
  const brokerNames = groups.map(({ brokerName }) => brokerName)
  for (const topic of plan.topics) {
    await ensureTopic(hook, brokerNames, topic)
    context.note('The topic %s is up to date%n', topic.name)
  }
}

async function test(hook: Hook): Promise<void> {
  const groups = await healthyGroups(hook, TEST_SECONDS)
  if (groups.length === 0) throw new Error('no group runs: brokers.replicas is 0')
  await roundTrips(
    hook,
    groups.filter(({ drains }) => drains !== true)
  )
}

async function addressOf(
  context: CommandContext,
  api: KubernetesApi,
  name: string
): Promise<string> {
  let address: string | undefined
  await waitFor({ context }, ADDRESS_SECONDS, async () => {
    const service = await api.find<{
      status?: { loadBalancer?: { ingress?: { hostname?: string; ip?: string }[] } }
    }>(`services/${name}`)
    if (service === null) return `there is no Service ${name}: set brokers.replicas in the chart`
    const [entry] = service.status?.loadBalancer?.ingress ?? []
    address = entry?.hostname ?? entry?.ip
    return address === undefined ? `the load balancer of ${name} has no address` : null
  })
  return address!
}
