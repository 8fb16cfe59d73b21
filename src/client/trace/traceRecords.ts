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

interface TraceOrigin {
  readonly timeMs: number
  readonly region: string
  readonly group: string
}

export interface PublishTrace extends TraceOrigin, TracedMessage {
  /** Start of the attempt, ms since 1970. */
  readonly timeMs: number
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

export interface ConsumeTrace extends TraceOrigin {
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

export interface EndTransactionTrace extends TraceOrigin, TracedMessage {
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

export interface RecallTrace extends TraceOrigin, Pick<TracedMessage, 'topic' | 'messageId'> {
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
  // Any client can write megabytes of separators here, so only records with the id are split.
  for (let end = -1, n = 0; n < RECORDS_MAX; n++) {
    const idAt = body.indexOf(FIELD_END + messageId + FIELD_END, end + 1)
    if (idAt < 0) break
    const start = body.lastIndexOf(RECORD_END, idAt) + 1
    end = body.indexOf(RECORD_END, idAt)
    if (end < 0) end = body.length
    const fields = body.slice(start, end).split(FIELD_END, PUB.success + 1)
    const at = fields[0] === 'Pub' ? PUB : fields[0] === 'SubAfter' ? SUB_AFTER : null
    if (at === null || fields[at.messageId] !== messageId) continue
    // Clients before 4.8 write no offset id before `success`.
    if (at === PUB && fields.length <= PUB.success) fields.splice(PUB.success - 1, 0, '')
    traces.push({
      kind: at === PUB ? 'sent' : 'consumed',
      group: fields[at.group] ?? '',
      clientAddress,
      timeMs: Number(fields[at.timeMs] || 0),
      costMs: Number(fields[at.costMs] || -1),
      success: fields[at.success] === 'true'
    })
  }
  return traces
}

/** Maximum records about one message that are read from one body. */
const RECORDS_MAX = 4_096
/** Positions of the fields in these two types of records. */
const PUB = { timeMs: 1, group: 3, messageId: 5, costMs: 10, success: 13 }
const SUB_AFTER = { messageId: 2, costMs: 3, success: 4, timeMs: 7, group: 8 }
