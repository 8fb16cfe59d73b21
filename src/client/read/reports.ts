import {
  type CallReport,
  CallReports,
  compareText,
  type HandlerReport,
  RequestCode,
  ResponseCode,
  tryParseJson
} from '../../protocol/index.ts'
import { isFailoverError } from '../cluster/failoverRetries.ts'
import type { Requester } from '../cluster/requester.ts'
import { leaderAddress, withoutReplaced } from '../cluster/route.ts'
import { ClientError, isRejection } from '../errors.ts'
import { Sleeper } from '../sleeper.ts'

/** Interval at which a requester polls the progress of its request, ms. */
const WATCH_MS = 200

/** The progress of a group's handler on a message. */
export interface Progress {
  /** Id of the message. */
  readonly messageId: string
  /** Consumer group of the handler. */
  readonly group: string
  /** Whether the handler still runs, has returned or has thrown. A failed one may run again. */
  readonly state: 'running' | 'done' | 'failed'
  /** Number of the delivery, from 1. */
  readonly attempt: number
  /** Value that the handler passed to `progress` last in this delivery; null if it passed none. */
  readonly value: unknown
  /** Reason of the last failure; null if there is none, or the user may not read the group. */
  readonly reason: string | null
  /** Time of the report, ms since 1970. A running handler repeats its report every 5 s. */
  readonly updatedAtMs: number
}

/** Options of `progress`. */
export interface ProgressOptions {
  /** Consumer group. Default: the one that reported last. */
  readonly group?: string
}

/**
 * Sends PUT_REPORTS to the leader of `own`, the broker group of the messages. If that has none, any
 * other of the topic keeps them, without their log positions.
 */
export async function putReports(
  instance: Requester,
  consumerGroup: string,
  topic: string,
  reports: CallReport[],
  own = ''
): Promise<void> {
  const leaders = await leadersOf(instance, topic)
  leaders.sort((a, b) => Number(b.brokerName === own) - Number(a.brokerName === own))
  for (const [i, { address, brokerName }] of leaders.entries()) {
    const body = CallReports.encode({
      reports: brokerName === own ? reports : reports.map(each => ({ ...each, position: -1 }))
    })
    const fields = { consumerGroup, topic, clientId: instance.clientId, bname: brokerName }
    try {
      await instance.caller.request(address, RequestCode.PUT_REPORTS, fields, { body })
      return
    } catch (error) {
      if (i === leaders.length - 1 || !isRejection(error, ResponseCode.SERVICE_NOT_AVAILABLE))
        throw error
    }
  }
}

/**
 * Sends GET_REPORTS to all of the topic's leaders. Resolves to the latest report of each group,
 * newest first. Rejects if no leader responds.
 */
export async function getReports(
  instance: Requester,
  topic: string,
  messageId: string
): Promise<HandlerReport[]> {
  const requests = (await leadersOf(instance, topic)).map(async ({ address, brokerName }) => {
    const fields = { topic, messageId, bname: brokerName }
    return (await instance.caller.query(address, RequestCode.GET_REPORTS, fields)).reports
  })
  const responses = await Promise.allSettled(requests)
  const [first] = responses
  if (first?.status === 'rejected' && responses.every(({ status }) => status === 'rejected')) {
    const responseCode = ResponseCode.REQUEST_CODE_NOT_SUPPORTED
    if (!isRejection(first.reason, responseCode)) throw first.reason
    const text = 'the brokers do not store progress: it needs LedgerMQ brokers'
    throw new ClientError('REFUSED', text, { responseCode, cause: first.reason })
  }
  const reports = responses.flatMap(response =>
    response.status === 'fulfilled' ? response.value : []
  )
  reports.sort((a, b) => b.updatedTimestamp - a.updatedTimestamp)
  return reports.filter(({ group }, i) => reports.findIndex(each => each.group === group) === i)
}

/**
 * Calls `listener` with each progress update of a message, until the returned function is called.
 */
export function watchProgress(
  instance: Requester,
  topic: string,
  messageId: string,
  listener: (value: unknown, progress: Progress) => unknown
): () => void {
  const sleeper = new Sleeper(instance.platform.clock)
  let isOver: boolean = false
  const watch = async (): Promise<void> => {
    const reported = new Map<string, string>()
    for (await sleeper.sleep(WATCH_MS); !isOver; await sleeper.sleep(WATCH_MS)) {
      const reports = await getReports(instance, topic, messageId).catch((error: unknown) => {
        if (!isOver && !isFailoverError(error)) throw error
        instance.routes.refresh(topic).catch(() => {})
        return []
      })
      for (const report of reports) {
        if (isOver || report.progress === '' || reported.get(report.group) === report.progress)
          continue
        reported.set(report.group, report.progress)
        const progress = progressOf(instance, report)
        await listener(progress.value, progress)
      }
    }
  }
  watch().catch(error =>
    instance.report('LMQ5029: Progress polling failed, onProgress is no longer called', error, {
      topic,
      messageId
    })
  )
  return () => {
    isOver = true
    sleeper.stop()
  }
}

export function progressOf({ namespace }: Requester, report: HandlerReport): Progress {
  return {
    messageId: report.messageId,
    group: namespace.plain(report.group),
    state: report.state.toLowerCase() as Progress['state'],
    attempt: report.attempt,
    value: parseProgress(report.progress),
    reason: report.reason || null,
    updatedAtMs: report.updatedTimestamp
  }
}

/** Returns null for text that is not JSON, which brokers do not validate. */
export function parseProgress(text: string): unknown {
  return tryParseJson(text) ?? null
}

/** Returns the topic's leaders sorted by broker name, or none if the topic does not exist. */
async function leadersOf(
  { routes }: Requester,
  topic: string
): Promise<{ brokerName: string; address: string }[]> {
  const route = await routes.get(topic)
  if (route === null) return []
  // A route from the time of an election would hide the new leader until the next poll.
  if (route.brokers.some(({ brokerName }) => leaderAddress(routes.broker(brokerName)) === null))
    await routes.refresh(topic).catch(() => null)
  const leaders = withoutReplaced(route.brokers).flatMap(({ brokerName }) => {
    const address = leaderAddress(routes.broker(brokerName))
    return address === null ? [] : [{ brokerName, address }]
  })
  if (leaders.length === 0)
    throw new ClientError('NO_LEADER', `no broker group of ${topic} has a leader at present`)
  return leaders.sort((a, b) => compareText(a.brokerName, b.brokerName))
}
