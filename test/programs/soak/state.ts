import type { Values } from './samples.ts'

/** The namespace of the records of deleted topics, which have their own limit. */
const TOPIC_EPOCHS = 'topicEpochs'

/** Measures the records of a state database, whose files also hold obsolete ones. */
export function stateValues(series: string, records: Iterable<readonly [Buffer, Buffer]>): Values {
  let bytes = 0
  let deleted = 0
  for (const [key, value] of records) {
    if (key.includes(TOPIC_EPOCHS)) deleted += 1
    else bytes += key.length + value.length
  }
  return { state: { [series]: bytes / 1000 }, deletedTopics: { [series]: deleted } }
}
