import { type BrokerData, ClientError, leaderAddress } from '../../client/index.ts'
import { type Debt, PRECONDITIONS, RequestCode } from '../../protocol/index.ts'
import type { CommandContext } from '../cli/command.ts'

/** Like the broker's `DrainStep`, for work that spans several groups or the name servers. */
export interface ToolStep {
  readonly stage: 'writable' | 'fenced'
  owed(context: CommandContext, brokerName: string, targets: readonly string[]): Promise<Debt[]>
  move?(context: CommandContext, brokerName: string, targets: readonly string[]): Promise<void>
}

/** Sums debts by kind. */
export function totalsOf(debts: readonly Debt[]): Map<string, number> {
  const totals = new Map<string, number>()
  for (const { kind, count } of debts)
    if (kind !== PRECONDITIONS) totals.set(kind, (totals.get(kind) ?? 0) + count)
  return totals
}

/** Describes what a group owes. Resolves to null if it reports no debts, or cannot report them. */
export async function owedText(
  { admin }: CommandContext,
  group: BrokerData
): Promise<string | null> {
  const address = leaderAddress(group)
  if (address === null) return null
  try {
    const { debts, targets } = await admin.caller.query(address, RequestCode.GET_DRAIN_STATUS)
    const parts = [...totalsOf(debts)].map(([kind, count]) => `${kind} (${count})`)
    // The last group is read-only for another reason than its removal.
    if (parts.length === 0 || targets.length === 0) return null
    return `${group.brokerName} still has ${parts.join(', ')}: run drainBrokerGroup before you remove it`
  } catch (error) {
    if (error instanceof ClientError) return null
    throw error
  }
}
