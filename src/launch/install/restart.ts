/** Waits before and after a machine's services restart, so that the cluster keeps serving. */
import {
  awaitYes,
  type GroupView,
  hasCaughtUp,
  mayStop,
  type Verdict,
  viewOfGroup
} from '../../admin/index.ts'
import { Admin, parseNameServers } from '../../client/index.ts'
import { HttpClient, isListening } from '../../platform/index.ts'
import { hostText } from '../../protocol/index.ts'
import type { BrokerService, ListeningService, Service, ThisMachine } from './services.ts'

/** A machine that is switched off does not respond, and must not delay each attempt. In ms. */
const CALL_TIMEOUT_MS = 5_000
/** Minimum time between two lines about a wait, ms. */
const REPORT_MS = 10_000
const NOT_READY = 503
/** The Admin client needs an address, although brokers are queried without a name server. */
const NO_NAME_SERVERS = ['127.0.0.1:9876']

/**
 * Resolves when all of these running services may stop.
 * @throws Error if one may not after `waitMs`.
 */
export async function awaitMayStop(
  machine: ThisMachine,
  services: readonly Service[],
  waitMs: number
): Promise<void> {
  for (const service of services)
    if (service.kind === 'broker')
      await insist(machine, service.credentials, waitMs, async admin =>
        brokerMayStop(await viewOfGroup(admin, addressesOf(service)), service)
      )
    else if (service.kind === 'name server')
      await insist(machine, {}, waitMs, admin => nameServerMayStop(admin, nameServersOf(machine)))
}

/**
 * Resolves to true when all services are ready, and to false if a broker runs whose group needs
 * other machines. Gateways cannot start before a group serves, so they may not be awaited.
 * `needsRoutes` is false for a new name server, which the other machines do not know yet.
 * @throws Error if a service is not ready after `waitMs`.
 */
export async function awaitReadiness(
  machine: ThisMachine,
  services: readonly Service[],
  waitMs: number,
  needsRoutes: boolean
): Promise<boolean> {
  const brokers = services.filter(service => service.kind === 'broker')
  const blocked = new Set<BrokerService>()
  for (const broker of brokers)
    await insist(machine, broker.credentials, waitMs, async admin => {
      const view = await viewOfGroup(admin, addressesOf(broker))
      const obstacle = await obstacleElsewhere(view, broker)
      if (obstacle === null) return hasCaughtUp(view, broker.settings.selfId)
      blocked.add(broker)
      return { isYes: true, reason: obstacle }
    })
  const canStart = blocked.size === 0 || blocked.size < brokers.length
  for (const service of services) {
    if (service.kind === 'broker' || service.kind === 'console') continue
    const isNameServer = service.kind === 'name server'
    if (isNameServer && needsRoutes)
      await insist(machine, {}, waitMs, admin => hasRoutes(admin, service, nameServersOf(machine)))
    else if (isNameServer || canStart)
      await insist(machine, {}, waitMs, () => listens(machine, service))
  }
  return blocked.size === 0
}

/** Repeats a question, and prints what it waits for. Rejects unless the answer becomes yes. */
async function insist(
  machine: ThisMachine,
  credentials: BrokerService['credentials'],
  waitMs: number,
  ask: (admin: Admin) => Promise<Verdict>
): Promise<void> {
  const { platform } = machine
  const { clock } = platform
  const options = { nameServers: NO_NAME_SERVERS, callTimeoutMs: CALL_TIMEOUT_MS }
  const admin = new Admin({ ...options, platform, ...credentials })
  let reportedMs = clock.monotonicMs()
  const report = ({ reason }: Verdict): void => {
    if (clock.monotonicMs() - reportedMs < REPORT_MS) return
    reportedMs = clock.monotonicMs()
    console.log(`Waiting: ${reason}.`)
  }
  try {
    const { isYes, reason } = await awaitYes(clock, waitMs, () => ask(admin), report)
    if (!isYes) throw new Error(`${reason}.`)
    console.log(`${reason}.`)
  } finally {
    await admin.close()
  }
}

/**
 * Returns the client addresses of this broker and its peers. A new or stopped broker cannot name
 * the latter, so they are taken to be as far from their Raft ports as its own is.
 */
function addressesOf({ settings }: BrokerService): string[] {
  const { peers, selfId, publicHost, listenPort } = settings
  const distance = listenPort - (peers.find(({ id }) => id === selfId)?.port ?? 0)
  const others = peers.filter(({ id, port }) => id !== selfId && port + distance > 0)
  return [
    hostText({ address: publicHost, port: listenPort }),
    ...others.map(({ host, port }) => `${host}:${port + distance}`)
  ]
}

/**
 * Returns whether the broker runs without having joined a group. It has no users before that, and
 * rejects every account. Its probe tells that from a wrong password.
 */
async function hasNoUsers({ rejecting }: GroupView, broker: BrokerService): Promise<boolean> {
  if (!rejecting.includes(addressesOf(broker)[0]!)) return false
  const { publicHost: address, httpPort: port } = broker.settings
  const url = new URL(`http://${hostText({ address, port })}/ready`)
  const client = new HttpClient()
  const response = await client.request({ method: 'GET', url, headers: {} }).catch(() => null)
  client.close()
  return response?.status === NOT_READY
}

/** @throws Error if the group rejects the account, which the restarted broker would use. */
async function brokerMayStop(view: GroupView, broker: BrokerService): Promise<Verdict> {
  const { selfId, raftGroup } = broker.settings
  const idle = { isYes: true, reason: `${selfId} of ${raftGroup} does not serve` }
  if (await hasNoUsers(view, broker)) return idle
  if (view.statuses.size === 0 && view.rejecting.length > 0)
    throw new Error(
      `${raftGroup} rejects the account ${broker.credentials.accessKey ?? 'of this machine'}, so these files may be outdated: ${view.failures.join('; ')}.`
    )
  const isListed = view.leader?.members.some(({ id }) => id === selfId) === true
  // A broker that keeps failing at its start is not part of any majority, and needs the new files.
  return isListed || view.statuses.has(selfId) ? mayStop(view, selfId, true) : idle
}

/** Returns why a running broker cannot catch up before others act; null if it can. */
async function obstacleElsewhere(view: GroupView, broker: BrokerService): Promise<string | null> {
  const { selfId, raftGroup, peers, joins, part } = broker.settings
  const { statuses, leader, rejecting } = view
  const own = statuses.get(selfId)
  if (part !== 'member' || (own === undefined && !(await hasNoUsers(view, broker)))) return null
  if (leader !== null) {
    const listed = leader.members.findLast(({ id }) => id === selfId)
    const { host, port } = peers.find(({ id }) => id === selfId)!
    const next = (name: string): string =>
      `${selfId} runs, and joins ${raftGroup} with: mqadmin ${name} -b ${leader.leaderAddr} -i ${selfId}`
    if (listed === undefined) return joins ? null : next('raftAddMember')
    const hasMoved = !listed.connected && listed.raftAddr !== `${host}:${port}`
    return hasMoved ? `${next('raftUpdateMember')} -a ${host}:${port}` : null
  }
  const voters = own?.members.filter(({ role }) => role === 'voter') ?? []
  const running = statuses.size + rejecting.length
  // A new group needs all its members, and an existing one a majority.
  const needed = voters.length > 0 ? (voters.length >> 1) + 1 : peers.length
  return running < needed ? `${selfId} runs, and ${raftGroup} waits for its other members` : null
}

function nameServersOf({ environment }: ThisMachine): readonly string[] {
  const { namesrvAddress } = environment
  return namesrvAddress === undefined ? [] : parseNameServers(namesrvAddress)
}

/** Resolves to the groups whose leader a name server lists; to null if it does not respond. */
function routedGroups(admin: Admin, address: string): Promise<string[] | null> {
  return admin.nameServers.clusters(address).then(
    ({ brokers }) =>
      [...brokers].flatMap(([name, { addresses }]) => (addresses.has(0) ? name : [])),
    () => null
  )
}

/** This machine's name server may stop unless it is the last of several that has routes. */
async function nameServerMayStop(admin: Admin, addresses: readonly string[]): Promise<Verdict> {
  const routes = await Promise.all(addresses.map(address => routedGroups(admin, address)))
  const silent = addresses.filter((_, index) => routes[index] === null)
  const isLast = addresses.length > 1 && silent.length === addresses.length - 1
  return isLast && routes.some(groups => groups !== null && groups.length > 0)
    ? { isYes: false, reason: `No other name server responds: ${silent.join(', ')}` }
    : { isYes: true, reason: 'The name server may stop' }
}

/** A restarted name server is empty. The next one must not stop before brokers have registered. */
async function hasRoutes(
  admin: Admin,
  service: ListeningService,
  all: readonly string[]
): Promise<Verdict> {
  const address = hostText({ address: localHostOf(service), port: service.port })
  const [own, ...others] = await Promise.all([address, ...all].map(at => routedGroups(admin, at)))
  if (!own) return { isYes: false, reason: `The name server does not respond at ${address}` }
  const lacking = [...new Set(others.flatMap(groups => groups ?? []))].filter(
    group => !own.includes(group)
  )
  return lacking.length > 0
    ? { isYes: false, reason: `The name server has no route to ${lacking.join(', ')}` }
    : { isYes: true, reason: 'The name server is up' }
}

async function listens({ platform }: ThisMachine, service: ListeningService): Promise<Verdict> {
  const isYes = await isListening(platform.network, localHostOf(service), service.port)
  const state = isYes ? 'is up' : `does not listen on port ${service.port}`
  return { isYes, reason: `The ${service.kind} ${state}` }
}

function localHostOf({ host }: ListeningService): string {
  return ['', '0.0.0.0', '::'].includes(host) ? '127.0.0.1' : host
}
