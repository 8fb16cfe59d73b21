import { anyAddress, compareText, leaderAddress } from '../../client/index.ts'
import { bytesText, pause } from '../../platform/index.ts'
import { Overview, RESERVE_TIME, RequestCode } from '../../protocol/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { CommandError, UsageError } from '../cli/errors.ts'
import { required } from '../cli/options.ts'
import { atEach, fromEach } from '../cli/reach.ts'
import { table, timeOr } from '../text/format.ts'
import { timeOrNull } from '../text/values.ts'

/** A broker omits the figures that it is still measuring, so the request is repeated. */
const ATTEMPTS = 10
const ATTEMPT_PAUSE_MS = 500
const OVERVIEW_TIMEOUT_MS = 30_000
const HOUR_MS = 3_600_000

export const STORAGE = table(
  '%-48s %-20s %12s %12s  %-20s %s%n',
  '#Topic|#Broker Name|#Size|#Owed|#Oldest Message|#Retention'
)

/** A topic at one broker group. Figures that are not measured yet are null. */
export interface StorageRow {
  topic: string
  brokerName: string
  bytes: number | null
  owedBytes: number | null
  /** Store time of the oldest message, ms; also null without messages. */
  oldest: number | null
  /** null if there is no limit. */
  retentionHours: number | null
}

/** Yields what each topic stores at each broker group, the largest first. */
export async function* storageRows(context: CommandContext): AsyncGenerator<StorageRow> {
  const names = new Map(
    (await context.groups(null)).map(each => [anyAddress(each)!, each.brokerName])
  )
  const rows: StorageRow[] = []
  await fromEach(context, [...names.keys()], async address => {
    const brokerName = names.get(address)!
    for (const [topic, figures] of (await measuredOverview(context, address)).topics) {
      const { bytes = null, owedBytes = null, oldestMs = 0, retentionMs } = figures
      const retentionHours = retentionMs === 0 ? null : retentionMs / HOUR_MS
      rows.push({
        topic,
        brokerName,
        bytes,
        owedBytes,
        oldest: timeOrNull(oldestMs),
        retentionHours
      })
    }
  })
  yield* rows.sort((a, b) => (b.bytes ?? 0) - (a.bytes ?? 0) || compareText(a.topic, b.topic))
}

async function measuredOverview(
  { admin, platform }: CommandContext,
  address: string
): Promise<Overview> {
  const { caller } = admin.requester
  const options = { timeoutMs: OVERVIEW_TIMEOUT_MS }
  for (let attempt = 1; ; attempt++) {
    const { body } = await caller.request(address, RequestCode.GET_OVERVIEW, {}, options)
    const overview = Overview.decode(body)
    const isMeasured = [...overview.topics.values()].every(each => each.owedBytes !== undefined)
    if (isMeasured || attempt === ATTEMPTS) return overview
    await pause(platform.clock, ATTEMPT_PAUSE_MS)
  }
}

export function storageText(row: StorageRow): string {
  const { topic, brokerName, bytes, owedBytes, oldest, retentionHours } = row
  const sizeText = (size: number | null): string => (size === null ? '-' : bytesText(size))
  const retention = retentionHours === null ? 'no limit' : `${retentionHours} h`
  return STORAGE.row(
    topic,
    brokerName,
    sizeText(bytes),
    sizeText(owedBytes),
    timeOr(oldest, '-'),
    retention
  )
}

export const setRetention = command({
  name: 'setRetention',
  description: "Set a topic's retention (reserve.time). Older messages expire, even if unconsumed",
  example: '-t Orders -r 720',
  options: {
    topic: required('t', 'name of the topic'),
    retention: required('r', "whole hours, or default for the brokers' retention")
  },
  routedBy: ({ topic }) => topic,
  async *run(context, { topic, retention }) {
    if (!/^(?:default|[1-9]\d{0,8})$/.test(retention))
      throw new UsageError('-r needs a whole number of hours from 1, or default')
    const hours = retention === 'default' ? null : Number(retention)
    const { topics } = context.admin
    const leaders = (await context.admin.route(topic)).brokers.map(group => {
      const address = leaderAddress(group)
      if (!address) throw new CommandError(`${group.brokerName} has no leader: try again`)
      return address
    })
    yield* atEach(context, leaders, async function* (brokerAddr) {
      const attributes = { [RESERVE_TIME]: hours === null ? null : retention }
      const { remark } = await topics.change(brokerAddr, topic, { attributes })
      if (remark) context.warn(remark)
      yield { brokerAddr, topic, hours }
    })
  },
  text: ({ brokerAddr, topic, hours }) =>
    `${topic} has ${hours === null ? "the broker's retention" : `a retention of ${hours} h`} at ${brokerAddr}.\n`
})
