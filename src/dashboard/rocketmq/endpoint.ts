import type { Action, ResultOf } from '../action.ts'
import type { ClusterSource } from '../source.ts'

/** A request to an endpoint of RocketMQ's dashboard API. */
export interface ReadCall {
  readonly source: ClusterSource
  /** Returns a field of the query, the form or the JSON body as text; empty if missing. */
  readonly of: (name: string) => string
  /** Returns a list of texts in the JSON body. */
  readonly list: (name: string) => readonly string[]
  /** Returns an object in the JSON body; empty if missing. */
  readonly object: (name: string) => Readonly<Record<string, unknown>>
}

export interface ChangeCall extends ReadCall {
  /** Checks the fields, runs the action and returns the results of its commands. */
  readonly run: (action: Action, fields: Readonly<Record<string, unknown>>) => Promise<ResultOf>
}

/** Read handlers by path, which ends with `.query`. Readers may call them with any method. */
export type Reads = Readonly<Record<string, (call: ReadCall) => Promise<unknown>>>

/** Changes by path, which ends with `.do`. */
export type Changes = Readonly<Record<string, (call: ChangeCall) => Promise<unknown>>>

/** Returns the broker groups of the lists `clusterNameList` and `brokerNameList`. */
export async function locationsOf({
  source,
  list
}: Pick<ReadCall, 'source' | 'list'>): Promise<string[]> {
  const [clusters, brokers] = [list('clusterNameList'), list('brokerNameList')]
  return (await source.locations())
    .filter(({ cluster, broker }) => clusters.includes(cluster) || brokers.includes(broker))
    .map(({ cluster, broker }) => `${cluster}/${broker}`)
}

/**
 * Converts a decoded body to what RocketMQ's dashboard shows: maps become objects, and queues as
 * keys become the text of Java's `MessageQueue`.
 */
export function plain(value: unknown): unknown {
  if (value instanceof Map)
    return Object.fromEntries(Array.from(value, ([name, item]) => [String(name), plain(item)]))
  if (Array.isArray(value))
    return value.length > 0 && value.every(isQueueEntry)
      ? Object.fromEntries(value.map(([queue, item]) => [queueText(queue), plain(item)]))
      : value.map(plain)
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(Object.entries(value).map(([name, item]) => [name, plain(item)]))
}

interface Queue {
  readonly topic: string
  readonly brokerName: string
  readonly queueId: number
}

function isQueueEntry(value: unknown): value is [Queue, unknown] {
  if (!Array.isArray(value) || value.length !== 2) return false
  const [key] = value as [unknown, unknown]
  return typeof key === 'object' && key !== null && 'queueId' in key && 'brokerName' in key
}

function queueText({ topic, brokerName, queueId }: Queue): string {
  return `MessageQueue [topic=${topic}, brokerName=${brokerName}, queueId=${queueId}]`
}
