import { isConnectionReset } from '../../platform/index.ts'
import type { Checked, FieldsOf, RemotingCommand, RequestCode } from '../../protocol/index.ts'
import { ClientError } from '../errors.ts'
import type { ResolvedOptions } from '../options.ts'
import type { Caller, CallOptions, ResponseOf } from './caller.ts'

/**
 * The configured name servers. Reads stick to one of them until it fails. Changes go to all,
 * because name servers do not replicate.
 */
export class NameServers {
  readonly addresses: readonly string[]
  readonly #caller: Caller
  #current: number
  #hasResponded: boolean = false

  constructor(options: ResolvedOptions, caller: Caller) {
    this.addresses = options.nameServers
    this.#caller = caller
    this.#current = options.platform.random.below(options.nameServers.length)
  }

  /** Calls one name server, falling back to the next if it is unreachable. Rejects if all are. */
  call<C extends RequestCode, F extends FieldsOf<C>>(
    code: C,
    fields?: Checked<C, F>,
    options?: CallOptions<C>
  ): Promise<NameServerResponse<ResponseOf<C>>> {
    return this.#any(address => this.#caller.call<C, F>(address, code, fields, options))
  }

  /** Forwards another client's request unchanged. */
  forward(request: RemotingCommand, timeoutMs: number): Promise<NameServerResponse> {
    return this.#any(address => this.#caller.forward(address, { ...request }, timeoutMs))
  }

  async #any<T>(send: (address: string) => Promise<T>): Promise<NameServerResponse<T>> {
    let last: ClientError | null = null
    for (let tried = 0; tried < this.addresses.length; tried++) {
      const index = this.#current
      const address = this.addresses[index]!
      try {
        const command = await send(address)
        this.#hasResponded = true
        return { address, command }
      } catch (error) {
        if (!(error instanceof ClientError) || !error.retryable) throw error
        last = error
        // Another call may have switched already; in that case, keep its choice.
        if (this.#current === index) this.#current = (index + 1) % this.addresses.length
      }
    }
    const where = this.addresses.join(', ')
    const reason = last?.message ?? ''
    const hint = isConnectionReset(reason) && !this.#hasResponded ? ': does it require TLS?' : ''
    throw new ClientError(
      'NO_NAME_SERVER',
      `no name server is reachable (${where}): ${reason}${hint}`,
      {
        cause: last
      }
    )
  }

  /** Like `call`, but rejects unless the response code is SUCCESS. */
  async request<C extends RequestCode, F extends FieldsOf<C>>(
    code: C,
    fields?: Checked<C, F>,
    options?: CallOptions<C>
  ): Promise<NameServerResponse<ResponseOf<C>>> {
    const response = await this.call<C, F>(code, fields, options)
    if (response.command.code !== 0) {
      throw new ClientError('REFUSED', response.command.remark ?? `code ${response.command.code}`, {
        responseCode: response.command.code,
        address: response.address
      })
    }
    return response
  }

  /** Calls every name server sequentially. Stops at the first rejection or failure. */
  async requestEach<C extends RequestCode, F extends FieldsOf<C>>(
    code: C,
    fields?: Checked<C, F>,
    options?: CallOptions<C>
  ): Promise<NameServerResponse<ResponseOf<C>>[]> {
    const responses: NameServerResponse<ResponseOf<C>>[] = []
    for (const address of this.addresses) {
      responses.push({
        address,
        command: await this.#caller.request<C, F>(address, code, fields, options)
      })
    }
    return responses
  }
}

export interface NameServerResponse<Command = RemotingCommand> {
  readonly address: string
  readonly command: Command
}
