import { BoundedMap } from '../../../platform/index.ts'
import { type RemotingCommand, ResponseCode, response } from '../../../protocol/index.ts'
import { shortName } from '../../core/shortName.ts'

/** Maximum number of remembered attempts. */
const ATTEMPTS_MAX = 20_000

/** Runs a send-back once, however often its client repeats it. One instance per leader term. */
export class RepeatedRequests {
  readonly #results = new BoundedMap<string, Promise<RemotingCommand>>(ATTEMPTS_MAX)

  /** Resolves to the code and remark of the attempt's first run. A failed one may run again. */
  async once(
    group: string,
    attemptId: string,
    run: () => Promise<RemotingCommand>
  ): Promise<RemotingCommand> {
    const key = `${group} ${shortName(attemptId)}`
    const known = this.#results.get(key)
    const result = known ?? run()
    if (known === undefined) this.#results.set(key, result)
    let isStored = false
    try {
      const { code, remark } = await result
      isStored = code === ResponseCode.SUCCESS
      return known === undefined ? await result : response(code, remark)
    } finally {
      if (!isStored && known === undefined) this.#results.delete(key)
    }
  }
}
