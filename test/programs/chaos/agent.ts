/**
 * The process that manages a run's nodes: it starts and stops them and injects faults on the
 * conductor's command. `agent.js SERVER DIRECTORY SYSTEM FLUSH SEGMENT_BYTES`.
 */
import { randomInt } from 'node:crypto'
import process from 'node:process'
import { BucketRelay, type Misbehaviour, ObjectStore } from '../../helpers/objectStores.ts'
import { checkMemory } from '../production/servers.ts'
import { Bus, Recorder, Subject } from './bus.ts'
import type { Damage } from './damage.ts'
import type { InjectOrder } from './inject.ts'
import { Nodes } from './nodes.ts'
import { BUCKET_PORT, openSystem } from './systems.ts'
import { HAS_BUCKET } from './topics.ts'

export type AgentRequest =
  | { op: 'open'; episode: number; smallDisks: boolean; encrypted: boolean }
  | { op: 'start' | 'kill' | 'crash' | 'stop' | 'pause' | 'resume'; nodes: readonly string[] }
  | { op: 'damage'; node: string; damage: Damage; seed: number }
  | { op: 'fill' | 'free' | 'reboot' | 'backup' | 'putBack' | 'damageCodes'; node: string }
  | { op: 'hasCheckpoint'; node: string }
  | { op: 'cut'; pairs: readonly (readonly [from: string, to: string])[] }
  | { op: 'slow'; node: string; direction?: 'in' }
  | { op: 'strangers'; node: string; seed: number; holdMs: number }
  | { op: 'bucket'; state: Misbehaviour | 'killed' | null }
  | { op: 'heal' }
  | { op: 'inject'; node: string; order: InjectOrder }
  | { op: 'state' }
  | { op: 'close' }

export interface OpenResponse {
  nameServers: string
  /** Broker address → node. */
  brokers: Record<string, string>
}

export interface NodesState {
  /** Nodes that should run and do not, with their last words. */
  ended: Record<string, string>
}

const [server = '', directory = '', systemName = '', flush = '', segmentBytes = ''] =
  process.argv.slice(2)
const bus = await Bus.open(server)
bus.exitWithServer()
const system = await openSystem(systemName, flush, Number(segmentBytes))
const nodes = new Nodes(system, directory)
// SeaweedFS names Unix sockets in /tmp after its ports, and runs side by side share that folder.
const storePort = 12_000 + 4 * randomInt(1000)
const objects = new ObjectStore('seaweedfs', `${directory}/bucket`, storePort)
const relay = new BucketRelay(objects.port)
if (HAS_BUCKET) await relay.listen('0.0.0.0', BUCKET_PORT)
let recorder: Recorder | null = null
nodes.onLeader((node, term) =>
  recorder?.add({ at: nodes.nowMs(), client: node, op: 'leader', kind: 'ok', term })
)

bus.serve<AgentRequest>(Subject.agent, async request => {
  switch (request.op) {
    case 'open':
      recorder = new Recorder(bus, 'agent')
      if (HAS_BUCKET) await objects.start()
      return nodes.open(request)
    case 'bucket':
      relay.misbehaviour = request.state === 'killed' ? null : request.state
      await (request.state === 'killed' ? objects.kill() : objects.start())
      return null
    case 'start':
      return each(request.nodes, node => nodes.start(node))
    case 'kill':
      return each(request.nodes, node => nodes.end(node, 'SIGKILL'))
    case 'crash':
      return each(request.nodes, async node => nodes.launcher.crash(node))
    case 'stop':
      return each(request.nodes, node => nodes.end(node, 'SIGTERM'))
    case 'pause':
      return each(request.nodes, async node => nodes.signal(node, 'SIGSTOP'))
    case 'resume':
      return each(request.nodes, async node => nodes.signal(node, 'SIGCONT'))
    case 'damage':
      return nodes.damage(request.node, request.damage, request.seed)
    case 'damageCodes':
      return nodes.damageCodes(request.node)
    case 'fill':
      return nodes.fill(request.node)
    case 'free':
      return nodes.free(request.node)
    case 'reboot':
      return nodes.reboot(request.node)
    case 'hasCheckpoint':
      return nodes.hasCheckpoint(request.node)
    case 'backup':
      return nodes.backup(request.node)
    case 'putBack':
      return nodes.putBack(request.node)
    case 'cut':
      for (const [from, to] of request.pairs) await nodes.links.cut(from, to)
      return null
    case 'slow':
      return nodes.links.slow(request.node, undefined, request.direction)
    case 'strangers':
      return nodes.strangers(request.node, request.seed, request.holdMs)
    case 'heal':
      return nodes.links.heal()
    case 'inject':
      return nodes.inject(request.node, request.order)
    case 'state':
      checkMemory()
      return { ended: nodes.ended() } satisfies NodesState
    case 'close': {
      await nodes.close()
      const batches = (await recorder?.end()) ?? 0
      recorder = null
      return batches
    }
  }
})

async function each(
  names: readonly string[],
  act: (node: string) => Promise<unknown>
): Promise<null> {
  await Promise.all(names.map(act))
  return null
}
