import { compareText, type TopicRoute } from '../../client/index.ts'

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
  return valueText({ ...route, filterServerTable: {} }, '\n')
}

/** `newLine` is a line break with the indentation of the line in which the value begins. */
function valueText(value: unknown, newLine: string): string {
  if (typeof value !== 'object' || value === null) return JSON.stringify(value)
  const inner = `${newLine}\t`
  if (Array.isArray(value)) {
    const items = value.map(item => inner + valueText(item, inner))
    return items.length === 0 ? '[]' : `[${items.join(',')}${newLine}]`
  }
  const entries =
    value instanceof Map ? [...value] : Object.entries(value).sort(([a], [b]) => compareText(a, b))
  const fields = entries
    .filter(([, field]) => field !== null)
    .map(([key, field]) => {
      const name = typeof key === 'number' ? key : `${inner}"${key}"`
      return `${name}:${valueText(field, inner)}`
    })
  return fields.length === 0 ? '{}' : `{${fields.join(',')}${newLine}}`
}
