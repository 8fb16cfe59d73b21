import { type ChildProcess, spawn } from 'node:child_process'
import { appendFileSync, openSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import process from 'node:process'
import { createInterface } from 'node:readline'
import { JAVA_17_FLAGS } from '../../../../bench/peers/rocketmq.ts'
import { sharedNowMs } from '../../chaos/events.ts'
import {
  BROKERS,
  CONTROLLER_VERSION,
  QUICK_JVM,
  rocketMqClassPath,
  SECOND_BROKERS
} from '../../chaos/systems.ts'
import { pause, QUEUES } from '../../chaos/topics.ts'
import { Cluster, type ClusterOptions } from '../../lastingFaults/cluster.ts'
import {
  BEFORE_SCALING,
  checkBacklog,
  checkMovedBacklog,
  createInAllGroups,
  createInFirstGroup,
  populate
} from '../../production/contents.ts'
import { brokerLines, CLUSTER, INNER, OPERATOR } from '../../production/definition.ts'
import { APPLICATION, IS_PRODUCTION, SERVER_ENV } from '../../production/environment.ts'
import { checkMemory, spawnServer } from '../../production/servers.ts'
import { type Client, isOrdered, type Kind, topicOf } from './clients.ts'
import type { Fault } from './faults.ts'
import { type Figures, Tally } from './tally.ts'

/** Figures by topic. */
export type Cells = Record<string, Figures>

export interface Outcome {
  readonly cells: Cells
  /** Results of the fault's further cases, by title. */
  readonly checks: Record<string, boolean>
}

/** A message that takes longer counts as lost. POP's invisible time is a minute, ms. */
const WAIT_MS = 180_000
const START_MS = 400_000
/** RocketMQ's defaults, in place of those of a chaos run. */
const TRANSACTION_CHECKS = ['transactionTimeOut=6000', 'transactionCheckInterval=30000']
const MESSAGE_TYPES: Partial<Record<Kind, string>> = {
  orderly: 'FIFO',
  transactional: 'TRANSACTION'
}

/** Runs all applications through the fault on a new cluster. Its namespaces end the processes. */
export async function measure(
  fault: Fault,
  clients: readonly Client[],
  options: Pick<ClusterOptions, 'tools' | 'directory' | 'balancer'>
): Promise<Outcome> {
  const { directory } = options
  const { scales } = fault
  const system = fault.isRocketMq ? 'controller' : 'ledgermq'
  const addsAccounts = fault.needsAccounts && !IS_PRODUCTION
  const settings = [...TRANSACTION_CHECKS, ...(addsAccounts ? brokerLines(/^\w*auth/i) : [])]
  const operator = addsAccounts && { operator: OPERATOR }
  const cluster = await Cluster.open({ ...options, system, settings, scales, ...operator })
  const resources = clients.flatMap(each =>
    ['Topic', 'Group'].map(type => `${type}:${topicOf(each, '*')}`)
  )
  if (IS_PRODUCTION) await populate(cluster.nameServers, resources, scales && BEFORE_SCALING)
  const tallies = new Map<string, Tally>()
  for (const client of clients) {
    for (const kind of client.kinds) {
      await cluster.until('the topics', () => createTopic(cluster, fault, client, kind))
      tallies.set(topicOf(client, kind), new Tally())
    }
  }
  if (addsAccounts) await createAccount(cluster)
  if (clients.some(client => client.needsProxy)) await startProxy(cluster, fault)
  const programs = clients.map(client => startClient(cluster, fault, client, tallies))

  /** Resolves to the topics for which the condition is still false after the timeout. */
  const waitFor = async (holds: (tally: Tally) => boolean, timeoutMs: number) => {
    for (const endMs = sharedNowMs() + timeoutMs; ; await pause(500)) {
      checkMemory()
      const open = [...tallies].filter(([, tally]) => !holds(tally)).map(([topic]) => topic)
      if (open.length === 0 || sharedNowMs() > endMs) return open
    }
  }
  const untilFlowing = async (timeoutMs: number): Promise<number> => {
    const sinceMs = sharedNowMs()
    const stalled = await waitFor(tally => tally.flowsSince(sinceMs), timeoutMs)
    if (stalled.length > 0) throw new Error(`no messages arrive in ${stalled.join(', ')}`)
    return sharedNowMs()
  }
  await untilFlowing(START_MS)
  // The first round ends while the slowest client still starts.
  const fromMs = await untilFlowing(WAIT_MS)
  // The messages that are being handled when the fault begins count too.
  await untilFlowing(WAIT_MS)
  const [leader] = await cluster.members()
  appendFileSync(join(directory, 'events'), `${Math.round(sharedNowMs())} fault ${leader}\n`)
  await fault.inject(cluster, leader)
  const toMs = await untilFlowing(WAIT_MS)
  await waitFor(tally => tally.figures(fromMs, toMs).lost === 0, WAIT_MS)
  const [ended] = Object.entries(cluster.nodes.ended())
  if (ended !== undefined) throw new Error(`a node ended by itself: ${ended.join(': ')}`)
  const cells = Object.fromEntries(
    [...tallies].map(([topic, each]) => [topic, each.figures(fromMs, toMs)])
  )
  for (const program of programs) process.kill(-program.removeAllListeners('exit').pid!, 'SIGKILL')
  if (IS_PRODUCTION) await (scales ? checkMovedBacklog : checkBacklog)(cluster.nameServers)
  // They concern the members' own addresses.
  const checks = (options.balancer === undefined && (await fault.check?.(cluster))) || {}
  await cluster.nodes.close()
  return { cells, checks }
}

async function createTopic(
  cluster: Cluster,
  { scales }: Fault,
  client: Client,
  kind: Kind
): Promise<true> {
  const { admin } = cluster
  const topic = topicOf(client, kind)
  for await (const leader of admin.eachLeader(CLUSTER)) {
    await admin.topics.putGroup(leader, {
      groupName: topic,
      consumeMessageOrderly: kind === 'orderly'
    })
    // A consumer would find its new retry topic only with the next route poll.
    await admin.topics.put(leader, {
      topicName: `%RETRY%${topic}`,
      readQueueNums: 1,
      writeQueueNums: 1
    })
  }
  // Only a topic that declares its order keeps it when groups come and go.
  const hasType = client.needsProxy || (scales && kind === 'orderly')
  const attributes: Record<string, string> = kind === 'keyed' ? { '+order.by': 'KEY' } : {}
  if (hasType) attributes['+message.type'] = MESSAGE_TYPES[kind] ?? 'NORMAL'
  // An orderly application has one key, which must be in the group that the fault disturbs.
  const create = isOrdered(kind) ? createInFirstGroup : createInAllGroups
  await create(admin, topic, QUEUES, attributes)
  const mode = { topic, consumerGroup: topic, mode: 'POP', popShareQueueNum: 0 } as const
  for (const node of kind === 'pop' ? [...BROKERS, ...(scales ? [] : SECOND_BROKERS)] : [])
    await admin.brokers.setRequestMode(cluster.address(node), mode)
  return true
}

function hasAccounts(fault: Fault): boolean {
  return IS_PRODUCTION || fault.needsAccounts === true
}

async function createAccount(cluster: Cluster): Promise<void> {
  const leader = cluster.address((await cluster.members())[0])
  const { accessKey: username, secretKey: password } = APPLICATION
  await cluster.admin.auth.createUser(leader, { username, password, userType: 'Normal' })
  const rule = { actions: ['Pub', 'Sub'], sourceIps: [], decision: 'Allow' }
  const entries = ['Topic:*', 'Group:*'].map(resource => ({ resource, ...rule }))
  const policies = [{ policyType: 'Custom', entries }]
  await cluster.admin.auth.createAcl(leader, `User:${username}`, { policies })
}

async function startProxy(cluster: Cluster, fault: Fault): Promise<void> {
  const { directory, nameServers } = cluster
  const file = join(directory, 'proxy.json')
  const account = hasAccounts(fault) && {
    innerClientAuthenticationCredentials: JSON.stringify(INNER)
  }
  await writeFile(file, JSON.stringify({ rocketMQClusterName: CLUSTER, ...account }))
  const argv = fault.isRocketMq
    ? [
        ...['java', ...QUICK_JVM, ...JAVA_17_FLAGS, '-Xmx512m', `-Duser.home=${directory}`],
        ...['-cp', await rocketMqClassPath(CONTROLLER_VERSION)],
        'org.apache.rocketmq.proxy.ProxyStartup'
      ]
    : ['bin/mqproxy']
  const log = openSync(join(directory, 'proxy.log'), 'w')
  const home = fault.isRocketMq ? { ROCKETMQ_HOME: directory } : { HOME: directory }
  // RocketMQ's proxy exits if it finds no master.
  await cluster.until('the proxy', () => {
    const proxy = spawnServer('proxy', 'proxies', [...argv, '-pc', file, '-n', nameServers], {
      stdio: ['ignore', 'pipe', log],
      env: { ...process.env, ...home, ...SERVER_ENV }
    })
    return new Promise<boolean>(resolve => {
      proxy.once('exit', () => resolve(false))
      proxy.stdout!.on('data', (text: Buffer) => {
        appendFileSync(log, text)
        if (text.includes('startup successfully')) resolve(true)
      })
    })
  })
}

function startClient(
  { directory, nameServers }: Cluster,
  fault: Fault,
  client: Client,
  tallies: ReadonlyMap<string, Tally>
): ChildProcess {
  const [program, ...args] = client.command()
  const child = spawn(program!, [...args, topicOf(client, ''), client.kinds.join()], {
    stdio: ['ignore', 'pipe', openSync(join(directory, `${client.name}.log`), 'w')],
    detached: true,
    env: {
      ...process.env,
      HOME: directory,
      NAMESRV_ADDR: nameServers,
      PROXY_ADDR: '127.0.0.1:8081',
      // Six or nine brokers with TLS leave two cores little time for messages.
      ...(IS_PRODUCTION && { PAUSE_MS: fault.scales ? '2000' : '1000' }),
      ROUTE_POLL_MS: fault.routePollMs?.toString(),
      ...(hasAccounts(fault) && {
        ACCESS_KEY: APPLICATION.accessKey,
        SECRET_KEY: APPLICATION.secretKey
      })
    }
  })
  child.once('exit', () => {
    throw new Error(`the program of ${client.title} has ended`)
  })
  const events = openSync(join(directory, 'events'), 'a')
  createInterface({ input: child.stdout! }).on('line', line => {
    const atMs = sharedNowMs()
    const [event = '', kind = '', number] = line.split(' ')
    tallies.get(topicOf(client, kind))?.add(event, Number(number), atMs)
    appendFileSync(events, `${Math.round(atMs)} ${client.name} ${line}\n`)
  })
  return child
}
