import { HARNESS } from '../../chaos/links.ts'
import { BROKERS, NAME_SERVERS, SECOND_BROKERS } from '../../chaos/systems.ts'
import { pause } from '../../chaos/topics.ts'
import type { Cluster } from '../../lastingFaults/cluster.ts'
import { APPLICATION } from '../../production/environment.ts'
import { checkCrash } from './crashChecks.ts'
import { scaleOutAndIn } from './scaling.ts'

export interface Fault {
  readonly name: string
  readonly title: string
  /** Whether RocketMQ runs in place of LedgerMQ. */
  readonly isRocketMq?: true
  readonly needsAccounts?: true
  /** Whether the production cluster begins with one group, which the run replaces. */
  readonly scales?: true
  /** Interval at which the Java remoting clients poll routes. Only they run. */
  readonly routePollMs?: number
  /** Goal for the time after which consumers get messages again. */
  readonly deliveryMsMax?: number
  /** Resolves when the fault is over, or has become permanent. */
  inject(cluster: Cluster, leader: string): Promise<void>
  /** Runs further cases after the applications have ended, and resolves to results by title. */
  check?(cluster: Cluster): Promise<Record<string, boolean>>
}

async function isolate({ nodes }: Cluster, node: string, from: readonly string[]): Promise<void> {
  const others = from.filter(other => other !== node)
  await Promise.all(others.flatMap(to => [nodes.links.cut(node, to), nodes.links.cut(to, node)]))
}

async function loseMachine(cluster: Cluster, leader: string): Promise<void> {
  // Stopped first, because the links are not all cut at the same moment.
  cluster.nodes.signal(leader, 'SIGSTOP')
  await isolate(cluster, leader, [HARNESS, ...NAME_SERVERS, ...BROKERS, ...SECOND_BROKERS])
  await cluster.nodes.links.unplug(leader)
  await cluster.kill(leader)
}

/** Restarts the node after a second, as a service manager would. */
async function killAndRestart(cluster: Cluster, leader: string): Promise<void> {
  await cluster.kill(leader)
  await pause(1000)
  await cluster.nodes.start(leader)
}

async function untilBack(cluster: Cluster, node: string): Promise<void> {
  await cluster.until(`the return of ${node}`, async () => {
    const url = `http://${cluster.nodes.links.address(node)}:10913/ready`
    return (await fetch(url).catch(() => null))?.ok
  })
}

export const FAULTS: readonly Fault[] = [
  {
    name: 'kill',
    title: 'kill',
    deliveryMsMax: 3000,
    check: checkCrash,
    async inject(cluster, leader) {
      cluster.nodes.crash(leader)
      await cluster.until('the restart', async () =>
        (await cluster.output(leader)).includes('Restarting it')
      )
      await untilBack(cluster, leader)
    }
  },
  { name: 'kill-all', title: 'kill with the supervisor', inject: killAndRestart },
  { name: 'rocketmq-kill', title: 'RocketMQ: kill', isRocketMq: true, inject: killAndRestart },
  { name: 'machine', title: 'lost machine', inject: loseMachine },
  { name: 'machine-poll', title: 'lost machine, fast poll', routePollMs: 500, inject: loseMachine },
  {
    name: 'rocketmq-machine',
    title: 'RocketMQ: lost machine',
    isRocketMq: true,
    inject: loseMachine
  },
  {
    name: 'quorum',
    title: 'no quorum',
    async inject(cluster) {
      await Promise.all(BROKERS.map((node, at) => isolate(cluster, node, BROKERS.slice(at))))
      await pause(5000)
      await cluster.heal()
    }
  },
  {
    name: 'disks',
    title: 'slow disks',
    async inject(cluster) {
      await cluster.slowDisks(BROKERS, 1200)
      // Longer than the 30 s for which a client trusts a lock that it cannot renew.
      await pause(45_000)
      await cluster.heal()
    }
  },
  {
    name: 'restart',
    title: 'rolling restart',
    async inject(cluster, leader) {
      for (const node of [...BROKERS.filter(each => each !== leader), leader]) {
        await cluster.nodes.end(node, 'SIGTERM')
        await cluster.nodes.start(node)
        await untilBack(cluster, node)
      }
    }
  },
  {
    name: 'quota',
    title: 'quota',
    needsAccounts: true,
    async inject(cluster, leader) {
      const free = { readBytesPerSecond: 1e9, sendMessagesPerSecond: 1e6, storedBytes: 1e12 }
      const set = (limits: object) =>
        cluster.admin.quotas.set(cluster.address(leader), APPLICATION.accessKey, {
          ...free,
          ...limits
        })
      for (const limits of [
        { readBytesPerSecond: 4096 },
        { sendMessagesPerSecond: 10 },
        { storedBytes: 4096 }
      ]) {
        await set(limits)
        await pause(5000)
      }
      await set({})
    }
  },
  { name: 'scaling', title: '1 → 3 → 1 groups', scales: true, inject: scaleOutAndIn }
]
