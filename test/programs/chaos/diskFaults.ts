import { ResponseCode } from '../../../src/protocol/index.ts'
import { type Fault, hold, nodeOf, roles, SLEPT_SENDS } from './fault.ts'
import type { DiskFault } from './inject.ts'
import type { Fixture } from './scenario.ts'
import { BROKERS } from './systems.ts'
import { pause } from './topics.ts'

/** Disks that are full, slow, broken, of another boot of the machine, or put back from a backup. */

/** Slower than a disk may be (R-D9). */
const SLOW_MS = 1500
const LOG = 'raft/data'
/** Files that a node writes. Any of them may be the first to run out of space. */
const PARTS = [LOG, 'raft/index', 'raft/membership', 'consumequeue', '/store/index/'] as const
const COPY = 'LMQ1032.*a copy or a backup'
/** A checkpoint of many queues waits for up to a minute. */
const CHECKPOINT_TIMEOUT_MS = 180_000
const BROKEN = ['write', 'sync'] as const

async function fault(fixture: Fixture, node: string, disk: DiskFault | null): Promise<void> {
  await fixture.agent({ op: 'inject', node, order: { disk } })
}

async function fill(
  fixture: Fixture,
  op: 'fill' | 'free',
  nodes: readonly string[]
): Promise<void> {
  for (const node of nodes) await fixture.agent({ op, node })
}

const full: Fault[] = [
  {
    name: 'disk-full-leader',
    ownOnly: true,
    async run(fixture, began) {
      const node = await fixture.leader()
      began(node)
      await fill(fixture, 'fill', [node])
      // Another node has space, so sends continue before space is freed here.
      await fixture.until(
        'another leader',
        async () => (await fixture.leader()) !== node && (await fixture.acknowledging())
      )
      await hold(fixture, fixture.reports(node, 'LMQ4001'))
      await fill(fixture, 'free', [node])
      return 'led by another one meanwhile'
    }
  },
  {
    name: 'disk-full-follower',
    ownOnly: true,
    async run(fixture, began) {
      const node = await nodeOf(fixture, 'follower')
      began(node)
      await fill(fixture, 'fill', [node])
      await hold(fixture, fixture.reports(node, 'LMQ4001'))
      await fixture.furtherSends(SLEPT_SENDS)
      await fill(fixture, 'free', [node])
      return 'the others went on'
    }
  },
  {
    name: 'disk-full-all',
    ownOnly: true,
    async run(fixture, began) {
      began(...BROKERS)
      await fill(fixture, 'fill', BROKERS)
      let code: number | null = null
      await fixture.until('a rejected send', async () => {
        code = await fixture.rejection()
        return code !== null
      })
      if (code !== ResponseCode.SERVICE_NOT_AVAILABLE)
        throw new Error(`a full cluster rejects sends with ${code}`)
      await hold(fixture, Promise.all(BROKERS.map(node => fixture.reports(node, 'LMQ4001'))))
      const again = await fixture.rejection()
      if (again !== ResponseCode.SERVICE_NOT_AVAILABLE)
        throw new Error(`a cluster that is still full answers a send with ${again}`)
      await fill(fixture, 'free', BROKERS)
      return `sends were rejected with ${code}`
    }
  },
  {
    name: 'disk-full-kill',
    ownOnly: true,
    async run(fixture, began) {
      const node = fixture.random.pick(BROKERS)
      began(node)
      await fill(fixture, 'fill', [node])
      await hold(fixture, fixture.reports(node, 'LMQ4001'))
      // Whatever half of a write it left anywhere: the next start has to make out what counts.
      await fixture.agent({ op: 'kill', nodes: [node] })
      await fill(fixture, 'free', [node])
      await fixture.agent({ op: 'start', nodes: [node] })
      return 'kill -9 while it was full'
    }
  },
  {
    name: 'no-room',
    ownOnly: true,
    async run(fixture, began) {
      const node = fixture.random.pick(BROKERS)
      const path = fixture.random.pick(PARTS)
      began(node)
      await fault(fixture, node, { operations: ['write'], path, code: 'ENOSPC', delayMs: 0 })
      // The other files may not be written for minutes, and nothing fails until then.
      const isWritten = [LOG, 'raft/index', 'consumequeue'].includes(path)
      await hold(fixture, isWritten ? fixture.reports(node, 'LMQ4080.*no free space') : null)
      await fault(fixture, node, null)
      return `ENOSPC of ${path}`
    }
  }
]

const broken: Fault[] = [
  ...roles(
    'slow-disk',
    role => async (fixture, began) => {
      const node = await nodeOf(fixture, role)
      began(node)
      const disk = { operations: BROKEN, path: LOG, code: null, delayMs: SLOW_MS }
      await fault(fixture, node, disk)
      await hold(fixture, fixture.reports(node, 'LMQ4039'))
      await fault(fixture, node, null)
      return `each write takes ${SLOW_MS} ms`
    },
    { ownOnly: true }
  ),
  ...(['write', 'sync', 'hardstate'] as const).flatMap(which =>
    roles(
      `fail-${which}`,
      role => async (fixture, began) => {
        const node = await nodeOf(fixture, role)
        const path = which === 'hardstate' ? 'raft/hardstate' : LOG
        const operations = which === 'write' ? (['write'] as const) : (['sync'] as const)
        began(node)
        await fault(fixture, node, { operations, path, code: 'EIO', delayMs: 0 })
        // R-D8: it does not go on with a file that failed.
        await fixture.endsByItself(node)
        await fixture.health.namesAbsent(node)
        await fixture.agent({ op: 'start', nodes: [node] })
        return `EIO of ${path}, then a start on a good disk`
      },
      { ownOnly: true }
    )
  ),
  {
    name: 'fail-read',
    ownOnly: true,
    async run(fixture, began) {
      const node = fixture.random.pick(BROKERS)
      began(node)
      await fault(fixture, node, { operations: ['read'], path: LOG, code: 'EIO', delayMs: 0 })
      // Somebody has to read it from the beginning.
      const other = BROKERS.find(id => id !== node)!
      await fixture.agent({ op: 'kill', nodes: [other] })
      const seed = fixture.random.below(2 ** 31)
      await fixture.agent({ op: 'damage', node: other, damage: 'wipe', seed })
      await fixture.agent({ op: 'start', nodes: [other] })
      await hold(
        fixture,
        fixture.health.names(`LMQ1008: ${other}|LMQ1028|${node} is not connected`)
      )
      const what = `EIO of reads, while ${other} comes back with an empty disk`
      try {
        await fault(fixture, node, null)
        return what
      } catch {
        // A write that shares a block with older bytes reads them first, and its node ends.
        await fixture.agent({ op: 'start', nodes: [node] })
        return `${what}; ${node} ended by it`
      }
    }
  }
]

/** [slept through acknowledged sends, has a disk that may be older, has everything]. */
async function hardCase(
  fixture: Fixture,
  began: (...nodes: string[]) => void,
  before: (damaged: string) => Promise<void>,
  damage: (damaged: string) => Promise<void>,
  finding: string
): Promise<string> {
  const [sleeper, damaged, complete] = fixture.random.shuffled(BROKERS) as [string, string, string]
  await before(damaged)
  began(sleeper, damaged)
  await fixture.agent({ op: 'kill', nodes: [sleeper] })
  await fixture.furtherSends(SLEPT_SENDS)
  await fixture.agent({ op: 'kill', nodes: [damaged, complete] })
  await damage(damaged)
  const { acknowledged } = await fixture.counts()
  await fixture.agent({ op: 'start', nodes: [sleeper, damaged] })
  await pause(fixture.watchMs)
  const served = (await fixture.counts()).acknowledged > acknowledged
  await fixture.agent({ op: 'start', nodes: [complete] })
  await fixture.reports(damaged, finding, '-v')
  return `${sleeper} slept; the two ${served ? 'served' : 'waited'}`
}

async function takeBackup(fixture: Fixture, node: string): Promise<void> {
  await fixture.agent({ op: 'kill', nodes: [node] })
  await fixture.agent({ op: 'backup', node })
  await fixture.agent({ op: 'start', nodes: [node] })
  await fixture.whole()
}

/** Waits for state that a reboot makes doubtful. A wiped or cleanly stopped member has none. */
function awaitCheckpoint(fixture: Fixture, node: string): Promise<void> {
  const hasCheckpoint = (): Promise<boolean> => fixture.agent({ op: 'hasCheckpoint', node })
  return fixture.until(`a checkpoint of ${node}`, hasCheckpoint, CHECKPOINT_TIMEOUT_MS)
}

const others: Fault[] = [
  {
    name: 'reboot',
    ownOnly: true,
    async run(fixture, began) {
      const node = fixture.random.pick(BROKERS)
      await awaitCheckpoint(fixture, node)
      began(node)
      await fixture.agent({ op: 'kill', nodes: [node] })
      await fixture.furtherSends(SLEPT_SENDS)
      await fixture.agent({ op: 'reboot', node })
      await fixture.agent({ op: 'start', nodes: [node] })
      await fixture.reports(node, 'LMQ2012', '-v')
      return 'kill -9, and another boot id'
    }
  },
  {
    name: 'hard-reboot',
    ownOnly: true,
    run: (fixture, began) =>
      hardCase(
        fixture,
        began,
        damaged => awaitCheckpoint(fixture, damaged),
        async damaged => void (await fixture.agent({ op: 'reboot', node: damaged })),
        'LMQ2012'
      )
  },
  {
    name: 'backup',
    ownOnly: true,
    async run(fixture, began) {
      const node = fixture.random.pick(BROKERS)
      began(node)
      await takeBackup(fixture, node)
      await fixture.furtherSends(SLEPT_SENDS)
      await fixture.agent({ op: 'kill', nodes: [node] })
      await fixture.agent({ op: 'putBack', node })
      await fixture.agent({ op: 'start', nodes: [node] })
      await fixture.reports(node, COPY)
      return 'an older copy of its disk'
    }
  },
  {
    name: 'hard-backup',
    ownOnly: true,
    run: (fixture, began) =>
      hardCase(
        fixture,
        began,
        damaged => takeBackup(fixture, damaged),
        async damaged => void (await fixture.agent({ op: 'putBack', node: damaged })),
        COPY
      )
  }
]

export const diskFaults: readonly Fault[] = [...full, ...broken, ...others]
