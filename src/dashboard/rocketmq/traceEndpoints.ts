import { readTraceRecords, type TraceRecord } from '../../client/parts.ts'
import { pushTo } from '../../platform/index.ts'
import { SystemTopic } from '../../protocol/index.ts'
import type { ReadCall, Reads } from './endpoint.ts'

/** Names of RocketMQ's `MessageType`, by their numbers. */
const MESSAGE_TYPES = ['Normal_Msg', 'Trans_Msg_Half', 'Trans_msg_Commit', 'Delay_Msg', 'Order_Msg']
/** Placeholder for unknown numbers. */
const MISSING = -1

/** A record in the form of `MessageTraceView`. */
function viewOf(record: TraceRecord, bornHost: string) {
  return {
    requestId: record.requestId || null,
    msgId: record.messageId,
    tags: record.tags,
    keys: record.keys,
    storeHost: record.storeHost,
    clientHost: bornHost.slice(0, bornHost.lastIndexOf(':')),
    costTime: record.costMs,
    msgType: MESSAGE_TYPES[record.kind] ?? null,
    offSetMsgId: record.offsetMessageId,
    timeStamp: record.timeMs,
    topic: record.topic,
    groupName: record.group || null,
    retryTimes: record.retryTimes,
    status: record.success ? 'success' : 'failed',
    transactionState: record.verdict || null,
    transactionId: record.transactionId || null,
    fromTransactionCheck: record.fromCheck,
    traceType: record.type
  }
}
type View = ReturnType<typeof viewOf>

async function viewsOf({ source, of }: ReadCall): Promise<View[]> {
  const [topic, key] = [of('traceTopic') || SystemTopic.TRACE, of('msgId')]
  const found = await source.admin.messages.byKey({ topic, key })
  return found.flatMap(({ body, bornHost }) =>
    readTraceRecords(String(body))
      .filter(({ messageId }) => messageId === key)
      .map(record => viewOf(record, bornHost))
  )
}

/** Returns a part of a graph in the form of `TraceNode`. */
function nodeOf(view: View) {
  const { requestId, storeHost, clientHost, costTime, timeStamp, retryTimes, status } = view
  const { transactionState, transactionId, fromTransactionCheck, msgType } = view
  return {
    ...{ requestId, storeHost, clientHost, costTime, retryTimes, status },
    ...{ transactionState, transactionId, fromTransactionCheck, msgType },
    beginTimestamp: timeStamp,
    endTimestamp: timeStamp + costTime
  }
}
type Node = ReturnType<typeof nodeOf>

/** Joins the records from before and after a listener call. */
function callOf(before: View | undefined, after: View | undefined): Node {
  const beginTimestamp = before?.timeStamp ?? MISSING
  const costTime = after?.costTime ?? MISSING
  const computed = before === undefined ? MISSING : beginTimestamp + Math.max(0, costTime)
  return {
    ...nodeOf((before ?? after)!),
    costTime,
    retryTimes: before?.retryTimes ?? MISSING,
    status: after?.status ?? 'unknown',
    beginTimestamp,
    // Clients before 4.9 write no time at the end.
    endTimestamp: after === undefined ? MISSING : after.timeStamp || computed
  }
}

function newestFirst(nodes: Node[]): Node[] {
  return nodes.sort((a, b) => b.beginTimestamp - a.beginTimestamp)
}

function graphOf(views: readonly View[]): object {
  const of = (type: TraceRecord['type']): View[] =>
    views.filter(({ traceType }) => traceType === type)
  const sent = of('Pub').at(-1)
  const transactions = of('EndTransaction').map(view => ({ ...nodeOf(view), costTime: MISSING }))
  const [before, after] = [of('SubBefore'), of('SubAfter')].map(
    part => new Map(part.map(view => [view.requestId, view]))
  ) as [Map<string | null, View>, Map<string | null, View>]
  const groups = new Map<string, Node[]>()
  for (const id of new Set([...before.keys(), ...after.keys()])) {
    const call = [before.get(id), after.get(id)] as const
    const group = call[0]?.groupName ?? call[1]?.groupName ?? '%UNKNOWN_GROUP%'
    pushTo(groups, group, callOf(...call))
  }
  return {
    producerNode:
      sent === undefined
        ? null
        : {
            msgId: sent.msgId,
            tags: sent.tags,
            keys: sent.keys,
            offSetMsgId: sent.offSetMsgId,
            topic: sent.topic,
            groupName: sent.groupName,
            traceNode: nodeOf(sent),
            transactionNodeList: newestFirst(transactions)
          },
    subscriptionNodeList: Array.from(groups, ([subscriptionGroup, calls]) => ({
      subscriptionGroup,
      consumeNodeList: newestFirst(calls)
    })),
    messageTraceViews: views
  }
}

export const TRACE_READS: Reads = {
  'messageTrace/viewMessageTraceDetail.query': viewsOf,
  'messageTrace/viewMessageTraceGraph.query': async call => graphOf(await viewsOf(call))
}
