import type { FastifyInstance } from 'fastify'
import { type Client, type ConnectOptions, connect, type Logger } from 'ledgermq'

declare module 'fastify' {
  interface FastifyInstance {
    /** The connection to the cluster. It stays open until the application closes. */
    mq: Client
  }
}

/**
 * Connects when the application starts, and closes with it: `app.register(ledgermq, options)`, then
 * `app.mq.send(…)`. Options are those of `connect`. The client logs to `app.log`.
 */
export async function ledgermq(app: FastifyInstance, options: ConnectOptions): Promise<void> {
  const mq = await connect({ logger: loggerOf(app), ...options })
  app.decorate('mq', mq)
  // All requests have finished when this hook runs.
  app.addHook('onClose', () => mq.close())
}

/**
 * Marks the plugin as `fastify-plugin` does, so that its decorators apply to the whole application.
 */
Object.assign(ledgermq, {
  [Symbol.for('skip-override')]: true,
  [Symbol.for('fastify.display-name')]: 'ledgermq',
  [Symbol.for('plugin-meta')]: { name: 'ledgermq', fastify: '>=4' }
})

function loggerOf({ log }: FastifyInstance): Logger {
  return {
    debug: (message, fields) => log.debug(fields ?? {}, message),
    info: (message, fields) => log.info(fields ?? {}, message),
    warn: (message, fields) => log.warn(fields ?? {}, message),
    error: (message, fields) => log.error(fields ?? {}, message)
  }
}
