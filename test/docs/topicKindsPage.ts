import {
  KIND_CONFLICTS,
  TOPIC_FEATURES,
  TOPIC_KINDS,
  type TopicFeature,
  type TopicKind
} from '../../src/protocol/topicKinds.ts'
import { code, page, table, text } from './markdown.ts'

const kinds = Object.keys(TOPIC_KINDS) as TopicKind[]
const features = Object.keys(TOPIC_FEATURES) as TopicFeature[]

const nameOf = (kind: string): string => TOPIC_KINDS[kind as TopicKind].title.replace(/^an? /, '')

function kindBlocks(kind: TopicKind): string[] {
  const name = nameOf(kind)
  const rows = features.flatMap(feature => {
    const cell = TOPIC_KINDS[kind].features[feature]
    const details = cell.works ? cell.note : cell.reason
    if (details === undefined) return []
    return [[TOPIC_FEATURES[feature], `${cell.works ? 'works' : '**rejected**'}: ${text(details)}`]]
  })
  return [`### ${name[0]!.toUpperCase()}${name.slice(1)}`, table(['Feature', 'Result'], rows)]
}

export function topicKindsPage(): string {
  const overview = kinds.map(kind => {
    const { mark, features: cells } = TOPIC_KINDS[kind]
    const results = features.map(feature => (cells[feature].works ? 'yes' : 'no'))
    return [nameOf(kind), mark.includes('=') ? code(mark) : mark, ...results]
  })
  const conflicts = Object.entries(KIND_CONFLICTS).flatMap(([first, reasons]) =>
    Object.entries<string>(reasons).map(([second, why]) => [nameOf(first), nameOf(second), why])
  )
  return page('Kinds of topics', 'src/protocol/topicKinds.ts', [
    `A topic has exactly one kind. A feature either works with that kind, or is rejected with the reason when
you request it. The message types \`NORMAL\`, \`FIFO\`, \`DELAY\` and \`TRANSACTION\` do not affect the kind.`,
    table(['Kind', 'Marked by', ...Object.values(TOPIC_FEATURES)], overview),
    `Until its first message, a compacted topic may change its queue count. \`spreadTopics\` skips the topics that
cannot be spread, and lists them. Sends from RocketMQ's remoting clients are accepted as RocketMQ accepts them,
even with a priority or a lite topic that has no effect.`,
    '## Reasons and notes',
    ...kinds.flatMap(kindBlocks),
    '## Kinds do not combine',
    'The broker rejects a request that would give a topic the marks of two kinds.',
    table(['Kind', 'Other kind', 'Reason'], conflicts)
  ])
}
