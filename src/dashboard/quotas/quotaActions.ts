import { z } from 'zod'
import { parseLimit, quotaCommands } from '../../admin/index.ts'
import type { QuotaKind, QuotaLimits } from '../../client/index.ts'
import {
  action,
  commandLine,
  differenceText,
  isIn,
  labelled,
  locationField,
  locationOptions
} from '../action.ts'
import { NotFoundError } from '../errors.ts'
import type { ClusterSource } from '../source.ts'
import { KINDS, QUOTA_TITLES } from './quotas.ts'

const NAME_MAX = 255
const UNITS = ['', 'K', 'M', 'G', 'T']

/** Formats bytes in powers of 1024. Without `decimals`, it picks a unit that is exact. */
export function sizeText(bytes: number, decimals?: number): string {
  const fits = (_: string, power: number): boolean =>
    bytes >= 1_024 ** power && (decimals !== undefined || bytes % 1_024 ** power === 0)
  const power = Math.max(0, UNITS.findLastIndex(fits))
  return `${Number((bytes / 1_024 ** power).toFixed(decimals))}${UNITS[power]}`
}

function limitText(kind: QuotaKind, limit: number): string {
  if (limit < 0) return 'unlimited'
  return kind.includes('Bytes') ? sizeText(limit) : String(limit)
}

function limitField(kind: QuotaKind): z.ZodOptional<z.ZodString> {
  const text = z
    .string()
    .trim()
    .superRefine((value, context) => {
      const limit = value === 'default' ? 0 : parseLimit(kind, value)
      if (typeof limit === 'string') context.addIssue(limit)
    })
  const hint = kind.includes('Bytes')
    ? 'Such as 10M, unlimited or default'
    : 'A number, unlimited or default'
  return labelled(text, QUOTA_TITLES[kind], hint).optional()
}

/** Resolves to the limits that are set for a user, or by default, in each group of a location. */
async function ownLimits(source: ClusterSource, place: string, user = ''): Promise<QuotaLimits[]> {
  const groups = (await source.locations()).filter(each => isIn(place, each.cluster, each.broker))
  if (groups.length === 0) throw new NotFoundError('No broker belongs to {0}', [place])
  const lists = await Promise.all(
    groups.map(({ address }) => source.admin.quotas.list(address, user || undefined))
  )
  return lists.map(({ defaults, accounts }) => (user === '' ? defaults : (accounts[0]?.own ?? {})))
}

function textOf(limits: QuotaLimits, kind: QuotaKind): string {
  const limit = limits[kind]
  return limit === undefined ? 'default' : limitText(kind, limit)
}

export const changeQuotas = action({
  name: 'changeQuotas',
  title: 'Change quotas',
  fields: z.object({
    user: labelled(
      z.string().trim().max(NAME_MAX),
      'User',
      'Empty: the default for all users'
    ).optional(),
    place: locationField,
    ...(Object.fromEntries(KINDS.map(kind => [kind, limitField(kind)])) as Record<
      QuotaKind,
      ReturnType<typeof limitField>
    >)
  }),
  isPartial: true,
  present: async (source, query) => {
    if (query.of('place') === '') return {}
    const [own = {}] = await ownLimits(source, query.of('place'), query.of('user'))
    return Object.fromEntries(KINDS.map(kind => [kind, textOf(own, kind)]))
  },
  effect: async (input, { source, translate }) => {
    const all = await ownLimits(source, input.place, input.user)
    const name = input.user || translate('(default)')
    const changes = KINDS.flatMap(kind =>
      [...new Set(all.map(own => textOf(own, kind)))]
        .filter(before => (input[kind] ?? before) !== before)
        .map(before =>
          differenceText(translate, name, translate(QUOTA_TITLES[kind]), [before, input[kind]])
        )
    )
    return changes.length === 0 ? [translate('Changes nothing.')] : changes
  },
  commands: async (input, source) => {
    const { updateQuota, deleteQuota } = quotaCommands
    const at = await locationOptions(source, input.place)
    const target = { ...at, username: input.user || undefined, default: !input.user }
    const quotas = KINDS.filter(kind => input[kind] === 'default').join(',')
    const changed = KINDS.filter(kind => (input[kind] ?? 'default') !== 'default')
    const limits = Object.fromEntries(changed.map(kind => [kind, input[kind]]))
    return [
      ...(changed.length === 0 ? [] : [commandLine(updateQuota, target, limits)]),
      ...(quotas === '' ? [] : [commandLine(deleteQuota, { ...target, quotas })])
    ]
  },
  next: () => '/quotas'
})
