import { QUOTA_KINDS, type QuotaKind, type QuotaLimits, UNLIMITED } from '../../protocol/index.ts'
import { command } from '../cli/command.ts'
import { UsageError } from '../cli/errors.ts'
import { flag, type Option, TARGET, type Values, value } from '../cli/options.ts'
import { atEach } from '../cli/reach.ts'
import { table } from '../text/format.ts'
import { parseLimit } from '../text/quotaText.ts'
import { applyToEachGroup, successText } from './groupChange.ts'

/** Commands for the quotas of accounts. RocketMQ has none. */

const QUOTAS = table(
  '%-22s  %-16s  %-22s  %-14s  %-14s  %-8s%n',
  '#Broker|#Account|#Quota|#Used|#Limit|#SetFor'
)

const ACCOUNT = {
  username: value('u', 'user, or access key of a 4.x account'),
  default: flag('d', 'the quotas of all accounts that have none of their own')
}

const LIMITS: Readonly<Record<QuotaKind, Option<string | null>>> = {
  sendBytesPerSecond: value('s', 'bytes per second that it sends, such as 10M'),
  sendMessagesPerSecond: value('m', 'messages per second that it sends'),
  readBytesPerSecond: value('r', 'bytes per second that it reads from one broker'),
  storedBytes: value('k', 'bytes that it keeps in the log, such as 50G'),
  connections: value('o', 'connections to one broker or gateway'),
  topics: value('t', 'topics that it owns'),
  groups: value('g', 'consumer groups that it owns')
}

/** Returns null for the default quotas. */
function accountOf(options: Values<typeof ACCOUNT>): string | null {
  if ((options.username !== null) === options.default) throw new UsageError('specify -u or -d')
  return options.username
}

export const updateQuota = command({
  name: 'updateQuota',
  description: 'Set quotas of an account in each broker group; "unlimited" overrides a default',
  example: '-c RaftCluster -u shop -s 10M -k 50G',
  options: { ...TARGET, ...ACCOUNT, ...LIMITS },
  async *run(context, options) {
    const { quotas } = context.admin
    const account = accountOf(options)
    const limits: QuotaLimits = {}
    for (const kind of QUOTA_KINDS) {
      const text = options[kind]
      if (text === null) continue
      const limit = parseLimit(kind, text)
      if (typeof limit === 'string') throw new UsageError(limit)
      limits[kind] = limit
    }
    if (Object.keys(limits).length === 0) throw new UsageError('specify at least one quota')
    yield* applyToEachGroup(context, options, async address => {
      await quotas.set(address, account, limits)
      if (!(await quotas.list(address, account ?? undefined)).isEnforced)
        context.warn(`${address} has no access control: quotas take effect when it is enabled`)
    })
  },
  text: successText('update quota to')
})

export const deleteQuota = command({
  name: 'deleteQuota',
  description: 'Remove quotas of an account, so that the default ones apply',
  example: '-c RaftCluster -u shop',
  options: {
    ...TARGET,
    ...ACCOUNT,
    quotas: value('q', 'only these, separated by commas, such as storedBytes')
  },
  run(context, options) {
    const account = accountOf(options)
    const kinds = (options.quotas?.split(',') ?? QUOTA_KINDS).map(name => {
      const kind = QUOTA_KINDS.find(each => each === name.trim())
      if (kind === undefined)
        throw new UsageError(`${name} is not one of ${QUOTA_KINDS.join(', ')}`)
      return kind
    })
    return applyToEachGroup(context, options, at => context.admin.quotas.delete(at, account, kinds))
  },
  text: successText('delete quota to')
})

export const listQuota = command({
  name: 'listQuota',
  description: 'Show the quotas of accounts and their usage',
  example: '-c RaftCluster',
  options: { ...TARGET, username: value('u', 'only this account') },
  async *run(context, { username, ...target }) {
    const { admin } = context
    yield* atEach(context, context.targets(target), async function* (brokerAddr) {
      const list = await admin.quotas.list(brokerAddr, username ?? undefined)
      if (!list.isEnforced)
        context.warn(`${brokerAddr} has no access control: no quota is in effect`)
      for (const quota of username === null ? QUOTA_KINDS : []) {
        const limit = list.defaults[quota] ?? UNLIMITED
        if (limit !== UNLIMITED)
          yield { brokerAddr, account: null, quota, used: null, limit, setFor: 'default' }
      }
      for (const { account, own, limits, usage } of list.accounts)
        for (const quota of QUOTA_KINDS) {
          const limit = limits[quota] ?? null
          const setFor = own[quota] !== undefined ? 'account' : limit === null ? null : 'default'
          yield { brokerAddr, account, quota, used: usage[quota] ?? 0, limit, setFor }
        }
    })
  },
  head: QUOTAS.head,
  text: ({ brokerAddr, account, quota, used, limit, setFor }) =>
    QUOTAS.row(
      brokerAddr,
      account ?? '(default)',
      quota,
      used ?? '-',
      limit ?? 'unlimited',
      setFor ?? '-'
    )
})
