/** Keys of topics that are ordered by key (docs/guides/order-by-key.md). */
import {
  type Admin,
  isRejection,
  type KeyInfo,
  type KeyProgress,
  leaderAddress
} from '../../client/index.ts'
import { isGroupTopic, ResponseCode } from '../../protocol/index.ts'
import { type Command, type CommandContext, CommandError, required } from '../cli/command.ts'
import { parseTime, printable, TIME_FORMATS, timeText } from '../text/format.ts'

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
  key: string | null = null
): Promise<KeyProgress | null> {
  if (isGroupTopic(topic)) return null
  const query = { group, topic, limit: KEYS_LISTED, ...(key === null ? {} : { key }) }
  const fallbackIfNoKeys = <T>(error: unknown, fallback: T): T => {
    if (NO_KEYS_CODES.some(code => isRejection(error, code))) return fallback
    throw error
  }
  const route = await admin.route(topic).catch(error => fallbackIfNoKeys(error, null))
  const brokers = route?.brokers.map(leaderAddress) ?? []
  // Followers would hold the request, which would block a report that otherwise needs no leader.
  if (!brokers.every(address => address !== null)) return null
  const responses = await Promise.all(
    brokers.map(at =>
      admin.offsets.keyProgress(at, query).catch(error => fallbackIfNoKeys(error, null))
    )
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

/** Prints the totals of a topic and its stuck keys; with `showsAll`, also its other listed keys. */
export function printKeys(
  context: CommandContext,
  topic: string,
  progress: KeyProgress,
  showsAll: boolean
): void {
  const { lag, inFlight, keys, stuckKeys, oldestTimestamp } = progress
  const sums = '%-32s  %-12s  %-12s  %-12s  %-12s  %s%n'
  context.print('%n')
  context.print(
    sums,
    '#Topic',
    '#Lag',
    '#In Flight',
    '#Open Keys',
    '#Stuck Keys',
    '#Oldest Message'
  )
  context.print(sums, topic, lag, inFlight, keys, stuckKeys, timeOrNone(oldestTimestamp))
  const list = progress.list.filter(({ isStuck }) => isStuck || showsAll)
  if (list.length === 0) return
  const line = '%-32s  %-10s  %-10s  %-20s  %s%n'
  context.print('%n')
  context.print(line, '#Key', '#State', '#Messages', '#Oldest Message', '#Reason')
  for (const each of list) {
    const { key, state, messages } = each
    const oldest = timeOrNone(each.oldestTimestamp)
    const reason = each.reason === '' ? reasonOf(each) : `${each.reason} (${reasonOf(each)})`
    context.print(line, printable(key), state, messages, oldest, printable(reason))
  }
}

function reasonOf({ state, deliveries, clientId, nextDeliveryTimestamp }: KeyInfo): string {
  const next = nextDeliveryTimestamp > 0 ? `at ${timeText(nextDeliveryTimestamp)}` : 'now'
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

function timeOrNone(wallMs: number): string {
  return wallMs > 0 ? timeText(wallMs) : 'N/A'
}

const KEY_OPTIONS = [
  required('g', 'group', 'consumer group'),
  required('t', 'topic', 'topic that is ordered by key'),
  required('k', 'key', 'the key, as consumerProgress shows it')
]

export const skipKey: Command = {
  name: 'skipKey',
  description: 'Dead-letter the first unacknowledged message of a key',
  options: KEY_OPTIONS,
  run: context => changeKey(context, 'SKIP', 'its first unacknowledged message was dead-lettered')
}

export const retryKey: Command = {
  name: 'retryKey',
  description: 'Redeliver the first unacknowledged message of a key now, and reset its retry count',
  options: KEY_OPTIONS,
  run: context => changeKey(context, 'RETRY', 'its first unacknowledged message is redelivered')
}

export const rewindKey: Command = {
  name: 'rewindKey',
  description: 'Redeliver the messages of a key, starting at a timestamp',
  options: [...KEY_OPTIONS, required('s', 'timestamp', TIME_FORMATS)],
  async run(context) {
    const text = context.args.required('s')
    const timestamp = parseTime(text)
    if (timestamp === null) throw new CommandError(`"${text}" is not a time: use ${TIME_FORMATS}`)
    const done = `its messages since ${timeText(timestamp)} are delivered again`
    await changeKey(context, 'REWIND', done, { timestamp })
  }
}

async function changeKey(
  context: CommandContext,
  action: 'SKIP' | 'RETRY' | 'REWIND',
  done: string,
  more: { timestamp?: number } = {}
): Promise<void> {
  const { admin, args } = context
  const change = {
    group: args.required('g'),
    topic: args.required('t'),
    key: args.required('k'),
    action
  }
  let isChanged = false
  for (const address of await admin.topicBrokers(change.topic))
    isChanged = (await admin.offsets.changeKey(address, { ...change, ...more })) || isChanged
  if (!isChanged)
    throw new CommandError(
      `nothing to do for the key ${change.key}: see consumerProgress -g ${change.group} -k KEY`
    )
  context.print('Key %s: %s%n', change.key, done)
}
