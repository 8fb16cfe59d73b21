export { RemotingClient } from './client.ts'
export { RemotingError, type RemotingErrorCode } from './errors.ts'
export { hiddenAt, withInternalAddresses } from './internalAddresses.ts'
export { type FailedAt, KeptSendBacks } from './keptSendBacks.ts'
export { inputLimit, serverLimitsOn } from './limits.ts'
export { fieldBytes, tryReserveRelayed } from './relayMemory.ts'
export { RemotingServer, type RemotingServerOptions } from './server.ts'
export { probeOwnTls, probeTls, type TlsProfile } from './tlsProbe.ts'
export type {
  Connection,
  FrameHandler,
  RequestHandler,
  RequestHead,
  RequestTimeout,
  ResponseReceiver
} from './types.ts'
