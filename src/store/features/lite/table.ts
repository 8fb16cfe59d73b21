import { topicTypeOf } from '../../../protocol/index.ts'
import type { Own as EpochTables } from '../../epochs/table.ts'
import type { GroupsView } from '../../metadata/groups.ts'
import type { MovedView } from '../../metadata/moved.ts'
import { type OffsetTables, setLightOffset } from '../../metadata/offsets.ts'
import type { TopicsView } from '../../metadata/topics.ts'
import { command, Pressure, type Table } from '../../state/table.ts'
import { LITE_STARTS } from '../../values/liteStarts.ts'
import type { ValueTables } from '../../values/table.ts'
import type { PopOrderTable } from '../pop/popOrders.ts'
import { dispatch } from './dispatch.ts'
import type { LightArrival, LightDrop, LightSubscribe, TakenOver } from './lightChanges.ts'
import { consumerOffsetsOf, LIGHT_BLOCK_RECORD, LIGHT_RECORD } from './lightCodec.ts'
import { LIGHT_JOURNAL_RECORD } from './lightJournal.ts'
import { LightTable, type LightView } from './lightTable.ts'

export interface Needs
  extends OffsetTables,
    EpochTables,
    TopicsView,
    GroupsView,
    MovedView,
    ValueTables {
  readonly light: LightTable
  readonly orders: PopOrderTable
}

/**
 * Number of changed queues that makes a checkpoint urgent: each takes 2 µs of one tick to encode.
 */
const CHANGES_URGENT = 20_000

function subscribe(tables: Needs, { subscribe }: { subscribe: LightSubscribe }): boolean {
  const { group } = subscribe
  if (!tables.groups.has(group)) return false
  let any = tables.light.subscribe(subscribe)
  for (const [topic, offset] of subscribe.offsets)
    any = setLightOffset(tables, { group, topic, queueId: 0, offset }, true) || any
  return any
}

function drop({ light, orders }: Needs, { drops }: { drops: readonly LightDrop[] }): boolean {
  let any = false
  for (const drop of drops) {
    const groups = light.groupsOf(drop.name)
    if (!light.drop(drop)) continue
    for (const group of groups) orders.clear({ group, topic: drop.name, queueId: 0 })
    any = true
  }
  return any
}

export const lightTable = {
  feature: {
    name: 'light message queues',
    field: 'lightNamesEnd',
    isNeededBy: settings => topicTypeOf(settings) === 'LITE'
  },
  create: ({ gaps }, secret): { readonly light: LightTable } => ({
    light: new LightTable(secret, gaps)
  }),
  view: ({ light }): { readonly light: LightView } => ({ light }),
  commands: {
    lightSubscribe: command({ number: 51, apply: subscribe }),
    lightDrop: command({ number: 52, apply: drop })
  },
  records: {
    [LIGHT_RECORD]: {
      load: ({ light }, key, value) => light.load(key, value),
      isCumulative: true,
      compared: consumerOffsetsOf
    },
    [LIGHT_JOURNAL_RECORD]: {
      load: ({ light }, key, value) => light.checkpoint.loadJournal(key, value),
      isCumulative: true,
      compared: () => null
    },
    [LIGHT_BLOCK_RECORD]: { compared: () => null }
  },
  unsaved: ({ light }) => light.checkpoint.changes,
  pressure: ({ light }) =>
    light.checkpoint.changes < CHANGES_URGENT ? Pressure.none : Pressure.checkpointNow,
  save: ({ light }, into) => light.checkpoint.capture(into),
  saved: ({ light }) => light.checkpoint.flushed(),
  loaded: ({ light }) => light.checkpoint.loaded(),
  messageApplied: dispatch,
  changes: {
    /** Light message queues that received messages, one item per message. */
    lightArrivals: ({ light }): readonly LightArrival[] => light.arrivals.splice(0),
    /** Clients that lost a light message queue to another client. */
    takenOver: ({ light }): readonly TakenOver[] => light.drainRevocations()
  },
  deletingTopic({ topics, light, orders }, topic) {
    if (topicTypeOf(topics.get(topic)) !== 'LITE') return
    light.removeParent(topic)
    orders.removeLite(topic)
  },
  groupDeleted({ light, valueTable }, group) {
    light.endGroup(group)
    valueTable.apply(LITE_STARTS.put(group, null))
  },
  trimmed(tables) {
    tables.light.firstKept = tables.firstKept
  },
  invariants: { 'subscriptions are counted': ({ light }) => light.subscriptions >= 0 }
} satisfies Table<Needs>
