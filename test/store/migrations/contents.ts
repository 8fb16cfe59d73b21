import {
  basics,
  bigMessages,
  compacted,
  jobs,
  journaled,
  liteTopics,
  pending
} from './brokerContents.ts'
import { jms, kvTable, mqtt } from './serviceContents.ts'

/** The kinds of data that an archive can have, in the order in which they are stored. */
export const CONTENTS = {
  basics,
  kvTable,
  bigMessages,
  compacted,
  jobs,
  liteTopics,
  mqtt,
  jms,
  pending,
  journaled
}
export type ContentName = keyof typeof CONTENTS
