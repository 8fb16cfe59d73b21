import { type Platform, silentLogger } from '../../platform/index.ts'
import type { RemotingCommand } from '../../protocol/index.ts'
import { RemotingClient, type RequestTimeout } from '../../remoting/index.ts'

/** Ends an unattended check of a frozen process, ms. */
const TIMEOUT_MS = 600_000

/** Client for a command that can wait: it reports a request's timeout, and keeps waiting. */
export class CheckClient extends RemotingClient {
  readonly #clock: Platform['clock']
  readonly #warn: (text: string) => void

  constructor({ clock, network }: Platform, warn: (text: string) => void) {
    const limits = { idleMs: TIMEOUT_MS }
    super({ clock, network, logger: silentLogger, connectTimeoutMs: TIMEOUT_MS, limits })
    this.#clock = clock
    this.#warn = warn
  }

  override invoke(
    address: string,
    command: RemotingCommand,
    timeout: RequestTimeout
  ): Promise<RemotingCommand> {
    const ms = typeof timeout === 'number' ? timeout : timeout.idleMs
    const text = `still waiting for ${address}: it is overloaded, unreachable, or another kind of server`
    const timer = this.#clock.after(ms, () => this.#warn(text))
    return super.invoke(address, command, TIMEOUT_MS).finally(() => timer.cancel())
  }
}
