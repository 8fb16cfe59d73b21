/** LedgerMQ's requests for the quotas of accounts (docs/operating/quotas.md). */
import { type Bean, bean } from '../../json/bean.ts'
import { boolean, integer, list, optional, text } from '../../json/schema.ts'

/** One number for each kind of quota. */
export interface QuotaValues {
  /** Bytes per second that the account sends, as they are stored. */
  sendBytesPerSecond: number
  /** Messages per second that it sends. Each message of a batch counts. */
  sendMessagesPerSecond: number
  /** Bytes per second that it reads from one broker. */
  readBytesPerSecond: number
  /** Bytes of its unexpired messages in the log, retries and dead letters included. */
  storedBytes: number
  /** Connections to one broker. */
  connections: number
  /** Topics that it owns. */
  topics: number
  /** Consumer groups that it owns. */
  groups: number
}

/** The name of a kind of quota. */
export type QuotaKind = keyof QuotaValues

/** Limits by kind. -1 is unlimited; a missing one is inherited from the default quotas. */
export type QuotaLimits = { [Kind in QuotaKind]?: number | undefined }

export const UNLIMITED = -1

const limitFields = {
  sendBytesPerSecond: optional(integer()),
  sendMessagesPerSecond: optional(integer()),
  readBytesPerSecond: optional(integer()),
  storedBytes: optional(integer()),
  connections: optional(integer()),
  topics: optional(integer()),
  groups: optional(integer())
}

export const QUOTA_KINDS = Object.keys(limitFields) as readonly QuotaKind[]

const QuotaLimitsBean: Bean<QuotaLimits> = bean('QuotaLimits', limitFields)

/** @internal */
export const QuotaChange = bean('QuotaChange', {
  /** Empty for the default quotas. */
  account: text(),
  set: QuotaLimitsBean,
  /** Kinds whose limits are removed. */
  unset: list(text())
})

/** The quotas of an account in one broker group, and its usage. */
export interface AccountQuotas {
  /** Name of the user, or access key of a 4.x account. */
  account: string
  /** Limits that are set for this account. */
  own: QuotaLimits
  /** Limits in effect, including the default ones. A missing one is unlimited. */
  limits: QuotaLimits
  /** Usage as the leader sees it. Rates are those of the last second. */
  usage: QuotaLimits
  /** Requests that the leader has rejected because of a quota since it started. */
  rejections: number
}

/** The quotas of one broker group. */
export interface QuotaList {
  /** False without access control: clients have no accounts then. */
  isEnforced: boolean
  /** Limits for accounts that have none of their own, except super users. */
  defaults: QuotaLimits
  /** Accounts that have quotas or usage, sorted by name. */
  accounts: AccountQuotas[]
}
/** @internal */
export const QuotaListBean: Bean<QuotaList> = bean('QuotaList', {
  isEnforced: boolean(),
  defaults: QuotaLimitsBean,
  accounts: list(
    bean('AccountQuotas', {
      account: text(),
      own: QuotaLimitsBean,
      limits: QuotaLimitsBean,
      usage: QuotaLimitsBean,
      rejections: integer()
    })
  )
})

/** Returns why a number is not valid as a limit of this kind; null if it is. */
export function quotaProblem(kind: QuotaKind, limit: number): string | null {
  const min = kind.endsWith('PerSecond') ? 1 : 0
  if (limit === UNLIMITED || (Number.isSafeInteger(limit) && limit >= min)) return null
  return `${kind} must be an integer of at least ${min}, or ${UNLIMITED} for no limit`
}
