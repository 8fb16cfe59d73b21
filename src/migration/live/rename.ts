import type { MigrationContext } from '../../broker/index.ts'
import { reasonOf } from '../../platform/index.ts'
import { RequestCode, requestOf, signed } from '../../protocol/index.ts'
import type { RemoteBroker } from './remoteBroker.ts'

const UNREGISTER_MS = 3_000

type Context = Pick<MigrationContext, 'logger' | 'config' | 'client'>

/** Re-registers a RocketMQ broker under another name, unless it already has that name. */
export async function rename(
  context: Context,
  broker: RemoteBroker,
  brokerName: string
): Promise<void> {
  const settings = await broker.settings()
  if (settings.get('brokerName') === brokerName) return
  // Setting brokerPermission makes it register immediately.
  await broker.configure({ brokerName, brokerPermission: settings.get('brokerPermission') ?? '' })
  await unregister(context, settings)
}

/** Removes a broker's former name, which name servers keep as long as the broker is connected. */
export async function unregister(
  { client, config, logger }: Context,
  settings: ReadonlyMap<string, string>
): Promise<void> {
  const of = (key: string): string => settings.get(key) ?? ''
  const old = requestOf(RequestCode.UNREGISTER_BROKER, {
    brokerName: of('brokerName'),
    clusterName: of('brokerClusterName'),
    brokerAddr: `${of('brokerIP1')}:${of('listenPort')}`,
    brokerId: Number(of('brokerId'))
  })
  signed(old, config.settings.innerCredentials)
  for (const nameServer of config.settings.nameServers)
    await client.invoke(nameServer, old, UNREGISTER_MS).catch((error: unknown) =>
      // A name server that is down has no routes.
      logger.warn('LMQ8003: Could not unregister a RocketMQ broker from a name server', {
        nameServer,
        reason: reasonOf(error)
      })
    )
}
