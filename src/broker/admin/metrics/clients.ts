import { isSystemGroup, languageName, versionName } from '../../../protocol/index.ts'
import type { Labels, MetricFamilies } from '../../core/families.ts'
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
  const producers = new Counts()
  for (const group of broker.producers.groups())
    for (const client of broker.producers.members(group)) producers.add(labelsOf(client))
  families.gauge('rocketmq_producer_connections', 'Connected producers', producers.values())
  const consumers = new Counts()
  for (const { name, consumeType, members } of broker.consumers.groups())
    for (const client of members.values())
      consumers.add({
        ...labelsOf(client),
        consumer_group: name,
        consume_mode: consumeModes[consumeType] ?? consumeType.toLowerCase(),
        is_system: String(isSystemGroup(name))
      })
  families.gauge('rocketmq_consumer_connections', 'Connected consumers', consumers.values())
}

function labelsOf({ language, version }: ClientInfo): Labels {
  return {
    language: languageName(language).toLowerCase(),
    version: versionName(version).toLowerCase(),
    protocol_type: 'remoting'
  }
}

/** Counts values with the same labels. */
class Counts {
  readonly #counts = new Map<string, [Labels, number]>()

  add(labels: Labels): void {
    const key = JSON.stringify(labels)
    const [, count] = this.#counts.get(key) ?? [labels, 0]
    this.#counts.set(key, [labels, count + 1])
  }

  values(): Iterable<[Labels, number]> {
    return this.#counts.values()
  }
}
