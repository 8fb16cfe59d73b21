/** The production cluster's initial contents: accounts, quotas, topics and a backlog. */
import assert from 'node:assert/strict'
import { Admin, type MessageQueue, Producer } from '../../../src/client/index.ts'
import { LOG_DEFAULTS } from '../../../src/raft/log/logParts.ts'
import { QueueReader } from '../../helpers/readers.ts'
import { until } from '../operating/machines.ts'
import { Page } from '../operating/pages.ts'
import { CLUSTER, FIRST_GROUP, NAME, SECOND_GROUP } from './definition.ts'
import { APPLICATION, asOperator, IS_PRODUCTION, platform, runAsOperator } from './environment.ts'

/** The smallest values that a broker accepts, so that a short backlog exceeds them. */
export const SMALL_CACHES = { tailCacheBytes: 4 * 2 ** 20, tieredStoreCacheBytes: 16 * 2 ** 20 }
/** The second team of docs/operating/quotas.md, which owns the backlog. */
const NEIGHBOUR = { accessKey: 'cards', secretKey: 'password-of-cards' }
const TOPICS = Array.from({ length: 100 }, (_, n) => `Cards${n}`)
const BACKLOG = { groups: [FIRST_GROUP, SECOND_GROUP], topics: TOPICS }
/** The backlog of a run that begins with one group. It is small, because each step visits it. */
export const BEFORE_SCALING = { groups: [FIRST_GROUP], topics: TOPICS.slice(0, 5) }
const QUEUES = 4
/** Each queue has one message, and those of a group exceed its caches by a tenth. */
const BODY_BYTES = Math.ceil(
  (1.1 * (SMALL_CACHES.tailCacheBytes + LOG_DEFAULTS.readCacheBytes)) / (TOPICS.length * QUEUES)
)
/** Time for a request on a slow machine. */
const TIMEOUT_MS = 60_000

/** Sets up a new cluster. `resources` are those that the load may use, such as `Topic:Orders`. */
export async function populate(
  nameServers: string,
  resources: readonly string[],
  backlog = BACKLOG
): Promise<void> {
  const admin = new Admin({ nameServers, ...asOperator })
  await until(
    'all groups',
    async () => (await admin.leaders(CLUSTER)).length === backlog.groups.length
  )
  // One first: a leader creates the operator after it has registered, and delays repeated failures.
  await createInAllGroups(admin, TOPICS[0]!, QUEUES)
  await Promise.all(backlog.topics.slice(1).map(topic => createInAllGroups(admin, topic, QUEUES)))
  await admin.close()
  await runAsOperator(accountCommands(nameServers, resources))
  const client = { nameServers, platform, ...NEIGHBOUR, retryWithinMs: TIMEOUT_MS }
  const producer = new Producer({
    ...client,
    producerGroup: 'cards',
    compressFromBytes: 2 * BODY_BYTES
  })
  await producer.start()
  await eachQueue(backlog, queue =>
    producer.send({ topic: queue.topic, body: bodyOf(queue) }, { queue })
  )
  await producer.close()
}

/** Reads the backlog, which the caches cannot hold. Rejects if a message is missing or changed. */
export async function checkBacklog(nameServers: string): Promise<void> {
  const reader = new QueueReader({ nameServers, platform, ...NEIGHBOUR, group: 'cards-audit' })
  await reader.start()
  await eachQueue(BACKLOG, async queue => {
    // Retried: a read of damaged data fails until it is repaired.
    const { messages } = await until(nameOf(queue), () => reader.fetch(queue, 0))
    assert.ok(messages[0]?.body.equals(bodyOf(queue)), `${nameOf(queue)} has lost its backlog`)
  }).finally(() => reader.close())
}

/** Like `checkBacklog`, after a drain has moved the first group's backlog to any other queues. */
export async function checkMovedBacklog(nameServers: string): Promise<void> {
  const reader = new QueueReader({ nameServers, platform, ...NEIGHBOUR, group: 'cards-audit' })
  await reader.start()
  await eachQueue(BEFORE_SCALING, async origin => {
    const expected = bodyOf(origin)
    for (const queue of await reader.queues(origin.topic))
      for (let offset = 0, end = await reader.maxOffset(queue); offset < end; ) {
        const page = await until(nameOf(queue), () => reader.fetch(queue, offset))
        if (page.messages.some(({ body }) => body.equals(expected))) return
        offset = page.nextOffset
      }
    assert.fail(`${nameOf(origin)} has lost its backlog`)
  }).finally(() => reader.close())
}

/** Resolves to the address of the first group's leader, on which faults act; undefined if none. */
export async function firstLeader(admin: Admin): Promise<string | undefined> {
  const groups = await admin.nameServers.clusterBrokers(CLUSTER)
  return groups.find(({ brokerName }) => brokerName === FIRST_GROUP)?.addresses.get(0)
}

/** Creates a topic, and waits until its route has all groups. */
export async function createInAllGroups(
  admin: Admin,
  topic: string,
  queues: number,
  attributes = {}
): Promise<void> {
  await until(topic, async () => {
    await admin.createTopic(CLUSTER, topic, { queues, attributes })
    if (!IS_PRODUCTION) return true
    const groups = await admin.nameServers.clusterBrokers(CLUSTER)
    return (await admin.route(topic)).brokers.length === groups.length
  })
}

/** Creates a topic in the first group only, as docs/operating/scaling.md leaves an ordered one. */
export async function createInFirstGroup(
  admin: Admin,
  topicName: string,
  queues: number,
  attributes: Readonly<Record<string, string>> = {}
): Promise<void> {
  const topic = { topicName, readQueueNums: queues, writeQueueNums: queues }
  await until(topicName, async () => {
    const leader = await until('a leader', () => firstLeader(admin))
    await admin.topics.put(leader, { ...topic, attributes: new Map(Object.entries(attributes)) })
    return admin.route(topicName)
  })
}

function accountCommands(nameServers: string, resources: readonly string[]): string {
  const [productionPage, quotas] = [new Page('production'), new Page('quotas')]
  const user = ({ accessKey, secretKey }: typeof NEIGHBOUR, allowed: string): string[] => [
    `echo ${secretKey} >${accessKey}-password.txt`,
    productionPage.line('createUser', { shop: accessKey }),
    productionPage.line('createAcl', { 'Topic:Orders,Group:shop-*': allowed, shop: accessKey })
  ]
  const inContext = { ' -n 127.0.0.1:9876': '' }
  return [
    // A run has its name servers on machines of their own.
    `mqadmin context ${NAME} -n '${nameServers}'`,
    ...user(APPLICATION, resources.join()),
    ...user(NEIGHBOUR, 'Topic:Cards*,Group:cards-*'),
    quotas.line('-d --sendBytesPerSecond', inContext),
    quotas.line('-u cards --storedBytes', inContext)
  ].join('\n')
}

async function eachQueue(
  { groups, topics }: typeof BACKLOG,
  visit: (queue: MessageQueue) => Promise<unknown>
): Promise<void> {
  for (const topic of topics) {
    const inGroup = (brokerName: string) =>
      Array.from({ length: QUEUES }, (_, queueId) => visit({ topic, brokerName, queueId }))
    await Promise.all(groups.flatMap(inGroup))
  }
}

function nameOf({ topic, brokerName, queueId }: MessageQueue): string {
  return `${topic}/${brokerName}/${queueId}`
}

function bodyOf(queue: MessageQueue): Buffer {
  return Buffer.alloc(BODY_BYTES, nameOf(queue))
}
