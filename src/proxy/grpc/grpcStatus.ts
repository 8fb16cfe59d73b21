/** gRPC's own status codes. Business errors have a `Code` in the response instead. */
export const GrpcStatus = {
  OK: 0,
  INVALID_ARGUMENT: 3,
  DEADLINE_EXCEEDED: 4,
  PERMISSION_DENIED: 7,
  RESOURCE_EXHAUSTED: 8,
  UNIMPLEMENTED: 12,
  INTERNAL: 13
} as const
export type GrpcStatus = (typeof GrpcStatus)[keyof typeof GrpcStatus]
