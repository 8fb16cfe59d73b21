import type { Debt } from '../../protocol/index.ts'
import type { CommandContext } from '../cli/command.ts'
import { staticQueues, staticSegments } from './staticSteps.ts'

/** Like the broker's `DrainStep`, for work that spans several groups or the name servers. */
export interface ToolStep {
  readonly stage: 'writable' | 'fenced'
  owed(context: CommandContext, brokerName: string, targets: readonly string[]): Promise<Debt[]>
  move?(context: CommandContext, brokerName: string, targets: readonly string[]): Promise<void>
}

/** In each round, these run before the broker's steps. */
export const TOOL_STEPS: readonly ToolStep[] = [staticQueues, staticSegments]
