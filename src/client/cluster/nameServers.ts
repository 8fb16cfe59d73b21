import type { RemotingCommand } from '../../protocol/index.ts'
import { ClientError } from '../errors.ts'
import type { ResolvedOptions } from '../options.ts'
import { type Caller, type CallOptions, type Fields, field } from './caller.ts'

/**
 * The configured name servers. Reads stick to one of them until it fails. Changes go to all,
 * because name servers do not replicate.
 */
export class NameServers {
  readonly addresses: readonly string[]
  readonly #caller: Caller
  #current: number
  #hasAnswered: boolean = false

  constructor(options: ResolvedOptions, caller: Caller) {
    this.addresses = options.nameServers
    this.#caller = caller
    this.#current = options.platform.random.below(options.nameServers.length)
  }

  /** Calls one name server, falling back to the next if it is unreachable. Rejects if all are. */
  call(code: number, fields: Fields = {}, options: CallOptions = {}): Promise<Answer> {
    return this.#any(address => this.#caller.call(address, code, fields, options))
  }

  /** Forwards another client's request unchanged. */
  forward(request: RemotingCommand, timeoutMs: number): Promise<Answer> {
    return this.#any(address => this.#caller.forward(address, { ...request }, timeoutMs))
  }

  async #any(ask: (address: string) => Promise<RemotingCommand>): Promise<Answer> {
    let last: ClientError | null = null
    for (let tried = 0; tried < this.addresses.length; tried++) {
      const asked = this.#current
      const address = this.addresses[asked]!
      try {
        const command = await ask(address)
        this.#hasAnswered = true
        return { address, command }
      } catch (error) {
        if (!(error instanceof ClientError) || !error.retryable) throw error
        last = error
        // Another call may have switched already; in that case, keep its choice.
        if (this.#current === asked) this.#current = (asked + 1) % this.addresses.length
      }
    }
    const where = this.addresses.join(', ')
    const reason = last?.message ?? ''
    // A server resets the connection if it requires TLS and the client does not use it, or when it
    // shuts down.
    const isCut = /ECONNRESET|closed by the peer/.test(reason)
    const hint = isCut && !this.#hasAnswered ? ': does it require TLS?' : ''
    throw new ClientError(
      'NO_NAME_SERVER',
      `no name server responds (${where}): ${reason}${hint}`,
      {
        cause: last
      }
    )
  }

  /** Like `call`, but rejects unless the response code is SUCCESS. */
  async ask(code: number, fields: Fields = {}, options: CallOptions = {}): Promise<Answer> {
    const answer = await this.call(code, fields, options)
    if (answer.command.code !== 0) {
      throw new ClientError('REFUSED', answer.command.remark ?? `code ${answer.command.code}`, {
        responseCode: answer.command.code,
        address: answer.address
      })
    }
    return answer
  }

  /** Calls every name server sequentially. Stops at the first rejection or failure. */
  async askEach(code: number, fields: Fields = {}, options: CallOptions = {}): Promise<Answer[]> {
    const answers: Answer[] = []
    for (const address of this.addresses) {
      answers.push({ address, command: await this.#caller.ask(address, code, fields, options) })
    }
    return answers
  }
}

export interface Answer {
  readonly address: string
  readonly command: RemotingCommand
}

export function answerField(answer: Answer, name: string): string {
  return field(answer.address, answer.command, name)
}
