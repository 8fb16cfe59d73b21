/** The streaming queries of Spark's connector that read this log's topics (R-F11). */
import type { ValuesView } from '../values/table.ts'
import { jsonValues, ValueMap } from '../values/valueMap.ts'

/** A query that has not read for this long is forgotten, ms. */
const EXPIRY_MS = 30 * 86_400_000

export interface SparkQuery {
  /** When it last read, to within a day; ms since 1970. */
  readonly seenMs: number
  /** It began after the forks up to the epoch with this first offset. */
  readonly epoch: number
}

/** Keys are `<topic>@<id of the query>`. */
export const SPARK_QUERIES = new ValueMap('sparkQueries', jsonValues<SparkQuery>())

/** Lists the queries that had not been forgotten at `timeMs`. */
export function sparkQueriesAt(
  tables: Pick<ValuesView, 'values'>,
  timeMs: number
): { topic: string; id: string }[] {
  return [...SPARK_QUERIES.entries(tables)].flatMap(([key, { seenMs }]) => {
    const [topic = '', id = ''] = key.split('@')
    return timeMs - seenMs < EXPIRY_MS ? [{ topic, id }] : []
  })
}
