import type { Broker } from '../../broker/index.ts'
import { type Logger, limitConnectionsByAddress, type Supervisor } from '../../platform/index.ts'
import { parseHostText } from '../../protocol/index.ts'
import type { Environment } from './environment.ts'

/** Interval between lookups of the members and their addresses, ms. */
const REFRESH_MS = 2_000

/**
 * Keeps the other members exempt from the per-address connection limit, and sends the limit to the
 * supervisor. Followers forward and supervisors relay through the client port, where clients on
 * their hosts could lock them out.
 */
export function exemptMembers(
  { store, platform: { clock, network } }: Broker,
  environment: Pick<Environment, 'connectionsPerAddress' | 'unlimitedAddresses'>,
  logger: Logger,
  supervisor: Pick<Supervisor, 'send'> | null
): void {
  const { connectionsPerAddress: max, unlimitedAddresses } = environment
  if (max === Number.POSITIVE_INFINITY) return
  /** `known`: addresses by host. A host keeps its last one while its name does not resolve. */
  const refresh = async (known: ReadonlyMap<string, string>): Promise<void> => {
    const { selfId, members } = store.raft.status()
    const hosts = members
      .flatMap(({ id, raftAddress, brokerAddress }) =>
        id === selfId ? [] : [raftAddress, brokerAddress]
      )
      .flatMap(text => parseHostText(text)?.address ?? [])
    const found = new Map<string, string>()
    for (const host of new Set(hosts)) {
      const address = await network.addressOf(host).catch(() => known.get(host))
      if (address !== undefined) found.set(host, address)
    }
    const exempt = [...unlimitedAddresses, ...found.values()]
    limitConnectionsByAddress(max, logger, exempt)
    supervisor?.send({ type: 'addressLimit', max, exempt })
    clock.after(REFRESH_MS, () => void refresh(found))
  }
  void refresh(new Map())
}
