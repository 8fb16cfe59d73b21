import type { RemotingCommand } from '../frames/command.ts'
import type { JsonLimits } from '../json/limits.ts'
import {
  badField,
  type Fields,
  flag,
  type Header,
  type HeaderReader,
  headerReader,
  optText
} from './fields.ts'
import { type Rule, unrestricted } from './permission.ts'

/** Who handles a request. */
export const RECEIVERS = {
  leader: 'The leader of a broker group. Other members forward it, and hold it during an election.',
  member: 'Any member of a broker group, from its own state.',
  nameServer: 'A name server.',
  container: 'A broker container.',
  client: 'A client, to which a broker sends it.',
  peer: 'A member, before any dispatch. Only other brokers send it.',
  rocketMQ: "Only RocketMQ's servers. A migration sends it."
} as const

/** What a request does. Relays and timeouts depend on it. */
export const EFFECTS = {
  reads: 'Changes nothing.',
  changes: 'Changes state, but usually responds without waiting for a commit.',
  writes: "The response waits for a commit of the log, or for a broker's file.",
  pulls: 'A long poll that a client repeats at once when it gets PULL_RETRY_IMMEDIATELY.',
  polls: 'A long poll whose response must not be lost.'
} as const

/**
 * The response if a broker can neither handle nor hold a request now. Choose by what
 * RocketMQ's clients do with an error. `safeResponse` applies it.
 */
export const DEFERRALS = {
  errorCode: 'An error, after which clients retry or report the failure.',
  silence: 'No response, because clients would take an error for a result.',
  silenceForGo: 'An error, but no response to a client that may ignore its code, as Go does.',
  emptyPull: 'A delayed empty result at the same offset. After an error, clients forget a seek.'
} as const

/** Further traits, which most requests lack. */
export const TRAITS = {
  repeatable: 'It is idempotent: if its leader fails, it is sent to the next one.',
  needsKnownConsumers:
    "It is forwarded to the leader until the member knows the group's consumers.",
  servedWithoutMaster: 'A slave handles it itself while its master is down.',
  aboutThisMember: 'No other member responds for the addressed one while that restarts.',
  servedAfterRemoval: 'A node that was removed from its group still handles it.',
  needsCurrentAccounts: 'A member whose accounts may be outdated rejects it, even for operators.',
  sentByMembers: "Members also send it on their own behalf, authorized by the group's key.",
  tracksClient: 'During a migration, it is both relayed to the RocketMQ master and handled here.',
  aboutClients:
    'It is about the connected clients, so a group that is rolled back does not relay it.',
  retriedElsewhere: 'Java may repeat it at another group, and still name the first one.',
  anyName: 'Any group handles it, whichever it names.',
  anyGroup: 'A proxy passes it to any broker group.',
  everyGroup: 'A proxy passes it to every broker group.',
  routes: 'Every client needs it. A proxy without an account passes it on unchecked.',
  needsFileAccount:
    "A name server accepts only the accounts of its own file, not the brokers' users.",
  searches: 'May read much of the log, so clients wait longer for it.',
  auditsBody: 'Its body describes a change, and is recorded in the audit trail.',
  countsAsInput: 'It never waits for a client, so a follower lets further large ones wait for it.',
  countsAsRead: 'The response, or the message that it reads, counts against the read quota.',
  countsAsStored: 'Its content is copied into the log, and must fit into the storage quota.',
  countsAsCommand: 'Beyond the storage quota, only the allowance for commands admits it.',
  preservesWork: 'It may exceed the storage quota, which slows reads instead.',
  claimsNothing: 'Creates no topic or group for the quotas, or claims them itself.'
} as const

type Receiver = keyof typeof RECEIVERS
type Effect = keyof typeof EFFECTS
type Deferral = keyof typeof DEFERRALS
/** Requests to brokers must declare their deferral. */
type DeferralOf<By> = By extends 'leader' | 'member' ? [Deferral] : []
type Trait = keyof typeof TRAITS

/** Fields that any request may have, besides those of its signature. */
export const commonFields = {
  /** Name of the broker group. Proxies route by it, and other groups reject the request. */
  bname: optText,
  /** Whether queue and offsets are the logical ones of a static topic. */
  lo: flag,
  /** The namespace of a client whose names have no prefix. */
  ns: optText,
  /** ON_BEHALF_OF */
  __account: optText
}

export interface BodyCodec<T> {
  encode(value: T): Buffer
  /** Throws ProtocolError LMQ_BAD_BODY, also if a JSON body exceeds `limits`. */
  decode(body: Buffer | null, limits?: JsonLimits): T
}

/** All that is known of a request. A body without a codec is passed as bytes. */
export interface Declaration<
  Code extends number = number,
  F extends Fields = Fields,
  Body = unknown,
  R extends Fields = Fields,
  ResponseBody = unknown
> extends Readonly<Partial<Record<Deferral | Trait, true>>> {
  readonly code: Code
  readonly receiver: Receiver
  readonly effect: Effect
  readonly fields: F
  readonly body: BodyCodec<Body> | undefined
  readonly response: R
  readonly responseBody: BodyCodec<ResponseBody> | undefined
  readonly permission: Rule
  /** For name server requests that a proxy passes on: the permission that it checks. */
  readonly atProxy: Rule | undefined
  readonly readHeader: HeaderReader
  readonly readResponse: HeaderReader
}

/** Requests that no server of ours checks need no permission. */
type PermissionOf<By, R> = By extends 'client' | 'peer' | 'rocketMQ'
  ? { permission?: never }
  : { permission: R }
type None = Record<never, never>

/** Declares a request: its code, who handles it, what it does, its traits, and its content. */
export function define<
  const Code extends number,
  By extends Receiver,
  F extends Fields = None,
  Body = never,
  R extends Fields = None,
  ResponseBody = never
>(
  code: Code,
  [receiver, effect, ...traits]: readonly [By, Effect, ...(Deferral | Trait)[]] &
    NoInfer<readonly [By, Effect, ...DeferralOf<By>, ...Trait[]]>,
  content: {
    fields?: F
    body?: BodyCodec<Body>
    response?: R
    responseBody?: BodyCodec<ResponseBody>
    atProxy?: NoInfer<Rule<keyof F & string>>
  } & NoInfer<PermissionOf<By, Rule<keyof F & string, [header: Header<F>, body: Body]>>>
): Declaration<Code, F & typeof commonFields, Body, R, ResponseBody> {
  const { body, responseBody, atProxy, response = {} as R } = content
  const fields = { ...commonFields, ...(content.fields as F) }
  const readHeader = lazily(fields)
  const { more, ...rule } = (content.permission ?? unrestricted) as Rule<string, [unknown, unknown]>
  const named = (request: RemotingCommand) =>
    more!(readHeader(request.extFields, badField), body?.decode(request.body))
  const permission = more === undefined ? rule : { ...rule, more: named }
  const flags = Object.fromEntries(traits.map(trait => [trait, true]))
  const parts = { fields, body, response, responseBody, readHeader, readResponse: lazily(response) }
  return { code, receiver, effect, ...flags, ...parts, permission, atProxy }
}

/** Most programs read few kinds of headers, and start faster without the others' readers. */
function lazily(fields: Fields): HeaderReader {
  let read: HeaderReader | undefined
  return (texts, error) => {
    read ??= headerReader(fields)
    return read(texts, error)
  }
}
