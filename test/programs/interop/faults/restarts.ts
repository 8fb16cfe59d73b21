/**
 * Faults that meet running applications, and then ones that start. A consumer that starts has a
 * backlog, which it loses if it takes a failed query for "no offset".
 */
import assert from 'node:assert/strict'
import { BROKERS, SECOND_BROKERS } from '../../chaos/systems.ts'
import { pause } from '../../chaos/topics.ts'
import type { Cluster } from '../../lastingFaults/cluster.ts'
import { FIRST_GROUP, SECOND_GROUP } from '../../production/definition.ts'
import type { Application, Applications } from './applications.ts'
import { KINDS } from './clients.ts'
import { updateGroups } from './ordinaryDay.ts'
import { leaderOf, ROUTES_MS, repeat } from './scaling.ts'
import { RELEASE_NUMBERS } from './tally.ts'

/** So many messages cover all queues, also those whose pull was open when consumption stopped. */
const BACKLOG_MESSAGES = 16
const FIRST_TIME = '2020-01-01T00:00:00Z'

/** Runs the fault twice. It calls `start` at the moment at which the applications shall start. */
export async function repeatWithRestart(
  cluster: Cluster,
  applications: Applications,
  fault: (start: () => void) => Promise<void>
): Promise<void> {
  await fault(() => {})
  await applications.untilFlowing()
  await stopWithBacklog(cluster, applications)
  await fault(() => start(applications))
}

/** Skips a backlog of running consumers and rewinds them, then rewinds them during a restart. */
export async function skipAndRewind(cluster: Cluster, applications: Applications): Promise<void> {
  const { all } = applications
  const reset = async (time: string): Promise<void> => {
    for (const { topic } of all)
      await repeat(cluster, `resetOffsetByTime -g ${topic} -t ${topic} -s ${time}`)
  }
  const check = (title: string, holds: (each: Application) => boolean): void => {
    for (const each of all)
      applications.checks[`${each.client.title}, ${KINDS[each.kind]}, ${title}`] = holds(each)
  }
  await buildBacklog(cluster, applications)
  // The oldest ones may have been on their way, and the newest one may await its commit.
  const skipped = new Map(all.map(({ tally }) => [tally, tally.backlog.slice(-5, -1)]))
  await reset('now')
  await updateGroups(cluster, all, { consumeEnable: true })
  await applications.untilFlowing()
  check('skips', ({ tally }) => skipped.get(tally)!.every(one => tally.backlog.includes(one)))

  const paused = all.filter(({ client }) => client.pausesForRewind)
  await buildBacklog(cluster, applications, paused)
  const owed = new Map(all.map(({ tally }) => [tally, tally.requireAgain()]))
  const hasAll = ({ tally }: Application): boolean =>
    !tally.backlog.some(one => owed.get(tally)!.includes(one))
  await reset(FIRST_TIME)
  await updateGroups(cluster, paused, { consumeEnable: true })
  await applications.waitFor(hasAll)
  check('is rewound while it runs', hasAll)

  applications.killOldestRelease()
  await reset(FIRST_TIME)
  for (const { tally } of all) tally.requireAgain()
  start(applications)
}

/** Adds a group under running applications, and removes the first one while they restart. */
export async function replaceGroup(cluster: Cluster, applications: Applications): Promise<void> {
  await Promise.all(SECOND_BROKERS.map(node => cluster.nodes.start(node)))
  await leaderOf(cluster, SECOND_GROUP)
  await repeat(cluster, `spreadTopics -b ${SECOND_GROUP}`)
  await pause(ROUTES_MS)
  await applications.untilFlowing()
  await stopWithBacklog(cluster, applications)
  const drained = repeat(cluster, `drainBrokerGroup -b ${FIRST_GROUP}`)
  start(applications)
  await drained
  await Promise.all(BROKERS.map(node => cluster.kill(node)))
  await repeat(cluster, `removeBrokerGroup -b ${FIRST_GROUP}`)
}

/** Disables consumption, and resolves when each of these applications has a new backlog. */
async function buildBacklog(
  cluster: Cluster,
  applications: Applications,
  chosen = applications.all
): Promise<void> {
  const before = new Map(chosen.map(({ tally }) => [tally, new Set(tally.backlog)]))
  await updateGroups(cluster, chosen, { consumeEnable: false })
  const open = await applications.waitFor(({ tally }) => {
    const old = before.get(tally)
    return !old || tally.backlog.filter(one => !old.has(one)).length >= BACKLOG_MESSAGES
  })
  assert.deepEqual(open, [], 'applications without a backlog')
}

async function stopWithBacklog(cluster: Cluster, applications: Applications): Promise<void> {
  await buildBacklog(cluster, applications)
  applications.killOldestRelease()
  await updateGroups(cluster, applications.all, { consumeEnable: true })
}

function start(applications: Applications): void {
  applications.record('fault the applications start')
  // Their numbers follow the earlier ones, and stay below those of a new tag.
  applications.startRelease({ FIRST_NUMBER: `${RELEASE_NUMBERS / 2}` })
}
