import { isRejection } from '../../client/index.ts'
import { AnyBroker, type Backend, ITSELF } from '../../client/parts.ts'
import {
  type MemoryUsage,
  PeriodicTask,
  processMemoryUsage,
  reasonOf,
  type Timer
} from '../../platform/index.ts'
import { MEMORY_REPORT_MS, MemoryReport, RequestCode, ResponseCode } from '../../protocol/index.ts'

/** Pause after a rejection that only an operator can end, ms. */
const REJECTED_PAUSE_MS = 600_000
/** With 4.x accounts, a denial is a SYSTEM_ERROR. */
const LASTING = [
  ResponseCode.REQUEST_CODE_NOT_SUPPORTED,
  ResponseCode.NO_PERMISSION,
  ResponseCode.SYSTEM_ERROR
]
const ACCOUNT_SETTINGS = {
  proxy: 'innerClientAuthenticationCredentials in rmq-proxy.json',
  mqtt: 'accessKey and secretKey in mqtt.conf',
  jms: 'accessKey and secretKey in amqp.conf'
}

/**
 * Reports this server's memory to one broker, for its metrics and conditions, until the result is
 * cancelled. An embedded server has no process of its own, and reports nothing.
 */
export function reportMemory(
  backend: Backend,
  kind: 'mqtt' | 'jms' | 'proxy',
  port: number,
  brokers = new AnyBroker(backend.actingFor(ITSELF))
): Timer {
  const { platform, clientId, logger } = backend
  // Unlike the client id, this name stays the same after a restart.
  const server = `${kind}@${clientId.split('@')[0]}:${port}`
  const task = new PeriodicTask(platform.clock, async () => {
    const shares = Object.entries<MemoryUsage>({
      ...platform.memory.shares,
      process: processMemoryUsage()!
    })
      .filter(([, { limitBytes }]) => limitBytes > 0)
      .map(([share, { usedBytes, limitBytes }]) => ({
        share,
        usedBytes: Math.round(usedBytes),
        limitBytes: Math.round(limitBytes)
      }))
    try {
      const body = MemoryReport.encode({ server, shares })
      await brokers.request(RequestCode.REPORT_MEMORY, {}, { body })
    } catch (error) {
      logger.debug('The memory could not be reported', { reason: reasonOf(error) })
      // It is the first request with the server's own account, which may be missing.
      if (isRejection(error, ResponseCode.NO_PERMISSION))
        logger.warn('LMQ6030: The brokers deny this server: it needs a super user', {
          settings: ACCOUNT_SETTINGS[kind],
          reason: reasonOf(error)
        })
      if (LASTING.some(code => isRejection(error, code))) return REJECTED_PAUSE_MS
    }
    return MEMORY_REPORT_MS
  })
  return processMemoryUsage() === null ? task : task.after(0)
}
