import { ClientError } from '../../client/index.ts'
import { pause, reasonOf } from '../../platform/index.ts'
import type { CommandContext } from './command.ts'
import { CommandError } from './errors.ts'

/**
 * Some brokers did not respond; the data of the others was shown. `failures` contains the reason
 * for each.
 */
export class PartialResultError extends CommandError {
  constructor(failures: readonly string[]) {
    super(`no response from ${failures.join(', ')}`)
  }
}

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
    } catch (error) {
      const isElection = error instanceof ClientError && error.code === 'NO_LEADER'
      if (isFirst && !isElection && !(error instanceof PartialResultError)) throw error
      context.warn(reasonOf(error))
    }
    await pause(context.platform.clock, seconds * 1_000)
  }
}
