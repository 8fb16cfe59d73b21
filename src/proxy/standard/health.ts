import type { GrpcCall } from '../grpc/grpcCall.ts'
import type { GrpcHandler } from '../grpc/grpcServer.ts'
import { GrpcStatus } from '../grpc/grpcStatus.ts'
import { readRequest } from '../service.ts'
import { message } from '../wire/index.ts'
import type { ServiceSchema } from './descriptors.ts'

const ServingStatus = { UNKNOWN: 0, SERVING: 1, NOT_SERVING: 2, SERVICE_UNKNOWN: 3 } as const
const Request = message('HealthCheckRequest', { service: [1, 'string'] })
const Response = message('HealthCheckResponse', { status: [1, 'int32'] })
const REQUEST_BYTES_MAX = 1024

export const HEALTH: ServiceSchema = {
  name: 'grpc.health.v1.Health',
  methods: { Check: [Request, Response], Watch: [Request, Response, 'responses'] },
  enums: [{ name: 'ServingStatus', values: ServingStatus, fields: ['HealthCheckResponse.status'] }]
}

/**
 * gRPC's health service. It reports on this process, not on the brokers: otherwise an election
 * would take all proxies out of their balancer, or restart them. It needs no account, because
 * probes cannot sign their calls.
 */
export class HealthService {
  /** The calls by path. */
  readonly handlers: ReadonlyMap<string, GrpcHandler>
  readonly #names: readonly string[]
  readonly #watches = new Set<GrpcCall>()

  /** `names`: the full names of the services. The empty name stands for the whole server. */
  constructor(names: readonly string[]) {
    this.#names = ['', ...names]
    const handler =
      (respond: (call: GrpcCall, isKnown: boolean) => void): GrpcHandler =>
      call =>
        readRequest(call, Request, REQUEST_BYTES_MAX, async ({ service }) =>
          respond(call, this.#names.includes(service))
        )
    this.handlers = new Map([
      [`/${HEALTH.name}/Check`, handler(check)],
      [`/${HEALTH.name}/Watch`, handler((call, isKnown) => this.#watch(call, isKnown))]
    ])
  }

  /** Tells the watching clients, and ends their calls, which would delay the stop. */
  stop(): void {
    for (const call of this.#watches) {
      call.write(Response.encode({ status: ServingStatus.NOT_SERVING }))
      call.end(GrpcStatus.UNAVAILABLE, 'The proxy is stopping')
    }
  }

  #watch(call: GrpcCall, isKnown: boolean): void {
    const status = isKnown ? ServingStatus.SERVING : ServingStatus.SERVICE_UNKNOWN
    call.write(Response.encode({ status }))
    this.#watches.add(call)
    call.onceClosed(() => this.#watches.delete(call))
  }
}

function check(call: GrpcCall, isKnown: boolean): void {
  if (isKnown) call.respond([Response.encode({ status: ServingStatus.SERVING })])
  else call.end(GrpcStatus.NOT_FOUND, 'The proxy has no such service')
}
