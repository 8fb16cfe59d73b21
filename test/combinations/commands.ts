/** The operator's commands, and what each one does to each kind of topic. */
import type { TopicKind } from '../../src/protocol/index.ts'
import type { TestCluster } from '../../src/testing/index.ts'
import { eventually } from '../broker/helpers.ts'
import { BACKLOG, type Cell, CLUSTER, DEAD, HELD, OLD } from './cell.ts'
import { type Cleanups, stageAt, startTestCluster } from './stage.ts'

/** What a consumer receives after the command, besides the messages that are sent later. */
export interface Outcome {
  /** In the order of each key. */
  readonly delivered: readonly string[]
  /** Values that may arrive once more, because the consumer may have fetched them already. */
  readonly fetched?: readonly string[]
  /** The reason with which the command fails. */
  readonly rejection?: RegExp
}

export interface Scene {
  readonly cleanups: Cleanups
  readonly cluster: TestCluster
  readonly cells: readonly Cell[]
}

export interface Command {
  readonly settings?: Record<string, string>
  /** What the consumer handles before it reaches its state. Default: OLD. */
  readonly first?: readonly string[]
  /** Runs once when all cells are prepared. Returns the part that each cell runs. */
  begin(scene: Scene): Promise<(cell: Cell) => Promise<unknown>>
  readonly outcomes: Readonly<Record<TopicKind, (cell: Cell) => Outcome>>
}

const forEach = (run: (cell: Cell) => Promise<unknown>) => async () => run
const held = ({ state }: Cell): string[] => (state === 'busy' ? [HELD] : [])
const pulls = ({ way, kind }: Cell): boolean =>
  way.endsWith('client') && !['lite', 'priority', 'byKey'].includes(kind)
/** A consumer that pulls fetches ahead, and only a reset makes it drop those messages. */
const prefetched = (cell: Cell): string[] =>
  pulls(cell) && cell.state !== 'stopped' ? cell.backlog : []

const unchanged = (cell: Cell): Outcome => ({ delivered: cell.backlog })
const rejected = (rejection: RegExp) => (cell: Cell) => ({ ...unchanged(cell), rejection })
const everything = (cell: Cell): Outcome => ({
  delivered: [...OLD, ...held(cell), ...cell.backlog]
})
const nothing = (): Outcome => ({ delivered: [] })
const gone = (cell: Cell): Outcome => ({ delivered: [], fetched: prefetched(cell) })
const copied = (cell: Cell): Outcome => everything(cell)
const resent = (cell: Cell): Outcome => ({ delivered: [DEAD, ...cell.backlog] })
const CORRECTED = 'a-corrected'
const corrected = (cell: Cell): Outcome => ({ delivered: [CORRECTED, ...cell.backlog] })
/** The message is cancelled in time, unless the consumer has fetched it. */
const cancelled = (cell: Cell): Outcome =>
  cell.isTooLate ? unchanged(cell) : { delivered: cell.backlog.slice(0, 1) }

async function reset(cell: Cell, ...argv: string[]): Promise<void> {
  const { topic, group, stage } = cell
  await cell.tool(...argv, '-t', topic, '-g', group)
  // The broker notifies pulling consumers without a response. This request follows on the same
  // connection.
  if (!pulls(cell) || cell.state === 'stopped') return
  const [leader] = await stage.admin.leaders(CLUSTER)
  await stage.admin.offsets.consumerStatus(leader!, topic, group)
}

function deadLettered({ stage, group }: Cell): Promise<boolean> {
  return eventually(async () => {
    const route = await stage.admin.route(`%DLQ%${group}`).catch(() => null)
    if (route !== null) for await (const _ of stage.mq.deadLetters(group)) return true
    return false
  })
}

export const COMMANDS = {
  reset: {
    begin: forEach(cell => reset(cell, 'resetOffsetByTime', '-s', '0')),
    outcomes: {
      ordinary: everything,
      internal: everything,
      static: everything,
      lite: everything,
      priority: everything,
      byKey: everything,
      compacted: everything
    }
  },
  skip: {
    begin: forEach(cell => reset(cell, 'skipAccumulatedMessage')),
    outcomes: {
      ordinary: nothing,
      internal: nothing,
      static: nothing,
      lite: nothing,
      priority: nothing,
      byKey: nothing,
      compacted: nothing
    }
  },
  'delete and create': {
    begin: forEach(async cell => {
      await cell.tool('deleteTopic', '-c', CLUSTER, '-t', cell.topic)
      await cell.put(2)
    }),
    outcomes: {
      ordinary: gone,
      internal: gone,
      static: gone,
      lite: gone,
      priority: gone,
      byKey: gone,
      compacted: gone
    }
  },
  'more queues': {
    begin: forEach(cell => cell.put(3)),
    outcomes: {
      ordinary: unchanged,
      internal: unchanged,
      static: unchanged,
      lite: unchanged,
      priority: unchanged,
      byKey: unchanged,
      compacted: rejected(/does not support more queues: keys would move/)
    }
  },
  'fewer queues': {
    begin: forEach(cell => cell.put(1)),
    outcomes: {
      ordinary: unchanged,
      internal: unchanged,
      static: rejected(/queues/),
      lite: unchanged,
      priority: unchanged,
      byKey: unchanged,
      compacted: rejected(/does not support fewer queues: the values in the removed queues/)
    }
  },
  move: {
    async begin({ cleanups, cluster, cells }) {
      await startTestCluster(cleanups, { namesrvAddr: cluster.address, brokerName: 'second' })
      await cells[0]!.tool('spreadTopics', '-b', 'second')
      return cell => cell.tool('remappingStaticTopic', '-t', cell.topic, '-b', 'second')
    },
    outcomes: {
      ordinary: rejected(/static topic/),
      internal: rejected(/static topic/),
      static: unchanged,
      lite: rejected(/static topic/),
      priority: rejected(/static topic/),
      byKey: rejected(/static topic/),
      compacted: rejected(/static topic/)
    }
  },
  copy: {
    async begin({ cleanups }) {
      const target = await stageAt(cleanups, (await startTestCluster(cleanups)).address)
      return async cell => {
        const source = cell.stage
        cell.stage = target
        await Promise.all([cell.put(2), cell.putGroup()])
        cell.stage = source
        await cell.tool('copyMessages', '-t', cell.topic, '-d', target.address)
        await cell.close()
        cell.delivered = []
        cell.stage = target
      }
    },
    outcomes: {
      ordinary: copied,
      internal: copied,
      static: copied,
      lite: copied,
      priority: copied,
      byKey: copied,
      compacted: copied
    }
  },
  resend: {
    first: [DEAD, ...OLD],
    begin: forEach(async cell => {
      await deadLettered(cell)
      await cell.tool('resendDeadLetters', '-g', cell.group)
    }),
    outcomes: {
      ordinary: resent,
      internal: resent,
      static: resent,
      lite: resent,
      priority: resent,
      byKey: resent,
      compacted: resent
    }
  },
  'correct and resend': {
    first: [DEAD, ...OLD],
    begin: forEach(async cell => {
      const named = ['-t', cell.topic, '-g', cell.group, '-i', cell.ids.get(DEAD)!]
      await deadLettered(cell)
      await cell.tool('resendMessage', ...named, '-p', JSON.stringify(CORRECTED))
    }),
    outcomes: {
      ordinary: corrected,
      internal: corrected,
      static: corrected,
      lite: corrected,
      priority: corrected,
      byKey: corrected,
      compacted: corrected
    }
  },
  cancel: {
    begin: forEach(async cell => {
      const id = cell.ids.get(cell.state === 'idle' ? OLD[1]! : BACKLOG[1]!)!
      await cell.tool('cancelMessage', '-t', cell.topic, '-i', id).catch((error: Error) => {
        const mayBeLate = cell.state === 'idle' || (cell.state !== 'stopped' && pulls(cell))
        if (!mayBeLate || !error.message.includes('not all messages were cancelled')) throw error
        cell.isTooLate = true
      })
      if (cell.state === 'idle' && !cell.isTooLate) throw new Error('consumed, but "in time"')
    }),
    outcomes: {
      ordinary: cancelled,
      internal: cancelled,
      static: cancelled,
      lite: cancelled,
      priority: cancelled,
      byKey: cancelled,
      compacted: cancelled
    }
  },
  trim: {
    settings: { fileReservedTime: '1', mappedFileSizeCommitLog: '1048576', maxMessageSize: '262144' },
    async begin({ cluster, cells }) {
      const { admin, mq } = cells[0]!.stage
      await admin.createTopic(CLUSTER, 'Filler', { queues: 1 })
      const { queue } = await mq.send('Filler', 'first')
      for (let i = 0; i < 12; i++) await mq.send('Filler', 'x'.repeat(200_000))
      cluster.advance(2 * 3_600_000)
      await eventually(async () => {
        await cells[0]!.tool('deleteExpiredCommitLog', '-c', CLUSTER)
        return (await admin.messages.minOffset(queue)) > 0
      })
      return async () => {}
    },
    outcomes: {
      ordinary: gone,
      internal: gone,
      static: gone,
      lite: gone,
      priority: gone,
      byKey: gone,
      compacted: unchanged
    }
  }
} satisfies Record<string, Command>
