import { timeText } from '../../admin/index.ts'
import type { ReceivedMessage } from '../../client/index.ts'
import { DEAD_LETTER_REASON, dlqTopic } from '../../protocol/index.ts'
import { NotFoundError } from '../errors.ts'
import { preview } from '../messages/bodies.ts'
import { messageById } from '../messages/message.ts'
import { findByKeyOrId } from '../messages/messages.ts'
import { scanBackwards } from '../messages/search.ts'
import type { FileContent, PageQuery } from '../page.ts'
import type { BodyReader } from '../schemas/bodyReader.ts'
import type { ClusterSource } from '../source.ts'
import { CELL_MAX, SHEET_TYPE, sheetFile } from './sheet.ts'

type Cell = (deadLetter: ReceivedMessage, reader: BodyReader) => string

/** Columns of the file, as in RocketMQ's dashboard (`DlqMessageExcelModel`). */
const COLUMNS: Readonly<Record<string, Cell>> = {
  topic: ({ topic }) => topic,
  msgId: ({ messageId }) => messageId,
  bornHost: ({ bornHost }) => bornHost,
  bornTimestamp: ({ bornTimestamp }) => timeText(bornTimestamp),
  storeTimestamp: ({ storeTimestamp }) => timeText(storeTimestamp),
  reconsumeTimes: ({ reconsumeTimes }) => String(reconsumeTimes),
  properties: ({ properties }) => JSON.stringify(Object.fromEntries(properties)),
  messageBody: (deadLetter, reader) => preview(reader.read(deadLetter).bytes, CELL_MAX),
  bodyCRC: ({ bodyCrc }) => String(bodyCrc),
  exception: ({ properties }) => properties.get(DEAD_LETTER_REASON) ?? ''
}

/**
 * Exports the dead letters with the field `ids` to an Excel file, by default all that the other
 * fields select, however long decoding takes.
 */
export function exportDeadLetters(source: ClusterSource, query: PageQuery): FileContent {
  const parts = sheetFile(Object.keys(COLUMNS), rowsOf(source, query))
  return { name: `${query.of('group')}.xlsx`, type: SHEET_TYPE, parts }
}

function rowOf(deadLetter: ReceivedMessage, reader: BodyReader): string[] {
  return Object.values(COLUMNS).map(cell => cell(deadLetter, reader))
}

async function* rowsOf(source: ClusterSource, query: PageQuery): AsyncGenerator<readonly string[]> {
  const reader = source.schemas.reader(Number.POSITIVE_INFINITY)
  const topic = dlqTopic(query.of('group'))
  const [ids, key] = [query.of('ids'), query.of('key').trim()]
  if (ids !== '')
    for (const id of ids.split(',')) {
      const deadLetter = await messageById(source, id)
      if (deadLetter.queue.topic !== topic) throw new NotFoundError('No message {0}', [id])
      await reader.yieldIfDue()
      yield rowOf(deadLetter, reader)
    }
  else if (key !== '')
    for (const deadLetter of (await findByKeyOrId(source, topic, key)) ?? [])
      yield rowOf(deadLetter, reader)
  else
    for await (const part of scanBackwards(source, topic, query, { take: rowOf, reader }))
      yield* part?.values ?? []
}
