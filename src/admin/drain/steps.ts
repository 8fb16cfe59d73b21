import { gatewayMessages } from './gatewayMessages.ts'
import { gatewayHomes, retainedMessages } from './gatewayState.ts'
import type { ToolStep } from './pending.ts'
import { staticQueues, staticSegments } from './staticSteps.ts'

/** In each round, these run before the broker's steps. */
export const TOOL_STEPS: readonly ToolStep[] = [
  gatewayHomes,
  staticQueues,
  retainedMessages,
  gatewayMessages,
  staticSegments
]
