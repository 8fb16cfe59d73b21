/** All requests by name and code, and the types that follow from their declarations. */
import { brokerRequests } from './declarations/broker.ts'
import { clientRequests } from './declarations/clients.ts'
import { consumeRequests } from './declarations/consume.ts'
import { jobRequests } from './declarations/jobs.ts'
import { memberRequests } from './declarations/members.ts'
import { nameServerRequests } from './declarations/nameServer.ts'
import { offsetRequests } from './declarations/offsets.ts'
import { rocketMQRequests, UNSUPPORTED_CODES } from './declarations/rocketMQ.ts'
import { sendRequests } from './declarations/send.ts'
import { topicRequests } from './declarations/topics.ts'
import type { Declaration } from './define.ts'

type Declared = typeof sendRequests &
  typeof consumeRequests &
  typeof jobRequests &
  typeof offsetRequests &
  typeof clientRequests &
  typeof topicRequests &
  typeof brokerRequests &
  typeof memberRequests &
  typeof nameServerRequests &
  typeof rocketMQRequests

const declared: Declared = {
  ...sendRequests,
  ...consumeRequests,
  ...jobRequests,
  ...offsetRequests,
  ...clientRequests,
  ...topicRequests,
  ...brokerRequests,
  ...memberRequests,
  ...nameServerRequests,
  ...rocketMQRequests
}

export type RequestName = keyof Declared
export type CodeOf<Name extends RequestName> = Declared[Name]['code']
/** The code of a declared request. */
export type RequestCode = CodeOf<RequestName>
export type DeclarationOf = { [Name in RequestName as CodeOf<Name>]: Declared[Name] }

/**
 * Request codes, by RocketMQ's names (`RequestCode` of 4.9.8 and 5.5.0) and by our own. RocketMQ's
 * end at 200 151, those of its proxies and tools at 400 000. Codes above 32 767 need JSON headers.
 */
export const RequestCode = {
  ...Object.fromEntries(Object.entries(declared).map(([name, { code }]) => [name, code])),
  ...UNSUPPORTED_CODES
} as { readonly [Name in RequestName]: CodeOf<Name> } & typeof UNSUPPORTED_CODES

/** The declarations by code. */
export const declarations: ReadonlyMap<number, Declaration> = new Map(
  Object.values<Declaration>(declared).map(declaration => [declaration.code, declaration])
)

const names = new Map<number, string>(
  Object.entries(RequestCode).map(([name, code]) => [code, name])
)

/** Returns the name of a request code, or else its number. */
export function requestName(code: number): string {
  return names.get(code) ?? String(code)
}

/** Returns whether a server may hold the request, so that relays must not wait for it. */
export function isLongPoll(code: number): boolean {
  const effect = declarations.get(code)?.effect
  return effect === 'pulls' || effect === 'polls'
}
