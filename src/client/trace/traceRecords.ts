/**
 * Message trace records in RocketMQ's format (`TraceDataEncoder`): fields are separated by 01,
 * records end with 02. Unknown values are the word "null", as Java prints them.
 */
const FIELD_END = '\u0001'
const RECORD_END = '\u0002'

/** Kinds of messages, by their numbers in the records. */
export const TraceMessageKind = { normal: 0, half: 1, commit: 2, delay: 3 } as const

/** Results of a listener call, by their numbers in the records. */
export const TraceOutcome = { success: 0, timeout: 1, exception: 2, failed: 4 } as const

/** One message in a record. */
export interface TracedMessage {
  readonly topic: string
  readonly messageId: string
  readonly tags: string | null
  readonly keys: string | null
}

export interface PublishTrace extends TracedMessage {
  /** Start of the attempt, ms since 1970. */
  readonly timeMs: number
  readonly region: string
  readonly group: string
  /** `host:port` of the broker. */
  readonly storeHost: string
  /** Size as sent, after compression. */
  readonly bodyBytes: number
  readonly costMs: number
  readonly kind: number
  readonly offsetMessageId: string
  readonly success: boolean
}

export function publishRecord(trace: PublishTrace): string {
  return record(
    'Pub',
    trace.timeMs,
    trace.region,
    trace.group,
    trace.topic,
    trace.messageId,
    trace.tags,
    trace.keys,
    trace.storeHost,
    trace.bodyBytes,
    trace.costMs,
    trace.kind,
    trace.offsetMessageId,
    trace.success
  )
}

export interface ConsumeTrace {
  readonly timeMs: number
  readonly region: string
  readonly group: string
  /** Identifies the records before and after the same call. */
  readonly requestId: string
}

export function beforeConsumeRecord(
  trace: ConsumeTrace,
  message: TracedMessage,
  retryTimes: number
): string {
  const { timeMs, region, group, requestId } = trace
  return record(
    'SubBefore',
    timeMs,
    region,
    group,
    requestId,
    message.messageId,
    retryTimes,
    message.keys
  )
}

export function afterConsumeRecord(
  trace: ConsumeTrace,
  message: TracedMessage,
  end: { readonly costMs: number; readonly success: boolean; readonly outcome: number }
): string {
  return record(
    'SubAfter',
    trace.requestId,
    message.messageId,
    end.costMs,
    end.success,
    message.keys,
    end.outcome,
    trace.timeMs,
    trace.group
  )
}

export interface EndTransactionTrace extends TracedMessage {
  readonly timeMs: number
  readonly region: string
  readonly group: string
  readonly storeHost: string
  readonly transactionId: string
  readonly verdict: 'COMMIT_MESSAGE' | 'ROLLBACK_MESSAGE' | 'UNKNOW'
  readonly fromCheck: boolean
}

export function endTransactionRecord(trace: EndTransactionTrace): string {
  return record(
    'EndTransaction',
    trace.timeMs,
    trace.region,
    trace.group,
    trace.topic,
    trace.messageId,
    trace.tags,
    trace.keys,
    trace.storeHost,
    TraceMessageKind.commit,
    trace.transactionId,
    trace.verdict,
    trace.fromCheck
  )
}

export interface RecallTrace {
  readonly timeMs: number
  readonly region: string
  readonly group: string
  readonly topic: string
  readonly messageId: string
  readonly success: boolean
}

export function recallRecord(trace: RecallTrace): string {
  const { timeMs, region, group, topic, messageId, success } = trace
  return record('Recall', timeMs, region, group, topic, messageId, success)
}

function record(...fields: readonly (string | number | boolean | null)[]): string {
  // `join` would omit null.
  return fields.map(String).join(FIELD_END) + RECORD_END
}

/** A client's trace record about a message that it sent or consumed. */
export interface MessageTrace {
  readonly kind: 'sent' | 'consumed'
  readonly group: string
  /** IP address of the client. */
  readonly clientAddress: string
  /** ms since 1970; 0 from clients before 4.9. */
  readonly timeMs: number
  readonly costMs: number
  readonly success: boolean
}

/**
 * Returns the records about one message id in a message of the trace topic. `bornHost` is the
 * address of the client that wrote it.
 */
export function readTraces(body: string, messageId: string, bornHost: string): MessageTrace[] {
  const clientAddress = bornHost.slice(0, bornHost.lastIndexOf(':'))
  const traces: MessageTrace[] = []
  for (const record of readTraceRecords(body)) {
    const { type, timeMs, costMs, success } = record
    if (record.messageId !== messageId || (type !== 'Pub' && type !== 'SubAfter')) continue
    const kind = type === 'Pub' ? 'sent' : 'consumed'
    traces.push({ kind, group: record.group, clientAddress, timeMs, costMs, success })
  }
  return traces
}

/** A record as a client wrote it. Texts are empty if a kind or an older client lacks them. */
export interface TraceRecord {
  readonly type: 'Pub' | 'SubBefore' | 'SubAfter' | 'EndTransaction'
  /** ms since 1970; 0 from clients before 4.9. */
  readonly timeMs: number
  readonly group: string
  /** Identifies the records before and after the same listener call. */
  readonly requestId: string
  readonly topic: string
  readonly messageId: string
  readonly tags: string
  readonly keys: string
  readonly storeHost: string
  /** -1 if there is none. */
  readonly costMs: number
  /** One of `TraceMessageKind`; -1 if there is none. */
  readonly kind: number
  readonly offsetMessageId: string
  readonly success: boolean
  readonly retryTimes: number
  readonly transactionId: string
  /** Verdict on a transaction, such as `COMMIT_MESSAGE`. */
  readonly verdict: string
  readonly fromCheck: boolean
}

/** Position of each field by type of record. */
const FIELDS: Readonly<
  Record<TraceRecord['type'], Readonly<Partial<Record<keyof TraceRecord, number>>>>
> = {
  Pub: {
    timeMs: 1,
    group: 3,
    topic: 4,
    messageId: 5,
    tags: 6,
    keys: 7,
    storeHost: 8,
    costMs: 10,
    kind: 11,
    offsetMessageId: 12,
    success: 13
  },
  SubBefore: { timeMs: 1, group: 3, requestId: 4, messageId: 5, retryTimes: 6, keys: 7 },
  SubAfter: { requestId: 1, messageId: 2, costMs: 3, success: 4, keys: 5, timeMs: 7, group: 8 },
  EndTransaction: {
    timeMs: 1,
    group: 3,
    topic: 4,
    messageId: 5,
    tags: 6,
    keys: 7,
    storeHost: 8,
    kind: 9,
    transactionId: 10,
    verdict: 11,
    fromCheck: 12
  }
}
/** Fields of a Pub record by clients before 4.8, which write no offset id before `success`. */
const OLD_PUB_FIELDS = 13

/** Reads the records of a message of the trace topic. Unknown ones are left out. */
export function readTraceRecords(body: string): TraceRecord[] {
  return body.split(RECORD_END).flatMap(text => {
    const fields = text.split(FIELD_END)
    const type = fields[0] as TraceRecord['type']
    if (!Object.hasOwn(FIELDS, type)) return []
    if (type === 'Pub' && fields.length <= OLD_PUB_FIELDS) fields.splice(12, 0, '')
    const field = (name: keyof TraceRecord): string => fields[FIELDS[type][name] ?? -1] ?? ''
    const number = (name: keyof TraceRecord, otherwise: number): number =>
      field(name) === '' ? otherwise : Number(field(name))
    return [
      {
        type,
        timeMs: number('timeMs', 0),
        group: field('group'),
        requestId: field('requestId'),
        topic: field('topic'),
        messageId: field('messageId'),
        tags: field('tags'),
        keys: field('keys'),
        storeHost: field('storeHost'),
        costMs: number('costMs', -1),
        kind: number('kind', -1),
        offsetMessageId: field('offsetMessageId'),
        success: FIELDS[type].success === undefined || field('success') === 'true',
        retryTimes: number('retryTimes', 0),
        transactionId: field('transactionId'),
        verdict: field('verdict'),
        fromCheck: field('fromCheck') === 'true'
      }
    ]
  })
}
