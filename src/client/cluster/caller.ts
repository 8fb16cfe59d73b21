import {
  type BodyOf,
  type Checked,
  declarations,
  type FieldsOf,
  IS_ACCOUNT,
  ON_BEHALF_OF,
  type RemotingCommand,
  type RequestCode,
  type ResponseBodyOf,
  ResponseCode,
  type ResponseHeaderOf,
  requestOf,
  SerializeType,
  signRequest,
  TypedCommand,
  type TypedRequest,
  typedRequest
} from '../../protocol/index.ts'
import {
  type Connection,
  RemotingClient,
  RemotingError,
  type RemotingErrorCode,
  type RequestHandler,
  type ResponseReceiver
} from '../../remoting/index.ts'
import { asError, ClientError, type ClientErrorCode, rejectionError } from '../errors.ts'
import type { ResolvedOptions } from '../options.ts'
import { readBody } from './bodies.ts'

/** Largest request code that a binary header can hold. Those of POP are larger. */
const BINARY_CODE_MAX = 0x7fff

/** The response to the request `C`. Reading a malformed part of it throws MALFORMED_ANSWER. */
export type ResponseOf<C extends RequestCode> = TypedCommand<
  number,
  ResponseHeaderOf<C>,
  ResponseBodyOf<C>
>

export interface CallOptions<C extends RequestCode = never> {
  body?: NoInfer<BodyOf<C>> | Buffer | null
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

/**
 * Sends declared requests. Every failure is a `ClientError`.
 */
export class Caller {
  readonly remoting: RemotingClient
  /** The user that each request names; empty for none. */
  readonly user: string
  readonly #options: ResolvedOptions

  constructor(options: ResolvedOptions, shared?: RemotingClient) {
    const { clock, network } = options.platform
    this.remoting = shared ?? new RemotingClient({ clock, network, logger: options.logger })
    this.user = options.user
    this.#options = options
  }

  /** Returns a caller on the same connections whose requests name the user. */
  actingFor(user: string): Caller {
    return new Caller({ ...this.#options, user }, this.remoting)
  }

  /** Resolves to the response, whatever its code. */
  async call<C extends RequestCode, F extends FieldsOf<C>>(
    address: string,
    code: C,
    fields?: Checked<C, F>,
    options: CallOptions<C> = {}
  ): Promise<ResponseOf<C>> {
    const command = requestOf<C, F>(code, fields, options.body)
    return typedResponse(code, await this.invoke(address, command, options.timeoutMs), address)
  }

  /** Resolves to the response if its code is SUCCESS, else rejects with REFUSED. */
  async request<C extends RequestCode, F extends FieldsOf<C>>(
    address: string,
    code: C,
    fields?: Checked<C, F>,
    options?: CallOptions<C>
  ): Promise<ResponseOf<C>> {
    return succeeded(address, await this.call<C, F>(address, code, fields, options))
  }

  /** Like `request`, but resolves to the decoded body. */
  async query<C extends RequestCode, F extends FieldsOf<C>>(
    address: string,
    code: C,
    fields?: Checked<C, F>,
    options?: CallOptions<C>
  ): Promise<ResponseBodyOf<C>> {
    return (await this.request<C, F>(address, code, fields, options)).decodeBody()
  }

  /** Sends any command, with the header encoding and the timeout for its code. */
  invoke(
    address: string,
    command: RemotingCommand,
    timeoutMs = this.#options.callTimeoutMs
  ): Promise<RemotingCommand> {
    const isWrite = declarations.get(command.code)?.effect === 'writes'
    const writeTimeoutMs = isWrite ? this.#options.writeTimeoutMs : null
    return this.send(address, this.withEncoding(command), writeTimeoutMs ?? timeoutMs)
  }

  /** Handles a request that servers send to this client. */
  onRequest<C extends RequestCode>(
    code: C,
    handle: (request: TypedRequest<C>, connection: Connection) => ReturnType<RequestHandler>
  ): void {
    this.remoting.onRequest(code, (request, connection) =>
      handle(typedRequest(code, request), connection)
    )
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

  /** Gives the command the header encoding of this client, if its code allows. */
  withEncoding(command: RemotingCommand): RemotingCommand {
    const isBinary = this.#options.binaryHeaders && command.code <= BINARY_CODE_MAX
    command.extFields ??= {}
    command.serializeType = isBinary ? SerializeType.ROCKETMQ : SerializeType.JSON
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
    if (this.#options.awaitsLookups === true) await this.remoting.lookUp([address])
    try {
      return await this.remoting.invoke(address, command, timeoutMs)
    } catch (error) {
      throw toClientError(address, error)
    }
  }

  /** Signs a complete command: all fields and the body. */
  #sign(command: RemotingCommand): void {
    if (this.user !== '') {
      command.extFields ??= {}
      command.extFields[ON_BEHALF_OF] = this.user
      if (this.#options.actsForAccounts === true) command.extFields[IS_ACCOUNT] = 'true'
    }
    if (this.#options.credentials !== null) signRequest(command, this.#options.credentials)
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

/** Returns the response if its code is SUCCESS, else throws REFUSED. */
export function succeeded<T extends RemotingCommand>(address: string, response: T): T {
  if (response.code === ResponseCode.SUCCESS) return response
  throw rejectionError(address, response.code, response.remark)
}

/** Reads what `address` has sent as a response to the request `code`. */
export function typedResponse<C extends RequestCode>(
  code: C,
  response: RemotingCommand,
  address: string
): ResponseOf<C> {
  const { readResponse, responseBody } = declarations.get(code)!
  const decode = (body: Buffer | null) => readBody(responseBody!, body, address)
  return new TypedCommand(response, readResponse, { decode }, (name, text) => {
    const problem =
      text === undefined
        ? `the response from ${address} lacks the field ${name}`
        : `the field ${name} of ${address} is not a number`
    return new ClientError('MALFORMED_ANSWER', problem, { address })
  })
}
