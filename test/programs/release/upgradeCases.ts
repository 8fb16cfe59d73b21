/** The loads and cases of `upgrade.ts`. All loads run through one upgrade and its way back. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import { pathToFileURL } from 'node:url'
import type { Test } from 'tap'
import { connect, Producer } from '../../../src/client/index.ts'
import { QUICK_JVM } from '../chaos/systems.ts'
import { QUEUES } from '../chaos/topics.ts'
import { DefaultClients, topicsOf } from '../interop/defaultClients.ts'
import { Cluster } from '../lastingFaults/cluster.ts'
import {
  checkBacklog,
  createInAllGroups,
  createInFirstGroup,
  populate
} from '../production/contents.ts'
import { CLUSTER, FIRST_GROUP, SECOND_GROUP } from '../production/definition.ts'
import { APPLICATION, asApplication, IS_PRODUCTION, JAVA_TLS } from '../production/environment.ts'
import { JobLoad } from './jobLoad.ts'
import { type Rollout, replaceMembers, replaceNameServers } from './rollout.ts'
import { SENT_TOPIC, SendLoad, storedBodies } from './sendLoad.ts'

/** Twelve cover each kind of job from both versions. */
const JOBS_PER_STEP = IS_PRODUCTION ? 12 : 60
/** A send fails after 3 s, so the load must leave the six brokers some CPU time. */
const JAVA_PAUSE_MS = IS_PRODUCTION ? 250 : 10

/** Runs inside the namespaces of `chaos/isolation.ts`. `release` is the folder of the old version. */
export async function testUpgrade(t: Test, release: string, javaVersion: string): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'ledgermq-upgrade-'))
  t.comment(`A failed run keeps its logs in ${directory}.`)
  const versions = new Map<string, string>()
  const versionOf = (node: string): string => versions.get(node) ?? release
  const cluster = await Cluster.open({ system: 'ledgermq', directory, settings: [], versionOf })
  const { admin, nameServers } = cluster
  if (IS_PRODUCTION) await populate(nameServers, ['Topic:*', 'Group:*'])
  for (const topic of [SENT_TOPIC, 'Jobs', 'Results', ...topicsOf(javaVersion)])
    await (topic.endsWith('Ordered') ? createInFirstGroup : createInAllGroups)(admin, topic, QUEUES)
  const account = IS_PRODUCTION ? APPLICATION : undefined
  const java = await DefaultClients.start(javaVersion, nameServers, account, [
    ...QUICK_JVM,
    `-DpauseMs=${JAVA_PAUSE_MS}`,
    ...JAVA_TLS
  ])
  const old = await import(pathToFileURL(join(release, 'build/client/index.js')).href)
  const jobs = await JobLoad.start(nameServers, [connect, old.connect])
  const sends = new SendLoad(nameServers)
  await sends.start()

  const offsets: number[] = []
  const rollout: Rollout = {
    cluster,
    versions,
    before: () => sends.burst(),
    async after() {
      const [sent, jobsSent] = [sends.sent.length, jobs.sent]
      await cluster.until(
        'more sends',
        async () => sends.sent.length > sent && jobs.sent > jobsSent + JOBS_PER_STEP
      )
      offsets.push(await sendToRecreatedTopic(cluster, offsets.length % 2))
      java.mark()
    }
  }
  await rollout.after()
  await replaceMembers(rollout, process.cwd(), 'last')
  await replaceNameServers(rollout, process.cwd())
  if (IS_PRODUCTION) await checkBacklog(nameServers)
  await replaceNameServers(rollout, release)
  await replaceMembers(rollout, release, 'first')
  const [results] = await Promise.all([java.results(), sends.stop(), jobs.stopSending()])

  await t.test(
    'a rolling upgrade and the way back: no send fails, no message is lost, or doubled in a group',
    async t => {
      t.strictSame(sends.failures, [])
      const found: string[] = []
      // A send that meets a leader change is retried at another group, which does not know its id.
      for (const group of [FIRST_GROUP, SECOND_GROUP]) {
        const own = await storedBodies(nameServers, SENT_TOPIC, group)
        t.equal(own.length, new Set(own).size, group)
        for (const body of own) found.push(body)
      }
      const stored = new Set(found)
      t.equal(stored.size, sends.sent.length, `${found.length - stored.size} are in both groups`)
      t.strictSame(
        sends.sent.filter(body => !stored.has(body)),
        [],
        `${found.length} messages`
      )
      if (IS_PRODUCTION) await checkBacklog(nameServers)
    }
  )
  await t.test('a recreated topic uses no offset twice', async t => {
    for (const queueId of [0, 1]) {
      const own = offsets.filter((_, at) => at % 2 === queueId)
      t.strictSame(
        own,
        [...new Set(own)].sort((a, b) => a - b)
      )
    }
  })
  await t.test('jobs of all kinds complete, with workers of both versions', async t => {
    await cluster.until('all jobs', async () => jobs.missing().length === 0).catch(() => {})
    t.strictSame(jobs.missing(), [], `${jobs.sent} jobs`)
    t.strictSame(await jobs.doubledSteps(), [], 'no step is stored twice')
  })
  await t.test(
    `RocketMQ's Java client ${javaVersion} fails no send, and gets all in order`,
    async t => {
      t.equal(results.length, topicsOf(javaVersion).length)
      for (const result of results) {
        t.comment(JSON.stringify(result))
        t.match(result, { failed: 0, missing: 0, disorders: 0, failure: '' }, result.topic)
      }
    }
  )
  await Promise.all([jobs.close(), admin.close()])
  await cluster.nodes.close()
  if (t.passing()) rmSync(directory, { recursive: true })
}

/**
 * Creates a topic, sends to one of its queues, and deletes it again, which members of all versions
 * must apply alike. Resolves to the message's offset.
 */
async function sendToRecreatedTopic(
  { admin, nameServers }: Cluster,
  queueId: number
): Promise<number> {
  const topic = 'Recreated'
  await createInAllGroups(admin, topic, QUEUES)
  const producer = new Producer({ nameServers, ...asApplication, producerGroup: 'R' })
  await producer.start()
  const { queueOffset } = await producer
    .send({ topic, body: 'x' }, { queue: { topic, brokerName: FIRST_GROUP, queueId } })
    .finally(() => producer.close())
  await admin.deleteTopic(CLUSTER, topic)
  return queueOffset
}
