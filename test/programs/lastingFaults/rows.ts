import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { availableParallelism } from 'node:os'
import { ClientError, Producer } from '../../../src/client/index.ts'
import { RequestCode } from '../../../src/protocol/index.ts'
import { sharedNowMs } from '../chaos/events.ts'
import { BROKERS } from '../chaos/systems.ts'
import { pause } from '../chaos/topics.ts'
import type { Cluster } from './cluster.ts'
import { withOfficialClients } from './officialClients.ts'
import type { FaultContext, Row } from './row.ts'

const BULK = 'Bulk'
/** Just below the default `maxMessageSize`. */
const LARGE_BYTES = 4_000_000
const LARGE_PAUSE_MS = 10_000
const HUNG_MS = 3_600_000
const LOOPS_PER_CORE = 20
const TWO_HOURS_MS = 7_200_000

function duration(ms: number): string {
  return ms < 1000 ? `${ms} ms` : `${ms / 1000} s`
}

function rate(mbit: number): string[] {
  return ['rate', `${mbit}mbit`, 'burst', '128kb', 'latency', '20ms']
}

async function bulkProducer({ nameServers }: Cluster): Promise<Producer> {
  const producer = new Producer({ nameServers, producerGroup: 'bulk', compressFromBytes: Infinity })
  await producer.start()
  return producer
}

/** Sends a message of `bytes` after each pause while the fault lasts. Resolves to a note. */
async function sendBulk(
  cluster: Cluster,
  { lasts }: FaultContext,
  bytes = LARGE_BYTES,
  pauseMs = LARGE_PAUSE_MS
): Promise<string> {
  await using producer = await bulkProducer(cluster)
  const body = randomBytes(bytes)
  let [sent, stored] = [0, 0]
  for (; lasts(); sent += 1) {
    try {
      await producer.send({ topic: BULK, body })
      stored += 1
    } catch (error) {
      if (!(error instanceof ClientError)) throw error
    }
    for (const endMs = sharedNowMs() + pauseMs; lasts() && sharedNowMs() < endMs; ) await pause(100)
  }
  return `${stored} of ${sent} large messages acknowledged`
}

/** Which members are slow, as a range of `FaultContext.members`. */
const SLOW_MEMBERS = [
  ['follower', 'a follower', 1, 2],
  ['leader', 'the leader', 0, 1],
  ['two', 'the leader and a follower', 0, 2],
  ['all', 'all members', 0, 3]
] as const

const hungLeader: Row = {
  name: 'hung-leader',
  title: "the leader's disk hangs",
  deliveryMsMax: 3000,
  prepare:
    cluster =>
    ({ members: [leader] }) =>
      cluster.slowDisks([leader], HUNG_MS)
}

const disks: Row[] = [
  ...SLOW_MEMBERS.flatMap(([name, who, from, to]) =>
    [50, 400, 1500, 5000].map(
      (ms): Row => ({
        name: `sync-${name}-${ms}`,
        title: `syncs take ${duration(ms)} on ${who}`,
        prepare:
          cluster =>
          ({ members }) =>
            cluster.slowDisks(members.slice(from, to), ms)
      })
    )
  ),
  ...[400, 1500, 5000].map(
    (ms): Row => ({
      name: `kill-${ms}`,
      title: `leader killed, a survivor syncs in ${duration(ms)}`,
      gapMsMax: 1000 + 5 * ms,
      prepare:
        cluster =>
        async ({ members: [leader, follower] }) => {
          await cluster.slowDisks([follower], ms)
          await pause(2000)
          await cluster.kill(leader)
        }
    })
  ),
  {
    name: 'kill-five',
    title: 'five members: two killed, a survivor syncs in 1.5 s',
    members: 5,
    gapMsMax: 1000 + 5 * 1500,
    prepare:
      cluster =>
      async ({ members }) => {
        await cluster.slowDisks(members.slice(2, 3), 1500)
        await pause(2000)
        await Promise.all(members.slice(0, 2).map(node => cluster.kill(node)))
      }
  },
  {
    name: 'restart-all',
    title: 'all members killed and restarted, syncs take 1.5 s',
    // The recovery of the log and of the state takes about a dozen syncs.
    gapMsMax: 45_000,
    prepare: cluster => async () => {
      await cluster.slowDisks(BROKERS, 1500)
      await Promise.all(BROKERS.map(node => cluster.kill(node)))
      await Promise.all(BROKERS.map(node => cluster.nodes.start(node)))
    }
  },
  hungLeader,
  ...withOfficialClients(hungLeader)
]

const links: Row[] = [
  ...[100, 40, 10].map(
    (mbit): Row => ({
      name: `rate-${mbit}`,
      title: `members send ${mbit} Mbit/s, with messages of 4 MB`,
      topics: [BULK],
      prepare: cluster => async moment => {
        for (const node of BROKERS) await cluster.nodes.links.slow(node, rate(mbit))
        return sendBulk(cluster, moment)
      }
    })
  ),
  {
    name: 'rate-in-10',
    title: 'followers receive 10 Mbit/s, with messages of 4 MB',
    topics: [BULK],
    prepare: cluster => async moment => {
      for (const node of moment.members.slice(1))
        await cluster.nodes.links.slow(node, rate(10), 'in')
      return sendBulk(cluster, moment)
    }
  },
  ...[1, 20, 200].map(
    (ms): Row => ({
      name: `delay-${ms}`,
      title: `${ms} ms of delay each way`,
      prepare: cluster => () => cluster.delayLinks(ms)
    })
  ),
  {
    name: 'delay-200-kill',
    title: '200 ms of delay each way, leader killed',
    prepare:
      cluster =>
      async ({ members: [leader] }) => {
        await cluster.delayLinks(200)
        await pause(2000)
        await cluster.kill(leader)
      }
  },
  {
    name: 'mtu',
    title: 'the preferred leader loses packets above 1400 bytes',
    settings: ['preferredLeaderId=n0'],
    topics: [BULK],
    async prepare(cluster) {
      await cluster.until('n0 to lead', async () => (await cluster.members())[0] === 'n0')
      return async moment => {
        // A token bucket drops the packets that exceed its burst.
        await cluster.nodes.links.slow('n0', ['rate', '1gbit', 'burst', '1400', 'latency', '20ms'])
        await sendBulk(cluster, moment, 3000, 200)
      }
    }
  }
]

/** Stops the processes of the nodes for 2 s of every 5 s. */
async function stall(
  cluster: Cluster,
  nodes: readonly string[],
  { lasts }: FaultContext
): Promise<void> {
  while (lasts()) {
    for (const node of nodes) cluster.nodes.signal(node, 'SIGSTOP')
    await pause(2000)
    for (const node of nodes) cluster.nodes.signal(node, 'SIGCONT')
    await pause(3000)
  }
}

const machines: Row[] = [
  ...SLOW_MEMBERS.map(
    ([name, who, from, to]): Row => ({
      name: `stall-${name}`,
      title: `stalls of 2 s every 5 s on ${who}`,
      prepare: cluster => moment => stall(cluster, moment.members.slice(from, to), moment)
    })
  ),
  {
    name: 'snapshot',
    title: 'a member copies a snapshot of 100 MB at 40 Mbit/s',
    ownOnly: true,
    settings: ['fileReservedTime=1'],
    topics: [BULK],
    async prepare(cluster) {
      const absent = await trimBeyondFollower(cluster)
      return async ({ members: [leader] }) => {
        await cluster.nodes.links.slow(leader, rate(40))
        const startMs = sharedNowMs()
        await cluster.nodes.start(absent)
        await cluster.nodes.inject(absent, { clockOffsetMs: TWO_HOURS_MS })
        await cluster.until('the snapshot', async () =>
          (await cluster.output(absent)).includes('copied and verified')
        )
        return `copied after ${Math.round((sharedNowMs() - startMs) / 1000)} s`
      }
    }
  },
  {
    name: 'busy',
    title: `${LOOPS_PER_CORE} busy loops for each core`,
    alone: true,
    prepare:
      () =>
      async ({ lasts }) => {
        // The scheduler shares time between sessions first, and each node has its own.
        const loops = Array.from({ length: LOOPS_PER_CORE * availableParallelism() }, () =>
          spawn('sh', ['-c', 'while :; do :; done'], { detached: true, stdio: 'ignore' })
        )
        while (lasts()) await pause(100)
        for (const loop of loops) loop.kill('SIGKILL')
      }
  }
]

/** Kills a follower, and lets the others delete entries that it lacks. Resolves to its name. */
async function trimBeyondFollower(cluster: Cluster): Promise<string> {
  const [leader, absent, ...others] = await cluster.members()
  await cluster.kill(absent)
  await using producer = await bulkProducer(cluster)
  const fill = async (megabytes: number): Promise<void> => {
    const body = randomBytes(1_000_000)
    for (let sent = 0; sent < megabytes; sent += 1) await producer.send({ topic: BULK, body })
  }
  await fill(20)
  for (const node of [leader, ...others])
    await cluster.nodes.inject(node, { clockOffsetMs: TWO_HOURS_MS })
  await fill(100)
  await cluster.until('the log to be trimmed', async () => {
    const address = cluster.address((await cluster.members())[0])
    await cluster.admin.invoke(address, RequestCode.DELETE_EXPIRED_COMMITLOG, {})
    return Number((await cluster.admin.brokers.runtimeInfo(address)).get('commitLogMinOffset')) > 0
  })
  return absent
}

export const ROWS: readonly Row[] = [
  { name: 'healthy', title: 'none', prepare: () => async () => {} },
  ...disks,
  ...links,
  ...machines
]
