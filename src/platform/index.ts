export { AnonymousConnections } from './anonymousConnections.ts'
export { afterUptime, withUptimeTimeout } from './awake.ts'
export { type Blocks, collectedBlocks, ReusedBlocks } from './blocks.ts'
export { BoundedLogger } from './boundedLogger.ts'
export { BoundedMap } from './boundedMap.ts'
export type { Clock, Timer } from './clock.ts'
export {
  addressList,
  limitConnectionsByAddress,
  trustLoadBalancers
} from './connectionsByAddress.ts'
export {
  APPEND_BLOCK_BYTES,
  appendBlockEnd,
  type Disk,
  type DiskFile,
  type DiskSpace,
  type FileInfo
} from './disk.ts'
export { checkTls } from './encryption.ts'
export { endProcess } from './endProcess.ts'
export { environment, setEnvironmentDefault } from './environment.ts'
export { extended } from './extended.ts'
export { fetchJson } from './fetchJson.ts'
export { chownAdvice, keepingOwner } from './fileOwner.ts'
export { fileProblem } from './fileProblem.ts'
export { allowGarbage, disableParallelScavenge } from './garbage.ts'
export { clientConnectionsMax, type Host, QUEUE_FILES_SHARE } from './host.ts'
export type { Http2Connection } from './http2Connection.ts'
export { type Http2Listener, type Http2ListenOptions, listenForHttp2 } from './http2Server.ts'
export type { Http2Stream, Http2StreamListener } from './http2Stream.ts'
export { HttpClient, type HttpRequest, type HttpResponse, streamOf } from './httpClient.ts'
export { serveHttp } from './httpServer.ts'
export { Link, LinkedSet } from './linkedSet.ts'
export { type LogFields, type Logger, silentLogger } from './logger.ts'
export { LOG_FORMATS, LOG_LEVELS, type LogFormat, Logging, type LogLevel } from './logging.ts'
export { LogOnce, LogThrottle } from './logOnce.ts'
export { expiryOf, writeMemberCertificates } from './memberCertificates.ts'
export { type MetricFamily, type MetricValue, serveMetrics } from './metricsServer.ts'
export { KeyedMutex, Mutex } from './mutex.ts'
export {
  type ConnectOptions,
  type Listener,
  type ListenOptions,
  type Network,
  type Socket,
  withTls
} from './network.ts'
export { networkOf } from './networkOf.ts'
export { OwnPorts } from './ownPorts.ts'
export { ownVersion } from './ownVersion.ts'
export { endOfTick, pause } from './pause.ts'
export { PeriodicTask, type PeriodicWork } from './periodicTask.ts'
export {
  createBackgroundPlatform,
  createRealPlatform,
  inForeground,
  type Platform
} from './platform.ts'
export { keepFilesPrivate, restrictToOwner } from './privateFiles.ts'
export type { Random } from './random.ts'
export { Rate } from './rate.ts'
export { readOnlyDisk } from './readOnlyDisk.ts'
export { isConnectionReset, reasonOf } from './reasonOf.ts'
export { fill, type ReceiveBuffer } from './receiveBuffer.ts'
export { releaseExecutablePagesLater } from './releaseProgram.ts'
export { replaceFile } from './replaceFile.ts'
export { mapStackTraces } from './stackTraces.ts'
export { Stalls } from './stalls.ts'
export { OPENING_MIN } from './streams.ts'
export {
  type FallbackBrokers,
  findSupervisor,
  RESTART_STATUS,
  type Supervisor
} from './supervision.ts'
export { serveText, type TextResponse } from './textServer.ts'
export {
  type MemberTls,
  memberTlsSettings,
  TLS_DEFAULTS,
  type TlsFiles,
  type TlsSettings
} from './tls.ts'
export { isTlsError } from './tlsError.ts'
export { listenForWebSockets } from './webSockets.ts'
export { TooMuchWorkError, withCpuLimit } from './within.ts'
