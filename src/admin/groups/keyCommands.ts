/** Keys of topics that are ordered by key (docs/guides/order-by-key.md). */
import { type Admin, type KeyProgress, leaderAddress } from '../../client/index.ts'
import { isGroupTopic, ResponseCode } from '../../protocol/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { CommandError, nullOn } from '../cli/errors.ts'
import { required, timestamp } from '../cli/options.ts'
import { fromEach } from '../cli/reach.ts'
import { TIME_FORMATS, table, timeOr, timeText } from '../text/format.ts'
import { timeOrNull } from '../text/values.ts'

/** Maximum number of keys listed: stuck keys first, then the oldest. */
const KEYS_LISTED = 100
/**
 * Response codes of a broker that has no keys to show to this user, or does not support ordering by
 * key.
 */
const NO_KEYS_CODES = [
  ResponseCode.INVALID_PARAMETER,
  ResponseCode.NO_PERMISSION,
  ResponseCode.REQUEST_CODE_NOT_SUPPORTED,
  ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST,
  ResponseCode.TOPIC_NOT_EXIST
]

/**
 * Resolves to a group's key progress across all broker groups of a topic, or only that of `key`.
 * Resolves to null if the topic is not ordered by key or a broker group has no leader.
 */
export async function keyProgressOf(
  admin: Admin,
  group: string,
  topic: string,
  key: string | null = null,
  silent: ReadonlyMap<string, unknown> = new Map()
): Promise<KeyProgress | null> {
  if (isGroupTopic(topic)) return null
  const query = { group, topic, limit: KEYS_LISTED, ...(key === null ? {} : { key }) }
  const ifNoKeys = nullOn(...NO_KEYS_CODES)
  const route = await admin.route(topic).catch(ifNoKeys)
  const brokers = route?.brokers.map(leaderAddress) ?? []
  // Followers would hold the request, which would block a report that otherwise needs no leader.
  if (!brokers.every(address => address !== null)) return null
  const responses = await Promise.all(
    brokers
      .filter(at => !silent.has(at))
      .map(at => admin.offsets.keyProgress(at, query).catch(ifNoKeys))
  )
  const parts = responses.filter(part => part !== null)
  if (parts.length === 0) return null
  const sum = (name: 'lag' | 'inFlight' | 'keys' | 'stuckKeys'): number =>
    parts.reduce((total, part) => total + part[name], 0)
  const times = parts.map(part => part.oldestTimestamp).filter(timeMs => timeMs > 0)
  const list = parts.flatMap(part => part.list)
  list.sort(
    (a, b) => Number(b.isStuck) - Number(a.isStuck) || a.oldestTimestamp - b.oldestTimestamp
  )
  return {
    lag: sum('lag'),
    inFlight: sum('inFlight'),
    keys: sum('keys'),
    stuckKeys: sum('stuckKeys'),
    oldestTimestamp: times.length === 0 ? 0 : Math.min(...times),
    list: list.slice(0, KEYS_LISTED)
  }
}

/** Returns the key progress of a topic as a result. */
export function keysValue(topic: string, { list, oldestTimestamp, ...totals }: KeyProgress) {
  const listed = list.map(each => ({
    ...each,
    oldestTimestamp: timeOrNull(each.oldestTimestamp),
    nextDeliveryTimestamp: timeOrNull(each.nextDeliveryTimestamp),
    clientId: each.clientId || null,
    reason: each.reason || null,
    stack: each.stack || null
  }))
  return { topic, ...totals, oldestTimestamp: timeOrNull(oldestTimestamp), list: listed }
}

type KeysValue = ReturnType<typeof keysValue>

const TOTALS = table(
  '%-32s  %-12s  %-12s  %-12s  %-12s  %s%n',
  '#Topic|#Lag|#In Flight|#Open Keys|#Stuck Keys|#Oldest Message'
)
const KEYS = table(
  '%-32s  %-10s  %-10s  %-20s  %s%n',
  '#Key|#State|#Messages|#Oldest Message|#Reason'
)

/** Formats a topic's totals and stuck keys; with `showsAll`, also its other listed keys. */
export function keysText(progress: KeysValue, showsAll: boolean): string {
  const { topic, lag, inFlight, keys, stuckKeys, oldestTimestamp } = progress
  const totals = TOTALS.row(topic, lag, inFlight, keys, stuckKeys, timeOr(oldestTimestamp, 'N/A'))
  const list = progress.list.filter(({ isStuck }) => isStuck || showsAll)
  const rows = KEYS.of(list, each => {
    const reason = each.reason === null ? stateText(each) : `${each.reason} (${stateText(each)})`
    const oldest = timeOr(each.oldestTimestamp, 'N/A')
    return [each.key, each.state, each.messages, oldest, reason]
  })
  return `\n${TOTALS.head()}${totals}${list.length === 0 ? '' : `\n${rows}`}`
}

function stateText(key: KeysValue['list'][number]): string {
  const { state, deliveries, nextDeliveryTimestamp: nextMs } = key
  const clientId = key.clientId ?? ''
  const next = nextMs === null ? 'now' : `at ${timeText(nextMs)}`
  switch (state) {
    case 'HELD':
      return `retries exhausted after delivery ${deliveries} to ${clientId}: use retryKey or skipKey`
    case 'RETRYING':
      return `not acknowledged in delivery ${deliveries} to ${clientId}; the next is due ${next}`
    case 'SLOW':
      return `${clientId} has had the message for more than 30 s`
    case 'IN_FLIGHT':
      return `${clientId} has the message`
    case 'WAITING':
      return 'waiting for a consumer or its rate limit'
  }
}

const KEY_OPTIONS = {
  group: required('g', 'consumer group'),
  topic: required('t', 'topic that is ordered by key'),
  key: required('k', 'the key, as consumerProgress shows it')
}

export const skipKey = command({
  name: 'skipKey',
  description: 'Dead-letter the first unacknowledged message of a key',
  example: '-g billing -t Orders -k customer-42',
  options: KEY_OPTIONS,
  routedBy: ({ topic }) => topic,
  run: (context, key) => changeKey(context, { ...key, action: 'SKIP' }),
  text: ({ key }) => `Key ${key}: its first unacknowledged message was dead-lettered\n`
})

export const retryKey = command({
  name: 'retryKey',
  description: 'Redeliver the first unacknowledged message of a key now, and reset its retry count',
  example: '-g billing -t Orders -k customer-42',
  options: KEY_OPTIONS,
  routedBy: ({ topic }) => topic,
  run: (context, key) => changeKey(context, { ...key, action: 'RETRY' }),
  text: ({ key }) => `Key ${key}: its first unacknowledged message is redelivered\n`
})

export const rewindKey = command({
  name: 'rewindKey',
  description: 'Redeliver the messages of a key, starting at a timestamp',
  example: '-g billing -t Orders -k customer-42 -s 2026-12-24T18:30:00Z',
  options: { ...KEY_OPTIONS, timestamp: required('s', TIME_FORMATS, timestamp) },
  routedBy: ({ topic }) => topic,
  run: (context, key) => changeKey(context, { ...key, action: 'REWIND' }),
  text: ({ key, timestamp }) =>
    `Key ${key}: its messages since ${timeText(timestamp)} are delivered again\n`
})

type KeyChange = Parameters<Admin['offsets']['changeKey']>[1]

async function* changeKey<const C extends KeyChange>(context: CommandContext, change: C) {
  const { admin } = context
  const brokers = await admin.topicBrokers(change.topic)
  const changed = await fromEach(context, brokers, at => admin.offsets.changeKey(at, change))
  if (!changed.includes(true))
    throw new CommandError(
      `nothing to do for the key ${change.key}: see consumerProgress -g ${change.group} -k KEY`
    )
  yield change
}
