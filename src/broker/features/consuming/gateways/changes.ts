import type { Attempt } from '../../../../access/index.ts'
import {
  GATEWAY_EVENTS,
  type GatewayChange,
  type GatewayEvent,
  type GatewayHead,
  GatewayStored,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  responseTo
} from '../../../../protocol/index.ts'
import { type Command, mandatory, StoreError } from '../../../../store/index.ts'
import type { LeaderTerm } from '../../../core/leaderTerm.ts'
import { epochName } from '../../../metadata/offsets/index.ts'
import type { SendRejection } from '../../../produce/validation/index.ts'
import type { DeliveryContext } from '../delivery/context.ts'
import { homeRejection } from './movedHomes.ts'
import { gatewayValues, needsExactUsage, sessionCapacity } from './quotas.ts'
import { SubscriberIndex } from './subscriberIndex.ts'
import { readValues } from './values.ts'

/**
 * Maximum characters of conflicting values in one response; further changes are left unprocessed.
 */
const CONFLICTS_LENGTH = 1024 * 1024
/** Limit of a key in an audit event, characters. */
const KEY_LENGTH_MAX = 256

const TOO_LARGE: SendRejection = {
  code: ResponseCode.MESSAGE_ILLEGAL,
  remark: 'the value is larger than an entry of the log'
}

/** The account of a gateway, and its address. */
interface Gateway {
  readonly account: string
  readonly address: string
}

/** Returns the rejection of one message in the form that gateways receive. */
export function rejectionEntry(
  at: number,
  { code, remark, setting }: SendRejection
): GatewayStored['refused'][number] {
  const hint = setting === undefined ? '' : `. The brokers' ${setting} sets the limit`
  return { at, code, reason: `${remark}${hint}` }
}

/** Applies changes without messages, each if its version precondition is met. */
export async function applyChanges(
  term: LeaderTerm,
  broker: DeliveryContext,
  { changes, epoch, logEpoch }: GatewayHead,
  gateway: Gateway
): Promise<RemotingCommand> {
  const { store, quotas, audit } = broker
  const result = GatewayStored.of({ logEpoch: epochName(store) })
  if (logEpoch !== undefined && logEpoch !== result.logEpoch)
    return responseTo(RequestCode.GATEWAY_STORE, {}, { ...result, left: changes.length })
  const moved = homeRejection(store.tables, changes, epoch)
  if (moved !== null) return moved
  const executing: Promise<unknown>[] = []
  let conflictsLength = 0
  /** Values after the earlier changes of this request. */
  const changed = new Map<string, string | undefined>()
  const stored = await readValues(store.tables, changes)
  for (const [at, requested] of changes.entries()) {
    if (conflictsLength > CONFLICTS_LENGTH || at === stored.length) {
      result.left = changes.length - at
      break
    }
    const { space, key, version, before, account, plannedLength } = requested
    if (plannedLength !== undefined) {
      const rejection = quotas.commandRejection(account, plannedLength)
      // Concurrent plans must not all rely on the same allowance.
      if (rejection === null) quotas.of(account)?.usesAllowance(plannedLength)
      else result.refused.push(rejectionEntry(at, rejection))
      continue
    }
    const changeKey = `${space}\0${key}`
    const value = changed.has(changeKey) ? changed.get(changeKey) : stored[at]
    // Already stored: the response to the first attempt was lost.
    if (value === requested.value) continue
    if (before !== undefined && value !== undefined && Number(versionOf(value)) >= before) continue
    if (version === undefined || version === versionOf(value)) {
      const failed = (error: unknown): void => {
        // Retrying the request would not help, and would block all later changes.
        if (!(error instanceof StoreError && error.reason === 'tooLarge')) throw error
        result.refused.push(rejectionEntry(at, TOO_LARGE))
      }
      const attempt = attemptOf(requested, gateway)
      const execute = async (): Promise<void> => {
        await term.execute(commandOf(requested), mandatory({ account }))
        term.find(SubscriberIndex)?.written(requested)
      }
      executing.push((attempt ? audit.recordChange(attempt, execute) : execute()).catch(failed))
      changed.set(changeKey, requested.value)
    } else {
      result.conflicts.push({ at, value })
      conflictsLength += value?.length ?? 0
    }
  }
  await Promise.all(executing)
  if (needsExactUsage(store.tables)) await store.tables.diskValues.settle()
  Object.assign(result, sessionCapacity(store.tables))
  result.overQuota = [...new Set(changes.map(({ account }) => account))].filter(account => {
    const usage = quotas.of(account)
    return usage !== null && quotas.storage?.isFull(usage) === true
  })
  return responseTo(RequestCode.GATEWAY_STORE, {}, result)
}

function versionOf(value: string | undefined): string {
  return value === undefined ? '' : value.slice(0, value.indexOf(' '))
}

export function commandOf({ space, key, value }: GatewayChange): Command {
  return gatewayValues(space).put(key, value ?? null)
}

/** Describes a change for the audit trail. Returns null if it is not recorded. */
function attemptOf({ event = '', account, key }: GatewayChange, gateway: Gateway): Attempt | null {
  if (account === '' || !Object.hasOwn(GATEWAY_EVENTS, event)) return null
  const resource = `${GATEWAY_EVENTS[event as GatewayEvent]}:${key.slice(0, KEY_LENGTH_MAX)}`
  return { ...gateway, onBehalfOf: account, action: event, resource }
}
