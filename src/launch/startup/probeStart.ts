import { type Broker, handleProbe, type Settings } from '../../broker/index.ts'
import { type Listener, type Logger, reasonOf, serveText } from '../../platform/index.ts'

/**
 * Serves load balancer probes. If the port cannot be opened, the broker still serves and logs the
 * reason. `broker` returns null until it has started.
 */
export async function startProbes(
  { listenHost: host, httpPort: port }: Settings,
  logger: Logger,
  broker: () => Broker | null
): Promise<Listener | null> {
  try {
    const protectedMode = {
      rejection: (from: string) => broker()?.protectedMode.rejection(from) ?? null
    }
    return await serveText({
      host,
      port,
      protectedMode,
      handle: path => handleProbe(broker(), path)
    })
  } catch (error) {
    logger.warn('LMQ7013: Cannot serve load balancer probes: set another httpPort', {
      host,
      port,
      reason: reasonOf(error)
    })
    return null
  }
}
