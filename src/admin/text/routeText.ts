import type { LogicalQueues, TopicRoute } from '../../client/index.ts'

/** Returns a route with the field names of RocketMQ. */
export function routeValue({ brokers, queues, orderConf, logical }: TopicRoute) {
  return {
    brokerDatas: brokers.map(({ cluster, brokerName, addresses }) => ({
      cluster,
      brokerName,
      brokerAddrs: addresses
    })),
    queueDatas: queues,
    orderTopicConf: orderConf,
    topicQueueMappingByBroker: logical?.registered ?? null
  }
}

export type RouteValue = ReturnType<typeof routeValue>

/**
 * Formats a route as RocketMQ's tools do: JSON indented by tabs, except that broker ids are bare
 * numbers in one line.
 */
export function routeText(route: RouteValue): string {
  const { orderTopicConf, topicQueueMappingByBroker: mappings } = route
  const brokers = route.brokerDatas.map(broker => {
    const pairs = [...broker.brokerAddrs].map(([id, address]) => `${id}:${JSON.stringify(address)}`)
    return object(3, [
      ['brokerAddrs', pairs.length === 0 ? '{}' : `{${pairs.join(',')}\n${tabs(3)}}`],
      ...jsonFields(broker, 'brokerName', 'cluster')
    ])
  })
  const queues = route.queueDatas.map(data =>
    object(
      3,
      jsonFields(data, 'brokerName', 'perm', 'readQueueNums', 'topicSysFlag', 'writeQueueNums')
    )
  )
  const fields: [string, string][] = [
    ['brokerDatas', list(brokers)],
    ['filterServerTable', '{}']
  ]
  if (orderTopicConf !== null) fields.push(['orderTopicConf', JSON.stringify(orderTopicConf)])
  fields.push(['queueDatas', list(queues)])
  if (mappings) fields.push(['topicQueueMappingByBroker', mappingsText(mappings)])
  return object(1, fields)
}

function mappingsText(registered: LogicalQueues['registered']): string {
  const mappings = [...registered].map(([brokerName, mapping]): [string, string] => {
    const pairs = [...mapping.currIdMap].map(([id, physicalId]) => `${id}:${physicalId}`)
    const text = object(3, [
      ...jsonFields(mapping, 'bname'),
      ['currIdMap', `{${pairs.join(',')}\n${tabs(3)}}`],
      ...jsonFields(mapping, 'dirty', 'epoch', 'scope', 'topic', 'totalQueues')
    ])
    return [brokerName, text]
  })
  return object(2, mappings)
}

function jsonFields<T>(item: T, ...names: readonly (keyof T & string)[]): [string, string][] {
  return names.map(name => [name, JSON.stringify(item[name])])
}

/** `depth` is the indentation level of the fields. */
function object(depth: number, fields: readonly (readonly [string, string])[]): string {
  const lines = fields.map(([name, text]) => `${tabs(depth)}"${name}":${text}`)
  return `{\n${lines.join(',\n')}\n${tabs(depth - 1)}}`
}

function list(items: readonly string[]): string {
  if (items.length === 0) return '[]'
  return `[\n${items.map(item => tabs(2) + item).join(',\n')}\n${tabs(1)}]`
}

function tabs(count: number): string {
  return '\t'.repeat(count)
}
