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
  'leap (default): new messages get queue offsets that were never used, except in topics that Spark reads. dense: all topics continue without a gap, and readers that were ahead are moved back',
  (text, name) => {
    const choice = FORK_OFFSETS.find(each => each === text)
    if (choice === undefined) throw new UsageError(`${name} needs leap or dense, not "${text}"`)
    return choice
  },
  'leap'
)

/** The choice, and the readers that it may harm. */
export interface OffsetsChoice {
  readonly offsets: ForkOffsets
  /** null if no broker has reported its readers. */
  readonly readers: OwnOffsetsReader[] | null
}

/** Resolves to the readers that the brokers know; null if none of them responds. */
export async function readersAt(
  admin: Admin,
  addresses: readonly string[]
): Promise<OwnOffsetsReader[] | null> {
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
  return lists.length === 0 ? null : lists.flat()
}

/** Returns the choice with the readers that it affects. Each list is null if it is unknown. */
export function offsetsChoice(
  offsets: ForkOffsets,
  ...lists: readonly (readonly OwnOffsetsReader[] | null)[]
): OffsetsChoice {
  if (lists.every(list => list === null)) return { offsets, readers: null }
  // Broadcasting consumers follow a leap as push consumers do.
  const affected = lists
    .flatMap(list => list ?? [])
    .filter(({ kind }) => offsets === 'dense' || kind !== 'broadcasting')
  const byGroup = new Map(affected.sort((a, b) => a.clients - b.clients).map(r => [r.group, r]))
  return { offsets, readers: [...byGroup.values()].sort((a, b) => compareText(a.group, b.group)) }
}

const CONSEQUENCES: Record<ForkOffsets, string> = {
  leap: 'Queue offsets will leap, except in topics that Spark reads, so that no reader skips a message. A pull consumer that counts offsets gets OFFSET_ILLEGAL at the gap. If nothing was lost, use --offsets dense.',
  dense:
    'Queue offsets will stay dense. Readers that may have read lost messages get OFFSET_ILLEGAL and are moved back to the first new one, which pauses Java consumers for up to half a minute.'
}

const SPARK_CONSEQUENCE =
  'A Spark query that has read lost messages continues with the first new one if it has failOnDataLoss=false. Otherwise it stops, and reports the loss.'

export function offsetsChoiceLines({ offsets, readers }: OffsetsChoice): string[] {
  const names = readers?.map(
    ({ group, kind, clients }) =>
      `${group} (${kind}${kind === 'Spark' ? '' : `, clients: ${clients}`})`
  )
  const spark = readers?.some(({ kind }) => kind === 'Spark') === true ? [SPARK_CONSEQUENCE] : []
  const listed =
    names === undefined
      ? 'unknown, neither a broker nor a backup names them'
      : names.join(', ') || 'none'
  return [CONSEQUENCES[offsets], ...spark, `Readers that may be affected: ${listed}.`]
}
