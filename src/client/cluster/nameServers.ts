import { type Clock, isConnectionReset, withUptimeTimeout } from '../../platform/index.ts'
import {
  type Checked,
  ClusterInfo,
  type FieldsOf,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  response as responseOf,
  TopicRouteData
} from '../../protocol/index.ts'
import { ClientError, exactRejectionError, throwAll } from '../errors.ts'
import type { ResolvedOptions } from '../options.ts'
import { readBody } from './bodies.ts'
import { type Caller, type CallOptions, type ResponseOf, typedResponse } from './caller.ts'
import { LEADER_ID } from './route.ts'

/** Time for which a usable response waits for a better one from another name server, ms. */
const COMPARE_MS = 300

/** The known state of a route, to recognize a name server that is behind. */
export interface Expected {
  readonly brokerNames: readonly string[]
  hasFailed(address: string): boolean
}

interface Rating {
  /** Higher if the response says more; not positive if it has no data. */
  readonly score: number
  /** Whether nothing suggests that another name server knows more. */
  readonly isComplete: boolean
}

/** Returns the broker groups in a successful response; null if its kind lists none. */
function groupsOf(code: number, { address, command }: NameServerResponse) {
  if (code === RequestCode.GET_ROUTEINFO_BY_TOPIC)
    return readBody(TopicRouteData, command.body, address).brokerDatas
  if (code !== RequestCode.GET_BROKER_CLUSTER_INFO) return null
  return [...readBody(ClusterInfo, command.body, address).brokerAddrTable.values()]
}

/** Returns a route or a list of brokers without the groups of other clusters. */
function withinCluster(code: number, command: RemotingCommand, cluster: string): RemotingCommand {
  const withBody = (body: Buffer) => responseOf(command.code, null, command.extFields, body)
  if (code === RequestCode.GET_BROKER_CLUSTER_INFO) {
    const info = ClusterInfo.decode(command.body)
    const groups = [...info.brokerAddrTable].filter(([, group]) => group.cluster === cluster)
    const clusterAddrTable = new Map([...info.clusterAddrTable].filter(([key]) => key === cluster))
    return withBody(
      ClusterInfo.encode({ ...info, brokerAddrTable: new Map(groups), clusterAddrTable })
    )
  }
  const route = TopicRouteData.decode(command.body)
  const brokerDatas = route.brokerDatas.filter(group => group.cluster === cluster)
  if (brokerDatas.length === 0)
    return responseOf(ResponseCode.TOPIC_NOT_EXIST, `the cluster ${cluster} has no such topic`)
  // Queues of a group that is down have no broker data, and stay.
  const isKept = (name: string | undefined): boolean =>
    route.brokerDatas.every(group => group.brokerName !== name || group.cluster === cluster)
  const { orderTopicConf: order, topicQueueMappingByBroker: mappings } = route
  return withBody(
    TopicRouteData.encode({
      ...route,
      brokerDatas,
      queueDatas: route.queueDatas.filter(({ brokerName }) => isKept(brokerName)),
      orderTopicConf:
        order
          ?.split(';')
          .filter(part => isKept(part.split(':')[0]))
          .join(';') || undefined,
      topicQueueMappingByBroker: mappings && new Map([...mappings].filter(([name]) => isKept(name)))
    })
  )
}

function rate(code: number, { address, command }: NameServerResponse, expected?: Expected): Rating {
  if (command.code !== ResponseCode.SUCCESS)
    return { score: command.code === ResponseCode.SYSTEM_ERROR ? -1 : 0, isComplete: false }
  const groups = groupsOf(code, { address, command })
  if (groups === null) return { score: 1, isComplete: true }
  const absent = new Set(expected?.brokerNames)
  let leaders = 0
  for (const { brokerName, brokerAddrs } of groups) {
    absent.delete(brokerName)
    const leader = brokerAddrs.get(LEADER_ID)
    if (leader !== undefined && expected?.hasFailed(leader) !== true) leaders += 1
  }
  const isComplete = leaders > 0 && leaders === groups.length && absent.size === 0
  return { score: groups.length + leaders, isComplete }
}

/**
 * The configured name servers. Reads stick to one of them until it fails or another one knows more.
 * Changes go to all, because name servers do not replicate.
 */
export class NameServers {
  readonly addresses: readonly string[]
  readonly #caller: Caller
  readonly #clock: Clock
  /**
   * Name servers whose last request failed or was late, and whether a request to each is pending.
   */
  readonly #late = new Map<string, boolean>()
  #cluster: (() => Promise<string | null>) | null = null
  #current: number
  #hasResponded: boolean = false

  constructor(options: ResolvedOptions, caller: Caller) {
    this.addresses = options.nameServers
    this.#caller = caller
    this.#clock = options.platform.clock
    this.#current = options.platform.random.below(options.nameServers.length)
    const { onlyCluster } = options
    if (onlyCluster !== undefined) this.restrict(async () => onlyCluster)
  }

  /**
   * Calls one name server, and the next if it fails or lacks data. Rejects if none is reachable.
   */
  call<C extends RequestCode, F extends FieldsOf<C>>(
    code: C,
    fields?: Checked<C, F>,
    options?: CallOptions<C> & { expected?: Expected; allClusters?: boolean }
  ): Promise<NameServerResponse<ResponseOf<C>>> {
    const best = this.#best(
      code,
      address => this.#caller.call<C, F>(address, code, fields, options),
      options?.expected
    )
    if (this.#cluster === null || options?.allClusters === true) return best
    return this.#restricted(code, best).then(({ address, command }) => ({
      address,
      command: typedResponse(code, command, address)
    }))
  }

  /** Forwards another client's request unchanged. */
  forward(request: RemotingCommand, timeoutMs: number): Promise<NameServerResponse> {
    const best = this.#best(request.code, address =>
      this.#caller.forward(address, { ...request }, timeoutMs)
    )
    return this.#restricted(request.code, best)
  }

  /** Makes routes and lists of brokers show only one cluster, or all while that is null. */
  restrict(cluster: () => Promise<string | null>): void {
    this.#cluster = cluster
  }

  /** Resolves to the cluster of `restrict`, or null. Rejects while it is in doubt. */
  async cluster(): Promise<string | null> {
    return (await this.#cluster?.()) ?? null
  }

  async #restricted(
    code: number,
    pending: Promise<NameServerResponse>
  ): Promise<NameServerResponse> {
    const found = await pending
    if (this.#cluster === null || found.command.code !== ResponseCode.SUCCESS) return found
    const groups = groupsOf(code, found) ?? []
    const cluster = groups.length === 0 ? null : await this.#cluster()
    if (cluster === null || groups.every(group => group.cluster === cluster)) return found
    return { ...found, command: withinCluster(code, found.command, cluster) }
  }

  async #best<T extends RemotingCommand>(
    code: number,
    send: (address: string) => Promise<T>,
    expected?: Expected
  ): Promise<NameServerResponse<T>> {
    let best = await this.#any(send)
    const others = this.addresses.filter(address => address !== best.address)
    if (others.length === 0) return best
    void this.#caller.remoting.lookUp(others)
    let rating = rate(code, best, expected)
    const compare = async (address: string): Promise<void> => {
      try {
        const other = { address, command: await send(address) }
        this.#late.delete(address)
        const otherRating = rate(code, other, expected)
        if (otherRating.score <= rating.score) return
        best = other
        rating = otherRating
        this.#current = this.addresses.indexOf(address)
      } catch {
        this.#late.set(address, false)
      }
    }
    for (const address of others) {
      if (rating.isComplete || this.#late.get(address) === true) continue
      const comparing = compare(address)
      // A hung name server must not delay every call. A late response still decides the next one.
      if (rating.score <= 0 && !this.#late.has(address)) await comparing
      else if (!(await withUptimeTimeout(this.#clock, COMPARE_MS, comparing)))
        this.#late.set(address, true)
    }
    return best
  }

  async #any<T>(send: (address: string) => Promise<T>): Promise<NameServerResponse<T>> {
    let last: ClientError | null = null
    for (let tried = 0; tried < this.addresses.length; tried++) {
      const index = this.#current
      const address = this.addresses[index]!
      try {
        const command = await send(address)
        this.#hasResponded = true
        return { address, command }
      } catch (error) {
        if (!(error instanceof ClientError) || !error.retryable) throw error
        last = error
        this.#late.set(address, false)
        // Another call may have switched already; in that case, keep its choice.
        if (this.#current === index) this.#current = (index + 1) % this.addresses.length
      }
    }
    const where = this.addresses.join(', ')
    const reason = last?.message ?? ''
    const hint = isConnectionReset(reason) && !this.#hasResponded ? ': does it require TLS?' : ''
    throw new ClientError(
      'NO_NAME_SERVER',
      `no name server is reachable (${where}): ${reason}${hint}`,
      {
        cause: last
      }
    )
  }

  /** Like `call`, but rejects unless the response code is SUCCESS. */
  async request<C extends RequestCode, F extends FieldsOf<C>>(
    code: C,
    fields?: Checked<C, F>,
    options?: CallOptions<C> & { allClusters?: boolean }
  ): Promise<NameServerResponse<ResponseOf<C>>> {
    const response = await this.call<C, F>(code, fields, options)
    const { code: status, remark } = response.command
    if (status === ResponseCode.SUCCESS) return response
    throw exactRejectionError(response.address, status, remark ?? `code ${status}`)
  }

  /** Sends further reads to this name server. */
  prefer(address: string): void {
    this.#current = Math.max(0, this.addresses.indexOf(address))
  }

  /** Calls every name server. Rejects afterwards if any has failed or rejected the request. */
  async requestEach<C extends RequestCode, F extends FieldsOf<C>>(
    code: C,
    fields?: Checked<C, F>,
    options?: CallOptions<C>
  ): Promise<NameServerResponse<ResponseOf<C>>[]> {
    const results = await Promise.allSettled(
      this.addresses.map(async address => ({
        address,
        command: await this.#caller.request<C, F>(address, code, fields, options)
      }))
    )
    throwAll(results.flatMap(result => (result.status === 'rejected' ? [result.reason] : [])))
    return results.flatMap(result => (result.status === 'fulfilled' ? [result.value] : []))
  }
}

export interface NameServerResponse<Command = RemotingCommand> {
  readonly address: string
  readonly command: Command
}
