import { LEADER_WITHIN_MS } from '../client/parts.ts'
import type { Clock } from '../platform/index.ts'
import { grpcDialectOf, hostText, type TopicType } from '../protocol/index.ts'
import type { GrpcCall } from './grpc/grpcCall.ts'
import { CallRejection } from './status.ts'
import { Code } from './wire/index.ts'

/** The caller of a request, and its deadline. */
export interface Call {
  /** Key of all state kept for the client. */
  readonly clientId: string
  /** `JAVA`, `GO`, `HTTP` (Node.js) …; empty if unknown. */
  readonly language: string
  readonly version: string
  /** Signature header, and the text that it signs; empty if the request is not signed. */
  readonly authorization: string
  readonly dateTime: string
  /** `ip:port`. */
  readonly remoteAddress: string
  readonly connection: { destroy(): void }
  /** ms since 1970; Infinity if there is no deadline. */
  readonly deadlineMs: number
  /** Aborted when the client no longer awaits the response. */
  readonly gone: AbortSignal
}

/** Clients use the name of their machine with some numbers. */
const ID_CHARACTERS_MAX = 1_024

/** Margin for the response before the client's deadline, ms. */
const RESPONSE_MARGIN_MS = 100

/** Returns the time for which a call may wait for a leader, ms. */
export function leaderTimeoutMs({ deadlineMs }: Call, clock: Clock): number {
  return Math.max(1, Math.min(LEADER_WITHIN_MS, deadlineMs - clock.wallMs() - RESPONSE_MARGIN_MS))
}

/** Returns the topic type that is reported to the client, and that it may send. */
export function typeFor(call: Call, type: TopicType): TopicType {
  return type === 'PRIORITY' && grpcDialectOf(call).lacksPriority ? 'NORMAL' : type
}

/** Reads headers lazily, because most calls need few of them. */
class GrpcCaller implements Call {
  readonly clientId: string
  readonly #grpc: GrpcCall
  #signal: AbortSignal | null = null

  constructor(clientId: string, grpc: GrpcCall) {
    this.clientId = clientId
    this.#grpc = grpc
  }

  get language(): string {
    return this.#grpc.header('x-mq-language')
  }

  get version(): string {
    return this.#grpc.header('x-mq-client-version')
  }

  get authorization(): string {
    return this.#grpc.header('authorization')
  }

  get dateTime(): string {
    return this.#grpc.header('x-mq-date-time')
  }

  get remoteAddress(): string {
    return hostText(this.#grpc.peer)
  }

  get connection(): Call['connection'] {
    return this.#grpc.peer
  }

  get deadlineMs(): number {
    return this.#grpc.deadlineMs
  }

  get gone(): AbortSignal {
    this.#signal ??= signalOf(this.#grpc)
    return this.#signal
  }
}

/** Throws a CallRejection if the client does not send its id. */
export function callOf(grpc: GrpcCall): Call {
  const clientId = grpc.header('x-mq-client-id')
  if (clientId.trim() === '')
    throw new CallRejection(Code.CLIENT_ID_REQUIRED, 'client id cannot be empty')
  if (clientId.length > ID_CHARACTERS_MAX)
    throw new CallRejection(Code.BAD_REQUEST, `the client id is longer than ${ID_CHARACTERS_MAX}`)
  return new GrpcCaller(clientId, grpc)
}

function signalOf(grpc: GrpcCall): AbortSignal {
  const controller = new AbortController()
  if (grpc.isOver) controller.abort()
  else grpc.onceClosed(() => controller.abort())
  return controller.signal
}
