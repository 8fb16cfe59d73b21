import { type BrokerData, leaderAddress } from '../../client/index.ts'
import { type PendingItem, PRECONDITIONS, RequestCode } from '../../protocol/index.ts'
import type { CommandContext } from '../cli/command.ts'
import { nullOnClientError } from '../cli/errors.ts'

/** Like the broker's `DrainStep`, for work that spans several groups or the name servers. */
export interface ToolStep {
  readonly stage: 'writable' | 'draining'
  pending(
    context: CommandContext,
    brokerName: string,
    targets: readonly string[]
  ): Promise<PendingItem[]>
  move?(context: CommandContext, brokerName: string, targets: readonly string[]): Promise<void>
}

/** Sums pending items by kind. */
export function totalsOf(pending: readonly PendingItem[]): Map<string, number> {
  const totals = new Map<string, number>()
  for (const { kind, count } of pending)
    if (kind !== PRECONDITIONS) totals.set(kind, (totals.get(kind) ?? 0) + count)
  return totals
}

/** Describes a group's pending items. Resolves to null if it reports none, or cannot report. */
export async function pendingText(
  { admin }: CommandContext,
  group: BrokerData
): Promise<string | null> {
  const address = leaderAddress(group)
  if (address === null) return null
  const status = await admin.caller
    .query(address, RequestCode.GET_DRAIN_STATUS)
    .catch(nullOnClientError)
  // The last group is read-only for another reason than its removal.
  if (status === null || status.targets.length === 0) return null
  const parts = [...totalsOf(status.pending)].map(([kind, count]) => `${kind} (${count})`)
  if (parts.length === 0) return null
  return `${group.brokerName} still has ${parts.join(', ')}: run drainBrokerGroup before you remove it`
}
