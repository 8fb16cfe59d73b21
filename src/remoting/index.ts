export { RemotingClient } from './client.ts'
export { RemotingError, type RemotingErrorCode } from './errors.ts'
export { serverLimitsOn } from './limits.ts'
export { RemotingServer, type RemotingServerOptions } from './server.ts'
export type {
  Connection,
  FrameHandler,
  RequestHandler,
  RequestHead,
  RequestTimeout,
  ResponseReceiver
} from './types.ts'
