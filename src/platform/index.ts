export type { Clock, Timer } from './clock.ts'
export { type Blocks, collectedBlocks, ReusedBlocks } from './collections/blocks.ts'
export { BoundedMap } from './collections/boundedMap.ts'
export { extended } from './collections/extended.ts'
export { getOrInsert } from './collections/getOrInsert.ts'
export { Link, LinkedSet } from './collections/linkedSet.ts'
export { groupBy, partitionPoint, partitionPointIn, pushTo } from './collections/lists.ts'
export * from './disk.ts'
export { crc32 } from './files/checksum.ts'
export { directoryBytes } from './files/directoryBytes.ts'
export { chownAdvice, keepingOwner } from './files/fileOwner.ts'
export { fileProblem } from './files/fileProblem.ts'
export { keepFilesPrivate, restrictToOwner } from './files/privateFiles.ts'
export { readOnlyDisk } from './files/readOnlyDisk.ts'
export { replaceFile } from './files/replaceFile.ts'
export * from './files/spans.ts'
export { CONNECTIONS_FACTOR, clientConnectionsMax, type Host, QUEUE_FILES_SHARE } from './host.ts'
export { fetchJson } from './http/fetchJson.ts'
export type { Http2Connection } from './http/http2Connection.ts'
export { type Http2Listener, type Http2ListenOptions, listenForHttp2 } from './http/http2Server.ts'
export type { Http2Stream, Http2StreamListener } from './http/http2Stream.ts'
export { HttpClient, type HttpRequest, type HttpResponse, streamOf } from './http/httpClient.ts'
export { serveHttp } from './http/httpServer.ts'
export { type MetricFamily, type MetricValue, serveMetrics } from './http/metricsServer.ts'
export { serveText, type TextResponse } from './http/textServer.ts'
export { listenForWebSockets } from './http/webSockets.ts'
export { type LogFields, type Logger, silentLogger } from './logger.ts'
export { BoundedLogger } from './logging/boundedLogger.ts'
export { bytesText } from './logging/bytesText.ts'
export {
  LOG_FORMATS,
  LOG_LEVELS,
  type LogFormat,
  Logging,
  type LogLevel
} from './logging/logging.ts'
export { LogOnce, LogThrottle } from './logging/logOnce.ts'
export { isConnectionReset, reasonOf } from './logging/reasonOf.ts'
export { RecentWarnings } from './logging/recentWarnings.ts'
export { mapStackTraces } from './logging/stackTraces.ts'
export { FAIR_FRACTION, type MemoryOwner, type MemoryPool } from './memory/allocator.ts'
export { bufferLimit } from './memory/bufferLimits.ts'
export * from './memory/memoryBudget.ts'
export { MemoryShare } from './memory/memoryShare.ts'
export { MemoryReservation } from './memory/reservation.ts'
export { StallDetector } from './memory/stallDetector.ts'
export {
  type BrokerAddresses,
  type ConnectOptions,
  type Listener,
  type ListenOptions,
  type Network,
  type Socket,
  withClientTls,
  withTls
} from './network.ts'
export * from './platform.ts'
export { endProcess } from './process/endProcess.ts'
export { environment, setEnvironmentDefault } from './process/environment.ts'
export { allowGarbage, disableParallelScavenge, heapLimitBytes } from './process/garbage.ts'
export { collectUnderPressure, processMemoryUsage } from './process/memoryPressure.ts'
export { ownVersion } from './process/ownVersion.ts'
export { releaseExecutablePagesLater } from './process/releaseProgram.ts'
export {
  type FallbackBrokers,
  findSupervisor,
  RESTART_STATUS,
  type Supervisor
} from './process/supervision.ts'
export type { Random } from './random.ts'
export { useReadThreads } from './real/realDisk.ts'
export { AddressCache } from './sockets/addressCache.ts'
export { AnonymousConnections } from './sockets/anonymousConnections.ts'
export type { ConnectionRecord } from './sockets/connectionRecord.ts'
export {
  addressList,
  limitConnectionsByAddress,
  trustLoadBalancers
} from './sockets/connectionsByAddress.ts'
export { networkOf } from './sockets/networkOf.ts'
export { OwnPorts } from './sockets/ownPorts.ts'
export { fill, type ReceiveBuffer } from './sockets/receiveBuffer.ts'
export { OPENING_MIN } from './sockets/streams.ts'
export { afterUptime, withUptimeTimeout } from './time/awake.ts'
export { forEachConcurrently } from './time/concurrently.ts'
export { FairRate } from './time/fairRate.ts'
export { FairSemaphore } from './time/fairSemaphore.ts'
export { KeyedMutex, Mutex } from './time/mutex.ts'
export { backoffMs, endOfTick, pause, settlesWithin } from './time/pause.ts'
export { PeriodicTask, type PeriodicWork } from './time/periodicTask.ts'
export { Rate } from './time/rate.ts'
export { Stalls } from './time/stalls.ts'
export { TooMuchWorkError, withCpuLimit } from './time/within.ts'
export type { KeyAndCertificate } from './tls/certificate.ts'
export { checkTls } from './tls/encryption.ts'
export {
  authorityIds,
  checkCertificate,
  expiryOf,
  issueCertificate,
  makeAuthority,
  readCertificates,
  writeMemberCertificates
} from './tls/memberCertificates.ts'
export * from './tls/tls.ts'
export { isTlsError } from './tls/tlsError.ts'
