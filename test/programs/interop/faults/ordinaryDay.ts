/** Planned changes that each application meets sooner or later. */
import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { resolve } from 'node:path'
import { ClientError } from '../../../../src/client/index.ts'
import { QueueReader } from '../../../helpers/readers.ts'
import { sharedNowMs } from '../../chaos/events.ts'
import { pause } from '../../chaos/topics.ts'
import type { Cluster } from '../../lastingFaults/cluster.ts'
import { CLUSTER } from '../../production/definition.ts'
import { asOperator, runAsOperator } from '../../production/environment.ts'
import { type Application, type Applications, START_MS } from './applications.ts'
import { holdsLeases } from './clients.ts'
import { RELEASE_NUMBERS } from './tally.ts'

/** Each message whose number leaves a remainder of 1 always fails. */
export const POISON_EVERY = 10
export const RETRIES_MAX = 2
/** Longer than the clients' rebalance interval of 20 s. */
const OVERLAP_MS = 25_000
/** Each application sends a poison message within this time. */
const BACKLOG_MS = 15_000
const DEAD_LETTER_POLL_MS = 3000

/**
 * Starts a release that sends and subscribes to one more tag, and later kills the old one.
 *
 * A group with leases is owed the new tag once its new member runs. A pulling group is owed it
 * once its old member has ended; before that, `check` must name it if it has skipped a message.
 */
export async function rollOut(cluster: Cluster, applications: Applications): Promise<void> {
  const { all } = applications
  applications.startRelease({ TAG: 'v2', FILTER: 'v1 || v2', FIRST_NUMBER: `${RELEASE_NUMBERS}` })
  const absent = await applications.waitFor(({ client, kind, tally }) => {
    if (!holdsLeases(client, kind)) return tally.hasSentNewTag
    if (tally.hasReceivedNewTag) tally.requireNewTag()
    return tally.hasReceivedNewTag
  }, START_MS)
  assert.deepEqual(absent, [], 'applications whose new release does not run')
  await pause(OVERLAP_MS)
  applications.killOldestRelease()
  applications.record('fault the old release has ended')
  for (const { tally } of all) tally.requireNewTag()
  await applications.untilFlowing()
  const report = await mqadmin(cluster, 'check || true')
  for (const { client, kind, topic, tally } of all) {
    applications.record(`skipped ${topic} ${tally.skipped}`)
    if (!holdsLeases(client, kind) && tally.skipped > 0)
      assert.ok(report.includes(topic), `${topic} has skipped messages, but check says: ${report}`)
  }
}

/** Removes the leader from its group, while consumers are owed messages that it has stored. */
export async function retire(
  cluster: Cluster,
  leader: string,
  applications: Applications
): Promise<void> {
  await updateGroups(cluster, applications.all, { consumeEnable: false })
  await pause(BACKLOG_MS)
  await mqadmin(cluster, `raftRemoveMember -b ${cluster.address(leader)} -i ${leader}`)
  await cluster.nodes.end(leader, 'SIGTERM')
  await cluster.nodes.links.unplug(leader)
  await updateGroups(cluster, applications.all, { consumeEnable: true })
  void countDeadLetters(cluster, applications.all)
}

/** Changes settings of the applications' consumer groups. */
export async function updateGroups(
  { admin }: Cluster,
  applications: readonly Application[],
  settings: { consumeEnable?: boolean; brokerId?: number }
): Promise<void> {
  for await (const leader of admin.eachLeader(CLUSTER)) {
    const groups = await admin.topics.groups(leader)
    for (const { topic } of applications)
      await admin.topics.putGroup(leader, { ...groups.get(topic)!, ...settings })
  }
}

/** Counts a poison message as completed when it is a dead letter. Runs until the process ends. */
async function countDeadLetters(
  { nameServers }: Cluster,
  applications: readonly Application[]
): Promise<never> {
  const reader = new QueueReader({ nameServers, ...asOperator, group: 'TOOLS_CONSUMER' })
  const offsets = new Map<string, number>()
  const count = async ({ topic, tally }: Application): Promise<void> => {
    for (const queue of await reader.queues(`%DLQ%${topic}`)) {
      const key = JSON.stringify(queue)
      const { messages, nextOffset } = await reader.fetch(queue, offsets.get(key) ?? 0)
      offsets.set(key, nextOffset)
      for (const number of messages.map(({ body }) => Number(String(body))))
        if (number % POISON_EVERY === 1) tally.add('got', number, sharedNowMs())
    }
  }
  for (; ; await pause(DEAD_LETTER_POLL_MS)) {
    for (const application of applications)
      await count(application).catch(error => {
        // The topic is created with the first dead letter.
        if (!(error instanceof ClientError)) throw error
      })
  }
}

/** Resolves to a command's output. Rejects if it fails. */
async function mqadmin({ directory }: Cluster, line: string): Promise<string> {
  const log = resolve(directory, 'mqadmin.log')
  await runAsOperator(`{ mqadmin ${line}; } >'${log}' 2>&1`)
  return readFile(log, 'utf8')
}
