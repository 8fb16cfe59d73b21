/**
 * Removes broker groups in two upgrades: one drains a group, and the next deletes it. The hooks
 * before a release have no accounts or certificates, so they read the drain from an annotation.
 */
import { runMqadmin } from '../../admin/index.ts'
import type { RunningGroup } from './groups.ts'
import { type Hook, waitFor } from './hook.ts'
import type { Metadata } from './statefulSets.ts'

/** Annotation of a group's StatefulSet: `none`, `begun` or `finished`. A new set lacks it. */
const DRAIN = 'ledgermq/drain'

/** Resolves to the release's objects that belong to broker groups. */
async function listBrokers(
  { api, plan }: Hook,
  kind: 'statefulsets' | 'pods'
): Promise<Metadata[]> {
  const resource = `${kind}?labelSelector=${encodeURIComponent(plan.selector)}`
  const list = await api.find<{ items: { metadata: Metadata }[] }>(resource)
  return (list?.items ?? [])
    .map(({ metadata }) => metadata)
    .filter(({ labels }) => labels?.['app.kubernetes.io/component']?.startsWith('broker'))
}

/** @throws Error if the release would end a group whose drain has not finished. */
export async function assertDrained(hook: Hook): Promise<void> {
  for (const { name, annotations } of await listBrokers(hook, 'statefulsets')) {
    const group = hook.plan.groups.find(each => each.name === name)
    const ends = group === undefined || (group.drains === true && group.members === 0)
    if (ends && annotations?.[DRAIN] !== 'finished')
      throw new Error(
        `the broker group ${name} would take its messages with it. Nothing was changed. First upgrade with drain=true in its values, while it runs. To give up its messages instead: kubectl annotate --overwrite statefulset ${name} ${DRAIN}=finished`
      )
  }
}

/** Makes groups writable whose `drain` was reset, or that were added again with drained volumes. */
export async function cancelDrains(hook: Hook, groups: readonly RunningGroup[]): Promise<void> {
  const { records } = await hook.context.admin.nameServers.membership()
  for (const { name, annotations } of await listBrokers(hook, 'statefulsets')) {
    const group = groups.find(each => each.name === name)
    const mark = annotations?.[DRAIN]
    if (group === undefined || mark === 'none') continue
    // Until the group has joined again, the name servers still record it as removed.
    const state = records.get(group.brokerName)?.state
    if (mark !== undefined) await annotate(hook, name, 'begun')
    if (mark !== undefined || state === 'drained' || state === 'removed')
      await mqadmin(hook, 'addWritePerm', '-b', group.brokerName)
    await annotate(hook, name, 'none')
  }
}

/** Rejects if the group refuses, or is not drained after `timeoutSeconds`. */
export async function drain(hook: Hook, { name, brokerName }: RunningGroup): Promise<void> {
  await annotate(hook, name, 'begun')
  const timeout = String(hook.plan.timeoutSeconds)
  await mqadmin(hook, 'drainBrokerGroup', '-b', brokerName, '--timeout', timeout)
  await annotate(hook, name, 'finished')
}

/** Removes the groups that have stopped after a finished drain, which would count as missing. */
export async function removeStopped(hook: Hook, cluster: string): Promise<void> {
  const { context, plan } = hook
  await waitFor(hook, plan.timeoutSeconds, async () => {
    const pod = (await listBrokers(hook, 'pods')).find(
      ({ name }) => !plan.groups.some(group => group.name === name.replace(/-\d+$/, ''))
    )
    return pod === undefined ? null : `${pod.name} has not stopped`
  })
  const { brokers, records } = await context.admin.nameServers.membership()
  for (const [name, record] of records)
    if (
      record.cluster === cluster &&
      record.state === 'drained' &&
      brokers.get(name)?.addresses.size === 0
    )
      await mqadmin(hook, 'removeBrokerGroup', '-b', name)
}

function annotate({ api }: Hook, name: string, value: string): Promise<void> {
  return api.patch(`statefulsets/${name}`, { metadata: { annotations: { [DRAIN]: value } } })
}

async function mqadmin({ context }: Hook, ...line: string[]): Promise<void> {
  if ((await runMqadmin(line, context.io)) !== 0)
    throw new Error(`mqadmin ${line.join(' ')} has not finished. Upgrade again to continue`)
}
