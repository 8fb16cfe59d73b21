import {
  type Credentials,
  ON_BEHALF_OF,
  type RemotingCommand,
  ResponseCode,
  request,
  SerializeType,
  signRequest
} from '../../protocol/index.ts'
import {
  RemotingClient,
  RemotingError,
  type RemotingErrorCode,
  type ResponseReceiver
} from '../../remoting/index.ts'
import { asError, ClientError, type ClientErrorCode, rejectionError } from '../errors.ts'
import type { ResolvedOptions } from '../options.ts'
import { WRITES } from './writes.ts'

/** Largest request code that a binary header can hold. Those of POP are larger. */
const BINARY_CODE_MAX = 0x7fff

/** Header fields of a request. Null and undefined fields are omitted. */
export type Fields = Readonly<Record<string, string | number | boolean | null | undefined>>

export interface CallOptions {
  body?: Buffer | null
  /** Time limit, ms. Default: the client's `callTimeoutMs`. */
  timeoutMs?: number
}

const CODE_OF: Record<RemotingErrorCode, ClientErrorCode> = {
  LMQ_BAD_ADDRESS: 'BAD_ARGUMENT',
  LMQ_CONNECT_FAILED: 'CONNECTION',
  LMQ_CONNECTION_CLOSED: 'CONNECTION',
  LMQ_REQUEST_TIMEOUT: 'TIMEOUT',
  LMQ_TOO_MANY_REQUESTS: 'TOO_MANY_IN_FLIGHT',
  LMQ_FRAME_TOO_LARGE: 'BAD_ARGUMENT',
  LMQ_CLOSED: 'CLOSED'
}

/** Sends requests by code and fields. Every failure is a `ClientError`. */
export class Caller {
  readonly remoting: RemotingClient
  /** The account of the client for which a proxy sends all requests; empty for none. */
  onBehalfOf = ''
  readonly #credentials: Credentials | null
  readonly #serializeType: number
  readonly #timeoutMs: number
  readonly #writeTimeoutMs: number | null

  constructor(options: ResolvedOptions) {
    this.remoting = new RemotingClient({
      clock: options.platform.clock,
      network: options.platform.network,
      logger: options.logger
    })
    this.#credentials = options.credentials
    this.#serializeType = options.binaryHeaders ? SerializeType.ROCKETMQ : SerializeType.JSON
    this.#timeoutMs = options.callTimeoutMs
    this.#writeTimeoutMs = options.writeTimeoutMs
  }

  /** Resolves to the response, whatever its code. */
  async call(
    address: string,
    code: number,
    fields: Fields = {},
    options: CallOptions = {}
  ): Promise<RemotingCommand> {
    const command = this.command(code, fields, options.body ?? null)
    const writeTimeoutMs = WRITES.has(code) ? this.#writeTimeoutMs : null
    return this.send(address, command, writeTimeoutMs ?? options.timeoutMs ?? this.#timeoutMs)
  }

  /** Resolves to the response if its code is SUCCESS, else rejects with REFUSED. */
  async request(
    address: string,
    code: number,
    fields: Fields = {},
    options: CallOptions = {}
  ): Promise<RemotingCommand> {
    const response = await this.call(address, code, fields, options)
    if (response.code !== ResponseCode.SUCCESS)
      throw rejectionError(address, response.code, response.remark)
    return response
  }

  /** Sends a one-way request. Rejects if it could not be written to a connection. */
  async sendOneway(address: string, command: RemotingCommand): Promise<void> {
    this.#sign(command)
    try {
      await this.remoting.oneway(address, command)
    } catch (error) {
      throw toClientError(address, error)
    }
  }

  command(code: number, fields: Fields, body: Buffer | null): RemotingCommand {
    const texts: Record<string, string> = {}
    for (const name in fields) {
      const value = fields[name]
      if (value !== null && value !== undefined) texts[name] = String(value)
    }
    const command = request(code, texts, body)
    command.serializeType = code > BINARY_CODE_MAX ? SerializeType.JSON : this.#serializeType
    return command
  }

  send(address: string, command: RemotingCommand, timeoutMs: number): Promise<RemotingCommand> {
    this.#sign(command)
    return this.forward(address, command, timeoutMs)
  }

  /** Like `send`, but without a promise. The receiver converts its errors with `toClientError`. */
  start(
    address: string,
    command: RemotingCommand,
    timeoutMs: number,
    receiver: ResponseReceiver
  ): void {
    this.#sign(command)
    this.remoting.call(address, command, timeoutMs, receiver)
  }

  /** Sends a command unchanged, because its creator has already signed it. */
  async forward(
    address: string,
    command: RemotingCommand,
    timeoutMs: number
  ): Promise<RemotingCommand> {
    try {
      return await this.remoting.invoke(address, command, timeoutMs)
    } catch (error) {
      throw toClientError(address, error)
    }
  }

  /** Signs a complete command: all fields and the body. */
  #sign(command: RemotingCommand): void {
    if (this.onBehalfOf !== '')
      command.extFields = { ...command.extFields, [ON_BEHALF_OF]: this.onBehalfOf }
    if (this.#credentials !== null) signRequest(command, this.#credentials)
  }

  close(): Promise<void> {
    return this.remoting.close()
  }
}

export function toClientError(address: string, thrown: unknown): ClientError {
  if (thrown instanceof ClientError) return thrown
  const code = thrown instanceof RemotingError ? CODE_OF[thrown.code] : 'CONNECTION'
  return new ClientError(code, asError(thrown).message, { address, cause: thrown })
}

/** Returns a required header field of the response. */
export function field(address: string, response: RemotingCommand, name: string): string {
  const value = response.extFields?.[name]
  if (value === undefined) {
    throw new ClientError(
      'MALFORMED_ANSWER',
      `the response from ${address} lacks the field ${name}`,
      {
        address
      }
    )
  }
  return value
}

export function numberField(address: string, response: RemotingCommand, name: string): number {
  const value = Number(field(address, response, name))
  if (!Number.isSafeInteger(value)) {
    throw new ClientError('MALFORMED_ANSWER', `the field ${name} of ${address} is not a number`, {
      address
    })
  }
  return value
}
