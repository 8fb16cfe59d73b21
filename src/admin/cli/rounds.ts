import { ClientError } from '../../client/index.ts'
import { pause, reasonOf } from '../../platform/index.ts'
import type { CommandContext } from './command.ts'
import { PartialResultError } from './reach.ts'

/**
 * Runs `round` once, or repeatedly if `seconds` is above 0. A failed round is reported and the loop
 * continues, so that a failover can be watched. If the first round shows nothing, the arguments are
 * assumed to be wrong and the command ends.
 */
export async function* inRounds<R>(
  context: CommandContext,
  seconds: number,
  round: () => AsyncIterable<R>
): AsyncGenerator<R> {
  if (seconds <= 0) return yield* round()
  for (let isFirst = true; ; isFirst = false) {
    try {
      yield* round()
      context.omissions.assertNone()
    } catch (error) {
      const isElection = error instanceof ClientError && error.code === 'NO_LEADER'
      if (isFirst && !isElection && !(error instanceof PartialResultError)) throw error
      context.warn([reasonOf(error), ...context.omissions.take()].join('; '))
    }
    await pause(context.platform.clock, seconds * 1_000)
  }
}
