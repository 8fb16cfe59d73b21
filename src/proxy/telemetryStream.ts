import type { GrpcCall } from './grpc/grpcCall.ts'
import { GrpcStatus } from './grpc/grpcStatus.ts'
import { failureStatus } from './status.ts'
import * as wire from './wire/index.ts'

/** Largest request that is not a send. Some clients return a message. */
export const REQUEST_BYTES_MAX = 8 * 1024 * 1024

/** Returns null if the message is malformed, which ends the call. */
export function decoded<T extends wire.FieldTable>(
  grpc: GrpcCall,
  type: wire.Codec<T>,
  bytes: Buffer
): wire.MessageOf<T> | null {
  try {
    return type.decode(bytes)
  } catch {
    grpc.end(GrpcStatus.INTERNAL, 'the message is malformed')
    return null
  }
}

/** A client's telemetry stream. */
export class TelemetryStream {
  readonly #grpc: GrpcCall

  constructor(grpc: GrpcCall) {
    this.#grpc = grpc
  }

  get isOver(): boolean {
    return this.#grpc.isOver
  }

  onCommand(listener: (command: wire.Read<typeof wire.TelemetryCommand>) => void): void {
    this.#grpc.read(
      REQUEST_BYTES_MAX,
      bytes => {
        const command = decoded(this.#grpc, wire.TelemetryCommand, bytes)
        if (command !== null) listener(command)
      },
      () => this.#grpc.end()
    )
  }

  onceClosed(listener: () => void): void {
    this.#grpc.onceClosed(listener)
  }

  /** Does nothing if the stream is over. */
  write(command: wire.Draft<typeof wire.TelemetryCommand>): void {
    this.#grpc.write(wire.TelemetryCommand.encode(command))
  }

  /**
   * Writes a command that may be large, when there is memory. Resolves when the socket has taken
   * it, or the stream is over. `create` may run twice. Calls must not overlap.
   */
  writeAndFlush(create: () => wire.Draft<typeof wire.TelemetryCommand>): Promise<void> {
    return this.#grpc.writeAndFlush([() => wire.TelemetryCommand.encode(create())])
  }

  end(): void {
    this.#grpc.end()
  }

  /** Ends the stream with a gRPC error, the only call that does so. */
  fail(error: unknown): void {
    const { code = 0, message = '' } = failureStatus(error)
    const isClientError = code >= 40_000 && code < 50_000
    this.#grpc.end(isClientError ? GrpcStatus.INVALID_ARGUMENT : GrpcStatus.INTERNAL, message)
  }
}
