import { type Broker, LiveConfig, openBroker } from '../../../src/broker/index.ts'
import { silentLogger } from '../../../src/platform/index.ts'
import { freePorts } from '../../helpers/freePorts.ts'
import { platform } from '../../helpers/platform.ts'

export function memberPorts(): Promise<number[]> {
  return freePorts(3)
}

/** Starts a member with default settings, but for small segments. Member 0 will lead. */
export async function startMember(
  root: string,
  ports: readonly number[],
  at: number
): Promise<Broker> {
  const entries = Object.entries({
    brokerName: 'b',
    brokerIP1: '127.0.0.1',
    listenPort: '0',
    storePathRootDir: `${root}/n${at}`,
    mappedFileSizeCommitLog: '8388608',
    enableDLegerCommitLog: 'true',
    dLegerGroup: 'g',
    dLegerPeers: ports.map((port, id) => `n${id}-127.0.0.1:${port}`).join(';'),
    dLegerSelfId: `n${at}`,
    preferredLeaderId: 'n0'
  })
  const broker = await openBroker(new LiveConfig(entries, {}, platform), platform, silentLogger)
  await broker.start()
  return broker
}
