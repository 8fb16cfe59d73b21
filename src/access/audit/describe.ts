/** Derives from the table of rules which requests are audited, and what their events contain. */
import * as protocol from '../../protocol/index.ts'
import {
  ACTOR,
  AccessField,
  AclInfo,
  type AuditEvent,
  CancelList,
  CreateTopicListRequestBody,
  JobRequestCode,
  ON_BEHALF_OF,
  PUT_QUOTAS,
  parsePropertiesFile,
  QuotaChange,
  RaftRequestCode,
  RaftResponseBody,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  SetMessageRequestModeRequestBody,
  SubscriptionGroupConfig,
  SubscriptionGroupList,
  UserInfo
} from '../../protocol/index.ts'
import { needsOf } from '../needs.ts'
import { operators, type Rule, type Rules } from '../rules.ts'

/** The part of an event that the request determines. */
export type Attempt = Pick<
  AuditEvent,
  'account' | 'onBehalfOf' | 'address' | 'action' | 'resource' | 'details'
>

/** Limits of a name or header value, and of the resources or details of an event, characters. */
const VALUE_MAX = 256
const TEXT_MAX = 32_768
/** Limit of an event's reason, characters. */
export const REASON_MAX = 1_000
/** LedgerMQ's own request codes lie in this range. */
const OWN_CODES = { from: 710_000, to: 720_000 } as const

/** Names of fields and settings whose values are secrets, or parts of a message. */
const REDACTED_NAMES =
  /secret(?!sKeyPath|Required)|password|credential|token|AuthenticationUser|.AccessKey|^properties$/i
const IDENTITY: readonly string[] = [...Object.values(AccessField), ACTOR, ON_BEHALF_OF]

/**
 * Bodies that describe a change. They are decoded as their handlers decode them, so that neither
 * padding nor unusual syntax hides anything. Other bodies may be messages, and are never recorded.
 */
const BODIES: Readonly<Record<number, { decode(body: Buffer): object }>> = {
  [RequestCode.AUTH_CREATE_USER]: UserInfo,
  [RequestCode.AUTH_UPDATE_USER]: UserInfo,
  [RequestCode.AUTH_CREATE_ACL]: AclInfo,
  [RequestCode.AUTH_UPDATE_ACL]: AclInfo,
  [RequestCode.UPDATE_AND_CREATE_TOPIC_LIST]: CreateTopicListRequestBody,
  [RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP]: SubscriptionGroupConfig,
  [RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST]: SubscriptionGroupList,
  [RequestCode.SET_MESSAGE_REQUEST_MODE]: SetMessageRequestModeRequestBody,
  [PUT_QUOTAS]: QuotaChange,
  [RequestCode.UPDATE_BROKER_CONFIG]: { decode: settingsIn },
  [RequestCode.UPDATE_NAMESRV_CONFIG]: { decode: settingsIn }
}

/** Requests whose failure is a SUCCESS with a `RaftResponseBody`. */
const RAFT_CHANGES: readonly number[] = [
  RaftRequestCode.RAFT_CHANGE_MEMBER,
  RaftRequestCode.RAFT_TRANSFER_LEADER,
  RaftRequestCode.RAFT_FORCE_RECOVER,
  RaftRequestCode.RAFT_TAKE_OVER,
  RaftRequestCode.MIGRATION_STEP,
  RaftRequestCode.SITE_TAKE_OVER
]

function settingsIn(body: Buffer): object {
  return Object.fromEntries(parsePropertiesFile(body.toString('utf8')).entries)
}

/**
 * Returns when a request with this rule is recorded. A rule without `audit` is recorded unless the
 * request only reads or consumes, so that a new kind of change cannot be forgotten.
 */
export function auditingOf({ audit, actions }: Rule): NonNullable<Rule['audit']> {
  if (audit !== undefined) return audit
  const isRead = actions.includes('Get') || actions.includes('List')
  return isRead || actions.every(action => action === 'Sub') ? 'never' : 'always'
}

let names: ReadonlyMap<number, string> | null = null

/** Returns the name of a request code, or else its number. */
export function actionOf(code: number): string {
  names ??= new Map(
    [
      ...Object.entries<unknown>(protocol).filter(
        ([, value]) => typeof value === 'number' && value >= OWN_CODES.from && value < OWN_CODES.to
      ),
      ...Object.entries({ ...RequestCode, ...RaftRequestCode, ...JobRequestCode })
    ].map(([name, value]) => [value as number, name])
  )
  return names.get(code) ?? String(code)
}

/** Describes who requested what. Never throws, whatever the request contains. */
export function attemptOf(
  request: RemotingCommand,
  address: string,
  rules: Rules,
  cluster: string
): Attempt {
  const fields = request.extFields ?? {}
  // The proxy names its client in `account`.
  const actor =
    fields[ACTOR] ??
    fields[ON_BEHALF_OF] ??
    (request.code === RequestCode.RECALL_MESSAGE && fields['account'])
  return {
    account: shortened(fields[AccessField.ACCESS_KEY] ?? ''),
    onBehalfOf: actor ? shortened(actor) : undefined,
    address,
    action: actionOf(request.code),
    resource: shortened(resourcesOf(request, rules, cluster).join(' '), TEXT_MAX)
  }
}

function resourcesOf(request: RemotingCommand, rules: Rules, cluster: string): string[] {
  const { username, accessKey, subject, topic, brokerName } = request.extFields ?? {}
  if ((rules.get(request.code) ?? operators).all === 'Cluster') {
    const { code } = request
    const isAboutPolicy = code >= RequestCode.AUTH_CREATE_ACL && code <= RequestCode.AUTH_LIST_ACL
    const isAboutUser = code >= RequestCode.AUTH_CREATE_USER && code <= RequestCode.AUTH_GET_USER
    const isAboutAccount =
      code === RequestCode.UPDATE_AND_CREATE_ACL_CONFIG || code === RequestCode.DELETE_ACL_CONFIG
    if (isAboutPolicy && subject) return [subject.trim()]
    if (isAboutUser) return [`User:${username?.trim() ?? ''}`]
    if (isAboutAccount) return [`User:${accessKey ?? ''}`]
    // Name servers belong to no cluster.
    if (cluster === '' && (topic || brokerName))
      return [topic ? `Topic:${topic}` : `Broker:${brokerName}`]
  }
  try {
    const needs = needsOf(request, rules, cluster)
    return [...new Set(needs.map(({ resource: { type, name } }) => `${type}:${shortened(name)}`))]
  } catch {
    // The request is malformed, and fails.
    return []
  }
}

/** Returns a request's parameters as `name=value` pairs without secrets. */
export function detailsOf({ code, extFields, body }: RemotingCommand): string | undefined {
  const fields = Object.entries(extFields ?? {})
    .filter(([name]) => !IDENTITY.includes(name))
    .map(([name, value]): [string, unknown] => [name, shortened(value)])
  const pairs = [...entriesOf(code, body), ...fields]
    .filter(([, value]) => value !== undefined && value !== null && value !== '')
    .map(
      ([name, value]) => `${shortened(name)}=${REDACTED_NAMES.test(name) ? '***' : textOf(value)}`
    )
  return pairs.length === 0 ? undefined : shortened(pairs.join(' '), TEXT_MAX)
}

function entriesOf(code: number, body: Buffer | null): [string, unknown][] {
  try {
    return body === null ? [] : Object.entries(BODIES[code]?.decode(body) ?? {})
  } catch {
    return [['body', 'unreadable']]
  }
}

function textOf(given: unknown): string {
  // An endpoint may contain credentials, with characters for which a value is quoted.
  const value = typeof given === 'string' ? given.replace(/^(\w+:\/\/)[^/]*@/, '$1***@') : given
  if (typeof value === 'string' && /^[^\s"=]+$/.test(value))
    return value.replace(/\/\/[^/@]*@/, '//***@')
  return JSON.stringify(value, (_, part: unknown) => {
    if (part instanceof Map) return Object.fromEntries(part)
    return typeof part === 'bigint' ? String(part) : part
  })
}

/** Returns what a response adds to the event of its request. */
export function outcomeOf(
  code: number,
  response: RemotingCommand | null,
  details: string = ''
): Pick<AuditEvent, 'outcome' | 'reason' | 'details'> {
  if (response === null) return { outcome: 'unknown' }
  if (response.code !== ResponseCode.SUCCESS) {
    const reason = shortened(response.remark ?? `response code ${response.code}`, REASON_MAX)
    return { outcome: response.code === ResponseCode.NO_PERMISSION ? 'denied' : 'failed', reason }
  }
  if (code === JobRequestCode.CANCEL_MESSAGES) {
    const { messages } = CancelList.decode(response.body)
    const results = messages.map(({ messageId, outcome }) => `${messageId}:${outcome}`)
    const text = `results=${results.join(',') || 'none'} ${details}`
    return { outcome: 'done', details: shortened(text, TEXT_MAX) }
  }
  const result = RAFT_CHANGES.includes(code) ? RaftResponseBody.decode(response.body) : null
  // The step has started. Its end has an event of its own.
  if (result?.refusal === 'running') return { outcome: 'done' }
  return result?.refusal ? { outcome: 'failed', reason: result.text } : { outcome: 'done' }
}

/** Truncates client-supplied text and appends its original length. */
export function shortened(text: string, max: number = VALUE_MAX): string {
  return text.length <= max ? text : `${text.slice(0, max)}… (${text.length} characters)`
}
