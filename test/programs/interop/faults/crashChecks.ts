/**
 * Checks the causes of failed sends, moved keys and stalled consumers directly. Whether an
 * application meets them depends on the moment of its route poll, and on how fast the broker restarts.
 */
import { rm, writeFile } from 'node:fs/promises'
import { silentLogger } from '../../../../src/platform/index.ts'
import {
  LanguageCode,
  PullSysFlag,
  RequestCode,
  request,
  signRequest
} from '../../../../src/protocol/index.ts'
import { RemotingClient } from '../../../../src/remoting/index.ts'
import { pause } from '../../chaos/topics.ts'
import type { Cluster } from '../../lastingFaults/cluster.ts'
import { createInAllGroups } from '../../production/contents.ts'
import { FIRST_GROUP, OPERATOR } from '../../production/definition.ts'
import { IS_PRODUCTION, platform } from '../../production/environment.ts'

const RESPONDED = 'responded'
const TOPIC = 'Crash'
/** As long as an election on slow disks. */
const ELECTION_MS = 5000
const RESPONSE_MS = 8000
const TIMEOUT_MS = 120_000
const POLL_MS = 50
const LONG_POLL = {
  ...{ consumerGroup: TOPIC, topic: TOPIC, queueId: '0', queueOffset: '0', maxMsgNums: '1' },
  ...{ subscription: '*', suspendTimeoutMillis: String(TIMEOUT_MS) },
  sysFlag: String(PullSysFlag.suspend | PullSysFlag.subscription)
}

/** Kills the leader's process, and delays its restart. Resolves to the results by their titles. */
export async function checkCrash(cluster: Cluster): Promise<Record<string, boolean>> {
  const { nodes, admin } = cluster
  // An ordinary topic leaves a group at once if it cannot elect a leader.
  await createInAllGroups(admin, TOPIC, 1, { '+message.type': 'FIFO' })
  const [leader, follower] = await cluster.members()
  const address = cluster.address(leader)
  const consumer = connectionTo(address, TIMEOUT_MS)
  const pull = consumer(RequestCode.PULL_MESSAGE, LONG_POLL)
  // The broker has sent the supervisor a copy of the connection before these responses.
  for (const responds of [consumer, connectionTo(address, TIMEOUT_MS)])
    if ((await responds(RequestCode.GET_BROKER_RUNTIME_INFO)) !== RESPONDED)
      throw new Error(`${leader} does not respond before the crash`)

  await writeFile(nodes.holdFile(leader), '')
  // Nobody wins the election while this follower is suspended.
  nodes.signal(follower, 'SIGSTOP')
  nodes.launcher.crash(leader)
  // A plain cluster has no other group to which keys could move.
  const routes = IS_PRODUCTION && {
    "routes keep an ordered topic's queues writable during an election": await staysInRoute(cluster)
  }
  nodes.signal(follower, 'SIGCONT')
  await cluster.until('another leader', async () => (await cluster.members())[0] !== leader)
  const relayed = connectionTo(address, RESPONSE_MS)
  const during = await relayed(RequestCode.GET_BROKER_RUNTIME_INFO)
  const relayedPull = relayed(RequestCode.PULL_MESSAGE, LONG_POLL, TIMEOUT_MS)
  await relayed(RequestCode.GET_BROKER_RUNTIME_INFO)
  await rm(nodes.holdFile(leader))
  // The keys of a TLS session die with the broker. Java repeats its pulls after such an error.
  const [ending, expected] = IS_PRODUCTION
    ? ['ends with a TLS error, not with a reset', 'SSL routines']
    : ['gets a response', RESPONDED]
  return {
    ...routes,
    "the killed leader's address responds before the broker is back": during === RESPONDED,
    [`an open pull ${ending}`]: (await pull).includes(expected),
    'a relayed connection outlasts the restart':
      (await relayedPull) === RESPONDED &&
      (await relayed(RequestCode.GET_BROKER_RUNTIME_INFO, {}, TIMEOUT_MS)) === RESPONDED
  }
}

/** Returns a function that sends a request as Go's client, and resolves to RESPONDED or an error. */
function connectionTo(address: string, timeoutMs: number) {
  const { clock, network } = platform
  const client = new RemotingClient({
    clock,
    network,
    logger: silentLogger,
    connectTimeoutMs: timeoutMs
  })
  return (
    code: number,
    fields: Record<string, string> = {},
    waitMs = timeoutMs
  ): Promise<string> => {
    const command = { ...request(code, { ...fields }), language: LanguageCode.GO }
    signRequest(command, OPERATOR)
    return client.invoke(address, command, waitMs).then(() => RESPONDED, String)
  }
}

/** Resolves to whether the route keeps broker id 0, without which Java's producers skip a group. */
async function staysInRoute(cluster: Cluster): Promise<boolean> {
  // Counts polls, so that one slow response from before the crash cannot use up the time.
  for (let poll = 0; poll < ELECTION_MS / POLL_MS; poll++) {
    const { brokers } = await cluster.until('the route', () => cluster.admin.route(TOPIC))
    if (!brokers.some(each => each.brokerName === FIRST_GROUP && each.addresses.has(0)))
      return false
    await pause(POLL_MS)
  }
  return true
}
