import type { GrpcCall } from '../grpc/grpcCall.ts'
import type { GrpcHandler } from '../grpc/grpcServer.ts'
import { GrpcStatus } from '../grpc/grpcStatus.ts'
import { decoded } from '../telemetryStream.ts'
import { type Draft, message, type Read } from '../wire/index.ts'
import { type DescribedFile, describeServices, type ServiceSchema } from './descriptors.ts'

const REQUEST_BYTES_MAX = 1024
/** Requests of all calls that may wait for their clients to read earlier responses. */
const WAITING_MAX = 1024
/** The same for one call. */
const CALL_WAITING_MAX = 64

const ExtensionRequest = message('ExtensionRequest', {
  containingType: [1, 'string'],
  extensionNumber: [2, 'int32']
})
/** Has a host and one other field. */
const Request = message('ServerReflectionRequest', {
  host: [1, 'string'],
  fileByFilename: [3, 'string', 'optional'],
  fileContainingSymbol: [4, 'string', 'optional'],
  fileContainingExtension: [5, ExtensionRequest],
  allExtensionNumbersOfType: [6, 'string', 'optional'],
  listServices: [7, 'string', 'optional']
})
const FileDescriptorResponse = message('FileDescriptorResponse', {
  fileDescriptorProto: [1, 'bytes', 'repeated']
})
const ExtensionNumberResponse = message('ExtensionNumberResponse', { baseTypeName: [1, 'string'] })
const ListServiceResponse = message('ListServiceResponse', {
  service: [1, message('ServiceResponse', { name: [1, 'string'] }), 'repeated']
})
const ErrorResponse = message('ErrorResponse', {
  errorCode: [1, 'int32'],
  errorMessage: [2, 'string']
})
const Response = message('ServerReflectionResponse', {
  validHost: [1, 'string'],
  originalRequest: [2, Request],
  fileDescriptorResponse: [4, FileDescriptorResponse],
  allExtensionNumbersResponse: [5, ExtensionNumberResponse],
  listServicesResponse: [6, ListServiceResponse],
  errorResponse: [7, ErrorResponse]
})

/** The two versions have the same messages. Many tools know only the older one. */
const REFLECTION: readonly ServiceSchema[] = ['v1', 'v1alpha'].map(version => ({
  name: `grpc.reflection.${version}.ServerReflection`,
  methods: { ServerReflectionInfo: [Request, Response, 'both'] },
  enums: []
}))

/**
 * gRPC's reflection service, with which tools such as grpcurl need no .proto files. It needs no
 * account: it describes the public protocol, and nothing of the cluster.
 */
export class ReflectionService {
  /** The calls by path. */
  readonly handlers: ReadonlyMap<string, GrpcHandler>
  readonly #services: readonly ServiceSchema[]
  /** Built at the first request. */
  #files: readonly DescribedFile[] | null = null
  #waiting = 0

  constructor(services: readonly ServiceSchema[]) {
    this.#services = [...services, ...REFLECTION]
    this.handlers = new Map(
      REFLECTION.map(({ name }) => [`/${name}/ServerReflectionInfo`, call => this.#serve(call)])
    )
  }

  /** Responds in order. A response is far larger than its request, so each waits for memory. */
  #serve(call: GrpcCall): void {
    let written = Promise.resolve()
    let waiting = 0
    const count = (change: number): void => {
      waiting += change
      this.#waiting += change
    }
    const received = (bytes: Buffer): void => {
      const request = decoded(call, Request, bytes)
      if (request === null) return
      if (waiting >= CALL_WAITING_MAX || this.#waiting >= WAITING_MAX) {
        call.end(GrpcStatus.RESOURCE_EXHAUSTED, 'Too many requests wait for their responses')
        return
      }
      count(1)
      const echo = { validHost: request.host, originalRequest: request }
      const encode = (): Buffer => Response.encode({ ...echo, ...this.#answer(request) })
      written = written
        .then(() => call.writeAndFlush([encode]))
        .catch(() => call.end(GrpcStatus.INTERNAL, 'The response could not be written'))
        .finally(() => count(-1))
    }
    call.read(REQUEST_BYTES_MAX, received, () => void written.then(() => call.end()))
  }

  #answer(request: Read<typeof Request>): Draft<typeof Response> {
    if (request.listServices !== undefined)
      return { listServicesResponse: { service: this.#services.map(({ name }) => ({ name })) } }
    const { fileByFilename, fileContainingSymbol, allExtensionNumbersOfType: extended } = request
    const symbol = fileContainingSymbol ?? extended ?? ''
    this.#files ??= describeServices(this.#services)
    const file = this.#files.find(
      ({ name, symbols }) => name === fileByFilename || symbols.includes(symbol)
    )
    if (file === undefined)
      return { errorResponse: { errorCode: GrpcStatus.NOT_FOUND, errorMessage: 'Not found' } }
    // proto3 has no extensions.
    if (extended !== undefined) return { allExtensionNumbersResponse: { baseTypeName: extended } }
    return { fileDescriptorResponse: { fileDescriptorProto: file.descriptors } }
  }
}
