/** The operator's choice of queue offsets after a restore or a forced failover (R-F10). */
import type { Admin } from '../../client/index.ts'
import {
  compareText,
  FORK_OFFSETS,
  type ForkOffsets,
  type OwnOffsetsReader,
  RequestCode,
  SiteStatusBody
} from '../../protocol/index.ts'
import { UsageError } from '../cli/errors.ts'
import { type Option, value } from '../cli/options.ts'

export const OFFSETS_OPTION: Option<ForkOffsets> = value<ForkOffsets>(
  'o',
  'leap (default): new messages get queue offsets that were never used, so no reader skips one. dense: offsets continue without a gap; use it if nothing was lost',
  (text, name) => {
    const choice = FORK_OFFSETS.find(each => each === text)
    if (choice === undefined) throw new UsageError(`${name} needs leap or dense, not "${text}"`)
    return choice
  },
  'leap'
)

/** The choice, and the connected readers that it may harm. */
export interface OffsetsChoice {
  readonly offsets: ForkOffsets
  /** null if no broker has reported its readers. */
  readonly readers: OwnOffsetsReader[] | null
}

/** Asks the brokers for their readers. Clients register with every broker that they know. */
export async function offsetsChoice(
  admin: Admin,
  offsets: ForkOffsets,
  addresses: readonly string[]
): Promise<OffsetsChoice> {
  const responses = await Promise.allSettled(
    addresses.map(async address => {
      const { body } = await admin.caller.request(address, RequestCode.SITE_STATUS, {
        readers: true
      })
      return SiteStatusBody.decode(body).readers
    })
  )
  const lists = responses.flatMap(each =>
    each.status === 'fulfilled' && each.value !== undefined ? [each.value] : []
  )
  if (lists.length === 0) return { offsets, readers: null }
  // Broadcasting consumers follow a leap as push consumers do.
  const affected = lists.flat().filter(({ kind }) => offsets === 'dense' || kind === 'pull')
  const byGroup = new Map(affected.sort((a, b) => a.clients - b.clients).map(r => [r.group, r]))
  return { offsets, readers: [...byGroup.values()].sort((a, b) => compareText(a.group, b.group)) }
}

const CONSEQUENCES: Record<ForkOffsets, string> = {
  leap: 'Queue offsets will leap, so that no reader skips a message. Spark jobs with failOnDataLoss=true or maxOffsetsPerTrigger stop at the gap. If nothing was lost, use --offsets dense.',
  dense:
    'Queue offsets will stay dense. Groups whose offsets this log has are moved back. If messages were lost, all other readers (newer groups, broadcasting consumers, Spark, MQTT and JMS topic subscribers) skip as many new ones.'
}

export function offsetsChoiceLines({ offsets, readers }: OffsetsChoice): string[] {
  const names = readers?.map(
    ({ group, kind, clients }) => `${group} (${kind}, clients: ${clients})`
  )
  const listed =
    names === undefined ? 'unknown, no broker reports them' : names.join(', ') || 'none'
  return [CONSEQUENCES[offsets], `Connected readers that may be affected: ${listed}.`]
}
