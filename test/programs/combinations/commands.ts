/** The operator's commands, and what each one does to each kind of topic. */
import type { TopicKind } from '../../../src/protocol/topicKinds.ts'
import type { TestCluster } from '../../../src/testing/index.ts'
import { eventually } from '../../broker/helpers.ts'
import { BACKLOG, type Cell, CLUSTER, DEAD, HELD, OLD } from './cell.ts'
import { type Cleanups, fixtureAt, startTestCluster } from './fixture.ts'

/** What a consumer receives after the command, besides the messages that are sent later. */
export interface Outcome {
  /** In the order of each key. */
  readonly delivered: readonly string[]
  /** Values that may arrive once more, because the consumer may have fetched them already. */
  readonly fetched?: readonly string[]
  /** Values that are exempt from the order of their key. */
  readonly unordered?: readonly string[]
  /** The reason with which the command fails. */
  readonly rejection?: RegExp
}

export interface Fixture {
  readonly cleanups: Cleanups
  readonly cluster: Pick<TestCluster, 'address' | 'advance'>
  readonly cells: readonly Cell[]
}

export interface Command {
  /** The `mqadmin` commands that the column covers. */
  readonly covers: readonly string[]
  readonly settings?: Record<string, string>
  /** What the consumer handles before it reaches its state. Default: OLD. */
  readonly first?: readonly string[]
  /** Runs once when all cells are prepared. Returns the part that each cell runs. */
  begin(fixture: Fixture): Promise<(cell: Cell) => Promise<unknown>>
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
const keysMove = (cell: Cell): Outcome => ({ ...unchanged(cell), unordered: cell.backlog })
const everything = (cell: Cell): Outcome => ({
  delivered: [...OLD, ...held(cell), ...cell.backlog]
})
const nothing = (): Outcome => ({ delivered: [] })
const gone = (cell: Cell): Outcome => ({ delivered: [], fetched: prefetched(cell) })
/** The clock has also passed the invisible time of a message that is being handled. */
const expired = (cell: Cell): Outcome => ({
  delivered: [],
  fetched: [...prefetched(cell), ...held(cell)]
})
const resent = (cell: Cell): Outcome => ({ delivered: [DEAD, ...cell.backlog], unordered: [DEAD] })
/** The backlog comes twice. Its copies pass through a retry topic, so they may come last of all. */
function replayed(cell: Cell): Outcome {
  const { delivered } = everything(cell)
  return { delivered, fetched: cell.backlog, unordered: delivered }
}
const CORRECTED = 'a-corrected'
const corrected = (cell: Cell): Outcome => ({
  delivered: [CORRECTED, ...cell.backlog],
  unordered: [CORRECTED]
})
const TOO_LATE = /tooLate[\s\S]*not all messages were cancelled in time/
const NOT_IN_TIME = /(?:tooLate|uncertain)[\s\S]*not all messages were cancelled in time/
/** In these kinds, only delayed messages can be cancelled. */
const tooLate = rejected(TOO_LATE)
/** Static topics are pulled, so until a commit the broker cannot tell that a message was consumed. */
const notInTime = rejected(NOT_IN_TIME)
/** The message is cancelled in time, unless the consumer has fetched or consumed it. */
function cancelled(cell: Cell): Outcome {
  if (cell.state === 'idle') return (cell.kind === 'static' ? notInTime : tooLate)(cell)
  if (cell.cancellation === 'tooLate') return unchanged(cell)
  const fetched = cell.cancellation === 'uncertain' ? cell.backlog.slice(1) : []
  return { delivered: cell.backlog.slice(0, 1), fetched }
}

async function reset(cell: Cell, ...argv: string[]): Promise<void> {
  const { topic, group, fixture } = cell
  await cell.tool(...argv, '-t', topic, '-g', group)
  // The broker notifies pulling consumers without a response. This request follows on the same
  // connection.
  if (!pulls(cell) || cell.state === 'stopped') return
  const [leader] = await fixture.admin.leaders(CLUSTER)
  await fixture.admin.offsets.consumerStatus(leader!, topic, group)
}

function deadLettered({ fixture, group }: Cell): Promise<boolean> {
  return eventually(async () => {
    const route = await fixture.admin.route(`%DLQ%${group}`).catch(() => null)
    if (route !== null) for await (const _ of fixture.mq.deadLetters(group)) return true
    return false
  })
}

export const COMMANDS = {
  reset: {
    covers: ['resetOffsetByTime'],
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
    covers: ['skipAccumulatedMessage'],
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
    covers: ['deleteTopic'],
    begin: forEach(async cell => {
      await cell.tool('deleteTopic', '-c', CLUSTER, '-t', cell.topic)
      await cell.create()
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
    covers: ['updateTopic', 'updateStaticTopic'],
    begin: forEach(cell => cell.setQueues(3, 3)),
    outcomes: {
      ordinary: keysMove,
      internal: keysMove,
      static: keysMove,
      lite: unchanged,
      priority: unchanged,
      byKey: unchanged,
      compacted: rejected(/does not support more queues: keys would move/)
    }
  },
  'fewer queues': {
    covers: ['updateTopic', 'updateStaticTopic'],
    // The other kinds must drain their read queues first.
    begin: forEach(cell => cell.setQueues(['lite', 'byKey'].includes(cell.kind) ? 1 : 2, 1)),
    outcomes: {
      ordinary: keysMove,
      internal: keysMove,
      static: rejected(/queues/),
      lite: unchanged,
      priority: unchanged,
      byKey: unchanged,
      compacted: rejected(/does not support fewer queues: the values in the removed queues/)
    }
  },
  move: {
    covers: ['spreadTopics', 'remappingStaticTopic'],
    async begin({ cleanups, cluster, cells }) {
      await startTestCluster(cleanups, { namesrvAddr: cluster.address, brokerName: 'second' })
      await cells[0]!.tool('spreadTopics', '-b', 'second')
      return cell => cell.tool('remappingStaticTopic', '-t', cell.topic, '-b', 'second')
    },
    outcomes: {
      ordinary: cell => ({ ...keysMove(cell), rejection: /static topic/ }),
      internal: rejected(/static topic/),
      // gRPC consumers read the physical queues.
      static: cell => (pulls(cell) ? unchanged(cell) : keysMove(cell)),
      lite: rejected(/static topic/),
      priority: rejected(/static topic/),
      byKey: rejected(/static topic/),
      compacted: rejected(/static topic/)
    }
  },
  copy: {
    covers: ['copyMessages'],
    async begin({ cleanups }) {
      const target = await fixtureAt(cleanups, (await startTestCluster(cleanups)).address)
      return async cell => {
        const source = cell.fixture
        cell.fixture = target
        await Promise.all([cell.create(), cell.putGroup()])
        cell.fixture = source
        await cell.tool('copyMessages', '-t', cell.topic, '-d', target.address)
        await cell.close()
        cell.delivered = []
        cell.fixture = target
      }
    },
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
  resend: {
    covers: ['resendDeadLetters'],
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
  replay: {
    covers: ['replayMessages'],
    begin: forEach(cell =>
      cell.tool('replayMessages', '-t', cell.topic, '-g', cell.group, '-b', '0')
    ),
    outcomes: {
      ordinary: replayed,
      internal: replayed,
      static: replayed,
      lite: replayed,
      priority: replayed,
      byKey: replayed,
      compacted: replayed
    }
  },
  'correct and resend': {
    covers: ['resendMessage'],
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
    covers: ['cancelMessage'],
    begin: forEach(async cell => {
      const id = cell.ids.get(cell.state === 'idle' ? OLD[1]! : BACKLOG[1]!)!
      await cell.tool('cancelMessage', '-t', cell.topic, '-i', id).catch((error: Error) => {
        const mayHaveIt = prefetched(cell).length > 0 && cell.kind !== 'compacted'
        if (!mayHaveIt || !NOT_IN_TIME.test(error.message)) throw error
        cell.cancellation = TOO_LATE.test(error.message) ? 'tooLate' : 'uncertain'
      })
    }),
    outcomes: {
      ordinary: cancelled,
      internal: cancelled,
      static: cancelled,
      lite: tooLate,
      priority: cancelled,
      byKey: cancelled,
      compacted: tooLate
    }
  },
  trim: {
    covers: ['deleteExpiredCommitLog'],
    settings: {
      fileReservedTime: '1',
      cleanFileForciblyEnable: 'true',
      mappedFileSizeCommitLog: '1048576',
      maxMessageSize: '262144'
    },
    async begin({ cluster, cells }) {
      const { admin, mq } = cells[0]!.fixture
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
      ordinary: expired,
      internal: expired,
      static: expired,
      lite: expired,
      priority: expired,
      byKey: expired,
      compacted: cell => ({ ...unchanged(cell), fetched: held(cell) })
    }
  }
} satisfies Record<string, Command>
