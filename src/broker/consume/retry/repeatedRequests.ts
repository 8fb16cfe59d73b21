import { BoundedMap, type Clock } from '../../../platform/index.ts'
import { type RemotingCommand, ResponseCode, response } from '../../../protocol/index.ts'
import { shortName } from '../../core/shortName.ts'

/** Maximum number of remembered attempts. */
const ATTEMPTS_MAX = 20_000
/** Time for which an attempt is remembered, ms. A client repeats it for far less. */
const KEPT_MS = 3_600_000

interface Attempt {
  readonly result: Promise<RemotingCommand>
  /** Monotonic time, ms. */
  readonly startedMs: number
}

/** Runs a send-back once, however often its client repeats it. One instance per leader term. */
export class RepeatedRequests {
  readonly #clock: Clock
  readonly #attempts = new BoundedMap<string, Attempt>(ATTEMPTS_MAX)

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Resolves to the code and remark of the attempt's first run. A failed one may run again. */
  async once(
    group: string,
    attemptId: string,
    run: () => Promise<RemotingCommand>
  ): Promise<RemotingCommand> {
    const key = `${group} ${shortName(attemptId)}`
    const nowMs = this.#clock.monotonicMs()
    this.#attempts.evictWhile(({ startedMs }) => nowMs - startedMs >= KEPT_MS)
    const known = this.#attempts.get(key)?.result
    const result = known ?? run()
    if (known === undefined) this.#attempts.set(key, { result, startedMs: nowMs })
    let isStored = false
    try {
      const { code, remark } = await result
      isStored = code === ResponseCode.SUCCESS
      return known === undefined ? await result : response(code, remark)
    } finally {
      if (!isStored && known === undefined) this.#attempts.delete(key)
    }
  }
}
