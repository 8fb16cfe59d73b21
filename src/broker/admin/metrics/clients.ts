import { groupBy } from '../../../platform/index.ts'
import { isSystemGroup, languageName, versionName } from '../../../protocol/index.ts'
import type { Labels, MetricFamilies, Values } from '../../core/families.ts'
import type { ClientInfo } from '../../metadata/clients/index.ts'
import type { MetadataContext } from '../../metadata/context.ts'

/** RocketMQ 5.3's label values for the consume types in heartbeats. */
const consumeModes: Readonly<Record<string, string>> = {
  CONSUME_ACTIVELY: 'pull',
  CONSUME_PASSIVELY: 'push',
  CONSUME_POP: 'pop'
}

/** Adds the numbers of connected clients. */
export function clientMetrics(broker: MetadataContext, families: MetricFamilies): void {
  const producers: Labels[] = []
  for (const group of broker.producers.groups())
    for (const client of broker.producers.members(group)) producers.push(labelsOf(client))
  families.gauge('rocketmq_producer_connections', 'Connected producers', counted(producers))
  const consumers: Labels[] = []
  for (const { name, consumeType, members } of broker.consumers.groups())
    for (const client of members.values())
      consumers.push({
        ...labelsOf(client),
        consumer_group: name,
        consume_mode: consumeModes[consumeType] ?? consumeType.toLowerCase(),
        is_system: String(isSystemGroup(name))
      })
  families.gauge('rocketmq_consumer_connections', 'Connected consumers', counted(consumers))
}

function labelsOf({ language, version }: ClientInfo): Labels {
  return {
    language: languageName(language).toLowerCase(),
    version: versionName(version).toLowerCase(),
    protocol_type: 'remoting'
  }
}

/** Counts the connections that have the same labels. */
function counted(connections: readonly Labels[]): Values {
  const byLabels = groupBy(connections, labels => JSON.stringify(labels))
  return Array.from(byLabels.values(), same => [same[0]!, same.length])
}
