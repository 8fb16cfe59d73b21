import { type Broker, memberKeyOf, relayKeysOf } from '../../broker/index.ts'
import type {
  Clock,
  FallbackBrokers,
  Supervisor,
  Timer,
  TlsSettings
} from '../../platform/index.ts'
import { inputLimit } from '../../remoting/index.ts'
import { tlsOfEnvironment } from './environment.ts'

/** Intervals for polling the group, ms: before the broker is ready for clients, and afterwards. */
const STARTING_POLL_MS = 50
const POLL_MS = 1_000
/**
 * Timeout after which the broker receives clients regardless, ms. Without a leader no other member
 * could serve them either.
 */
const READY_TIMEOUT_MS = 30_000

/**
 * Reports the fallback brokers to the supervisor, and reports once when this broker can serve
 * clients as well as they can.
 */
export function reportFallbackBrokers(broker: Broker, clock: Clock, supervisor: Supervisor): void {
  const tls = relayTls(tlsOfEnvironment())
  const startedMs = clock.monotonicMs()
  let reported = ''
  const poll = (): void => {
    const fallbacks = fallbackBrokersOf(broker, tls)
    const text = JSON.stringify(fallbacks)
    if (text !== reported) supervisor.send({ type: 'fallbacks', fallbacks })
    reported = text
  }
  const starting: Timer = clock.every(STARTING_POLL_MS, () => {
    if (!isReady(broker) && clock.monotonicMs() - startedMs < READY_TIMEOUT_MS) return
    starting.cancel()
    poll()
    supervisor.send({ type: 'ready' })
    clock.every(POLL_MS, poll)
  })
}

/**
 * Members that forward in plaintext may have generated certificates. The supervisor still encrypts
 * what a TLS client has sent, and verifies them only if it has been given their authority.
 */
function relayTls(tls: TlsSettings): TlsSettings {
  if (tls.connects || (!tls.testMode && tls.client.trustCertPath !== null)) return tls
  return { ...tls, client: { ...tls.client, verifiesPeer: false } }
}

/** Returns the connected voters, the leader first: at their internal addresses, then the others. */
function fallbackBrokersOf(broker: Broker, tls: TlsSettings): FallbackBrokers {
  const { store, secrets } = broker
  const { selfId, leaderId, members } = store.raft.status()
  const others = members
    .filter(({ id, role, connected }) => id !== selfId && role === 'voter' && connected)
    .sort((a, b) => Number(b.id === leaderId) - Number(a.id === leaderId))
  const advertised = others.map(({ brokerAddress }) => brokerAddress)
  const internal = advertised.map(text => broker.platform.network.brokerAddresses?.internalOf(text))
  // Through tunnels on the loopback, all members may have the same internal address.
  const addresses = [...internal, ...advertised].flatMap(text =>
    text && text !== broker.internalAddress ? text : []
  )
  const [relayKey = ''] = relayKeysOf(broker)
  const { connections, input, output } = broker.platform.memory.shares
  const memoryBytes = connections.limitBytes + inputLimit(input.limitBytes) + output.limitBytes
  return { members: addresses, key: memberKeyOf(secrets), relayKey, tls, memoryBytes }
}

/**
 * Returns whether the broker is the leader or can forward to one, and has caught up. A slave
 * without its master serves on its own.
 */
function isReady(broker: Broker): boolean {
  const { leaderId, lacksState, appliedIndex, commitIndex } = broker.store.raft.status()
  const canServe =
    leaderId === null ? broker.lacksMaster() : broker.admission.current().rejectLocal === null
  return canServe && !lacksState && appliedIndex >= commitIndex
}
