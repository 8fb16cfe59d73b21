/** Exports the messages that a search finds, and the body of one. */
import { isUtf8 } from 'node:buffer'
import { timeText } from '../../admin/index.ts'
import type { ReceivedMessage } from '../../client/index.ts'
import { DEAD_LETTER_REASON, dlqTopic } from '../../protocol/index.ts'
import { NotFoundError, TextError } from '../errors.ts'
import type { FileContent, PageQuery } from '../page.ts'
import type { BodyReader } from '../schemas/bodyReader.ts'
import type { ClusterSource } from '../source.ts'
import { preview } from './bodies.ts'
import { messageById } from './message.ts'
import { scanMessages } from './messages.ts'
import { queuesOf, type TakeValue } from './search.ts'
import { CELL_MAX, SHEET_TYPE, sheetFile } from './sheet.ts'

/** Largest body that is kept while a search goes on, bytes. Larger ones are read again in turn. */
const KEPT_BYTES_MAX = 32 * 1024

type Cell = (message: ReceivedMessage, reader: BodyReader) => string

/** Columns of a sheet, as in RocketMQ's dashboard (`DlqMessageExcelModel`). */
const COLUMNS: Readonly<Record<string, Cell>> = {
  topic: ({ topic }) => topic,
  msgId: ({ messageId }) => messageId,
  bornHost: ({ bornHost }) => bornHost,
  bornTimestamp: ({ bornTimestamp }) => timeText(bornTimestamp),
  storeTimestamp: ({ storeTimestamp }) => timeText(storeTimestamp),
  reconsumeTimes: ({ reconsumeTimes }) => String(reconsumeTimes),
  properties: ({ properties }) => JSON.stringify(Object.fromEntries(properties)),
  // One more character than fits makes the sheet mark the cell as cut.
  messageBody: (message, reader) => preview(reader.read(message).bytes, CELL_MAX + 1),
  bodyCRC: ({ bodyCrc }) => String(bodyCrc),
  exception: ({ properties }) => properties.get(DEAD_LETTER_REASON) ?? ''
}

/** Exports all messages of the field `topic` that the other fields select. */
export async function exportMessages(
  source: ClusterSource,
  query: PageQuery
): Promise<FileContent> {
  const topic = query.of('topic')
  if ((await queuesOf(source, topic)) === null) throw new NotFoundError('No topic {0}', [topic])
  return fileOf(topic, source, topic, query)
}

/** Exports a group's dead letters with the field `ids`, by default all that the others select. */
export function exportDeadLetters(source: ClusterSource, query: PageQuery): FileContent {
  const group = query.of('group')
  return fileOf(group, source, dlqTopic(group), query)
}

/** Returns the whole body of the message with the field `id`, as it is stored. */
export async function exportBody(source: ClusterSource, query: PageQuery): Promise<FileContent> {
  const { messageId, body } = await messageById(source, query.of('id'))
  async function* parts(): AsyncGenerator<Uint8Array> {
    yield body
  }
  const name = `${messageId}.${isUtf8(body) ? 'txt' : 'bin'}`
  return { name, type: 'application/octet-stream', parts: parts() }
}

/** The field `format` is `xlsx`, the default, or `jsonl`, which cuts no body. */
function fileOf(name: string, source: ClusterSource, topic: string, query: PageQuery): FileContent {
  const format = query.of('format') || 'xlsx'
  if (format === 'jsonl') {
    const parts = selected(source, topic, query, lineOf)
    return { name: `${name}.jsonl`, type: 'application/jsonl', parts }
  }
  if (format !== 'xlsx') throw new TextError('The format must be xlsx or jsonl')
  const parts = sheetFile(Object.keys(COLUMNS), selected(source, topic, query, rowOf))
  return { name: `${name}.xlsx`, type: SHEET_TYPE, parts }
}

function rowOf(message: ReceivedMessage, reader: BodyReader): string[] {
  return Object.values(COLUMNS).map(cell => cell(message, reader))
}

function lineOf(message: ReceivedMessage, reader: BodyReader): Uint8Array {
  const { topic, keys, tag = null, queue, body } = message
  const { bytes } = reader.read(message)
  const line = {
    id: message.offsetMessageId,
    uniqueId: message.messageId,
    topic,
    keys,
    tag,
    broker: queue.brokerName,
    queueId: queue.queueId,
    offset: message.queueOffset,
    bornMs: message.bornTimestamp,
    storeMs: message.storeTimestamp,
    retries: message.reconsumeTimes,
    properties: Object.fromEntries(message.properties),
    ...(isUtf8(body) ? { body: body.toString() } : { bodyBase64: body.toString('base64') }),
    ...(bytes === body ? {} : { decoded: bytes.toString() })
  }
  return Buffer.from(`${JSON.stringify(line)}\n`)
}

/** Yields the selected messages in the form of `convert`, however long decoding takes. */
async function* selected<T>(
  source: ClusterSource,
  topic: string,
  query: PageQuery,
  convert: TakeValue<T>
): AsyncGenerator<T> {
  const reader = source.schemas.reader(Number.POSITIVE_INFINITY)
  const byId = async (id: string): Promise<T> => {
    const message = await messageById(source, id)
    if (message.queue.topic !== topic) throw new NotFoundError('No message {0}', [id])
    await reader.yieldIfDue()
    return convert(message, reader)
  }
  const take = (message: ReceivedMessage): { value: T } | string =>
    message.body.length > KEPT_BYTES_MAX
      ? message.offsetMessageId
      : { value: convert(message, reader) }
  const ids = query.of('ids')
  if (ids !== '') for (const id of ids.split(',')) yield await byId(id)
  else
    for await (const part of scanMessages(source, topic, query, { take, reader }))
      for (const each of part?.values ?? [])
        yield typeof each === 'string' ? await byId(each) : each.value
}
