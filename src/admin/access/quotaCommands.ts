import { QUOTA_KINDS, type QuotaKind, type QuotaLimits, UNLIMITED } from '../../protocol/index.ts'
import {
  BROKER_OR_CLUSTER,
  type Command,
  type CommandContext,
  flag,
  UsageError,
  value
} from '../cli/command.ts'
import { parseLimit } from '../text/quotaText.ts'
import { applyToEachGroup } from './groupChange.ts'

/** Commands for the quotas of accounts. RocketMQ has none. */

const LINE = '%-22s  %-16s  %-22s  %-14s  %-14s  %-8s%n'
const DEFAULT_NAME = '(default)'

const ACCOUNT = [
  value('u', 'username', 'user, or access key of a 4.x account'),
  flag('d', 'default', 'the quotas of all accounts that have none of their own')
]

const LIMITS: Readonly<Record<QuotaKind, readonly [short: string, description: string]>> = {
  sendBytesPerSecond: ['s', 'bytes per second that it sends, such as 10M'],
  sendMessagesPerSecond: ['m', 'messages per second that it sends'],
  readBytesPerSecond: ['r', 'bytes per second that it reads from one broker'],
  storedBytes: ['k', 'bytes that it keeps in the log, such as 50G'],
  connections: ['o', 'connections to one broker or gateway'],
  topics: ['t', 'topics that it owns'],
  groups: ['g', 'consumer groups that it owns']
}

/** Returns null for the default quotas. */
function accountOf({ args }: CommandContext): string | null {
  if (args.has('u') === args.has('d')) throw new UsageError('specify -u or -d')
  return args.get('u')
}

export const updateQuota: Command = {
  name: 'updateQuota',
  description: 'Set quotas of an account in each broker group; "unlimited" overrides a default',
  oneOf: ['b', 'c'],
  options: [
    ...BROKER_OR_CLUSTER,
    ...ACCOUNT,
    ...QUOTA_KINDS.map(kind => value(LIMITS[kind][0], kind, LIMITS[kind][1]))
  ],
  async run(context) {
    const { args, admin, io } = context
    const account = accountOf(context)
    const limits: QuotaLimits = {}
    for (const kind of QUOTA_KINDS) {
      const text = args.get(LIMITS[kind][0])
      if (text === null) continue
      const limit = parseLimit(kind, text)
      if (typeof limit === 'string') throw new UsageError(limit)
      limits[kind] = limit
    }
    if (Object.keys(limits).length === 0) throw new UsageError('specify at least one quota')
    const reached = await applyToEachGroup(context, async address => {
      await admin.quotas.set(address, account, limits)
      if (!(await admin.quotas.list(address, account ?? undefined)).isEnforced)
        io.stderr(`${address} has no access control: quotas take effect when it is enabled\n`)
    })
    for (const address of reached) context.print('update quota to %s success.%n', address)
  }
}

export const deleteQuota: Command = {
  name: 'deleteQuota',
  description: 'Remove quotas of an account, so that the default ones apply',
  oneOf: ['b', 'c'],
  options: [
    ...BROKER_OR_CLUSTER,
    ...ACCOUNT,
    value('q', 'quotas', 'only these, separated by commas, such as storedBytes')
  ],
  async run(context) {
    const account = accountOf(context)
    const kinds = (context.args.get('q')?.split(',') ?? QUOTA_KINDS).map(name => {
      const kind = QUOTA_KINDS.find(each => each === name.trim())
      if (kind === undefined)
        throw new UsageError(`${name} is not one of ${QUOTA_KINDS.join(', ')}`)
      return kind
    })
    const reached = await applyToEachGroup(context, address =>
      context.admin.quotas.delete(address, account, kinds)
    )
    for (const address of reached) context.print('delete quota to %s success.%n', address)
  }
}

export const listQuota: Command = {
  name: 'listQuota',
  description: 'Show the quotas of accounts and their usage',
  oneOf: ['b', 'c'],
  options: [...BROKER_OR_CLUSTER, value('u', 'username', 'only this account')],
  async run(context) {
    const { args, admin, io } = context
    const broker = args.get('b')
    context.head(LINE, '#Broker', '#Account', '#Quota', '#Used', '#Limit', '#SetFor')
    for (const address of broker === null ? await admin.leaders(args.required('c')) : [broker]) {
      const list = await admin.quotas.list(address, args.get('u') ?? undefined)
      if (!list.isEnforced) io.stderr(`${address} has no access control: no quota is in effect\n`)
      for (const kind of args.has('u') ? [] : QUOTA_KINDS) {
        const limit = list.defaults[kind] ?? UNLIMITED
        if (limit !== UNLIMITED)
          context.print(LINE, address, DEFAULT_NAME, kind, '-', limit, 'default')
      }
      for (const { account, own, limits, usage } of list.accounts)
        for (const kind of QUOTA_KINDS) {
          const limit = limits[kind]
          const source = own[kind] !== undefined ? 'account' : limit === undefined ? '-' : 'default'
          context.print(
            LINE,
            address,
            account,
            kind,
            usage[kind] ?? 0,
            limit ?? 'unlimited',
            source
          )
        }
    }
  }
}
