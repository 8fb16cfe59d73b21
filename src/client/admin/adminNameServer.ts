import { RequestCode, ResponseCode } from '../../protocol/index.ts'
import { brokerDataOf, readTopicRoute } from '../cluster/bodies.ts'
import type { BrokerData, TopicRoute } from '../cluster/route.ts'
import { exactRejectionError } from '../errors.ts'
import { AdminPart } from './adminPart.ts'
import { groupsIn, type Membership, readMembership } from './membership.ts'

/** Clusters and broker groups that a name server knows. */
export interface Clusters {
  /** Broker names by cluster. */
  readonly clusters: ReadonlyMap<string, readonly string[]>
  readonly brokers: ReadonlyMap<string, BrokerData>
}

/** Requests to name servers: reads go to one of them, changes to all. */
export class NameServerAdmin extends AdminPart {
  /** `host:port` of each configured name server. */
  get addresses(): readonly string[] {
    return this.instance.nameServers.addresses
  }

  /**
   * GET_ROUTEINFO_BY_TOPIC (105).
   * @throws {@link ClientError} `NO_NAME_SERVER` if no name server is reachable; `REFUSED` if it
   *   rejects the request.
   */
  async route(topic: string): Promise<TopicRoute> {
    const { address, command } = await this.instance.nameServers.request(
      RequestCode.GET_ROUTEINFO_BY_TOPIC,
      { topic, acceptStandardJsonOnly: true }
    )
    return readTopicRoute(topic, command.body, address)
  }

  /**
   * GET_BROKER_CLUSTER_INFO (106) of this name server, or of any one.
   * @throws {@link ClientError} `NO_NAME_SERVER` if no name server is reachable, or `CONNECTION` or
   *   `TIMEOUT` if the specified one is not; `REFUSED` if it rejects the request.
   */
  async clusters(nameServer: string | null = null): Promise<Clusters> {
    const { nameServers, caller } = this.instance
    const code = RequestCode.GET_BROKER_CLUSTER_INFO
    const info =
      nameServer === null
        ? (await nameServers.request(code)).command.decodeBody()
        : await caller.query(nameServer, code)
    return {
      clusters: info.clusterAddrTable,
      brokers: new Map([...info.brokerAddrTable].map(([name, data]) => [name, brokerDataOf(data)]))
    }
  }

  /**
   * Returns the broker groups of a cluster sorted by name, or those of all clusters if `cluster` is
   * null. Excludes brokers that a group has replaced. Queries `nameServer`, or any name server if
   * it is null.
   *
   * @throws {@link ClientError} `BAD_ARGUMENT` if the cluster is unknown; otherwise as for
   *   `clusters`.
   */
  async clusterBrokers(
    cluster: string | null,
    nameServer: string | null = null
  ): Promise<BrokerData[]> {
    return groupsIn(await this.clusters(nameServer), cluster)
  }

  /**
   * Like `clusters`, but includes the groups that only other name servers list, and missing ones.
   * With `from`, queries exactly these name servers.
   * @internal
   */
  async membership(from?: readonly string[]): Promise<Membership> {
    const all = await readMembership(this.instance, from)
    const served = all.clusters.size === 0 ? null : await this.instance.nameServers.cluster()
    if (served === null) return all
    return {
      clusters: new Map([...all.clusters].filter(([name]) => name === served)),
      brokers: new Map([...all.brokers].filter(([, { cluster }]) => cluster === served)),
      records: new Map([...all.records].filter(([, { cluster }]) => cluster === served))
    }
  }

  /**
   * GET_ALL_TOPIC_LIST_FROM_NAMESERVER (206).
   * @throws {@link ClientError} `NO_NAME_SERVER` if no name server is reachable; `REFUSED` if it
   *   rejects the request.
   */
  async topics(): Promise<readonly string[]> {
    const code = RequestCode.GET_ALL_TOPIC_LIST_FROM_NAMESERVER
    return (await this.instance.nameServers.request(code)).command.decodeBody().topicList
  }

  /**
   * GET_TOPICS_BY_CLUSTER (224).
   * @throws {@link ClientError} `NO_NAME_SERVER` if no name server is reachable; `REFUSED` if it
   *   rejects the request.
   */
  async topicsOfCluster(cluster: string): Promise<readonly string[]> {
    const code = RequestCode.GET_TOPICS_BY_CLUSTER
    const { command } = await this.instance.nameServers.request(code, { cluster })
    return command.decodeBody().topicList
  }

  /**
   * GET_KV_CONFIG (101). Resolves to null if there is no such entry.
   * @throws {@link ClientError} `NO_NAME_SERVER` if no name server is reachable; `REFUSED` if it
   *   rejects the request.
   */
  async kv(namespace: string, key: string): Promise<string | null> {
    const code = RequestCode.GET_KV_CONFIG
    const { address, command } = await this.instance.nameServers.call(code, { namespace, key })
    if (command.code === ResponseCode.QUERY_NOT_FOUND) return null
    if (command.code === ResponseCode.SUCCESS) return command.header.value ?? null
    throw exactRejectionError(address, command.code, command.remark ?? 'the entry cannot be read')
  }

  /**
   * GET_KVLIST_BY_NAMESPACE (219).
   * @throws {@link ClientError} `NO_NAME_SERVER` if no name server is reachable; `REFUSED` if it
   *   rejects the request.
   */
  async kvList(namespace: string): Promise<ReadonlyMap<string, string>> {
    const { nameServers } = this.instance
    const response = await nameServers.request(RequestCode.GET_KVLIST_BY_NAMESPACE, { namespace })
    return response.command.decodeBody().table
  }

  /**
   * PUT_KV_CONFIG (100) at every name server.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async putKv(namespace: string, key: string, value: string): Promise<void> {
    const { nameServers } = this.instance
    await nameServers.requestEach(RequestCode.PUT_KV_CONFIG, { namespace, key, value })
  }

  /**
   * DELETE_KV_CONFIG (102) at every name server.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async deleteKv(namespace: string, key: string): Promise<void> {
    await this.instance.nameServers.requestEach(RequestCode.DELETE_KV_CONFIG, { namespace, key })
  }

  /**
   * WIPE_WRITE_PERM_OF_BROKER (205) at one name server. Resolves to the number of changed topics.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async wipeWritePerm(nameServer: string, brokerName: string): Promise<number> {
    const code = RequestCode.WIPE_WRITE_PERM_OF_BROKER
    const { header } = await this.caller.request(nameServer, code, { brokerName })
    return header.wipeTopicCount
  }

  /**
   * ADD_WRITE_PERM_OF_BROKER (327) at one name server. Resolves to the number of changed topics.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async addWritePerm(nameServer: string, brokerName: string): Promise<number> {
    const code = RequestCode.ADD_WRITE_PERM_OF_BROKER
    const { header } = await this.caller.request(nameServer, code, { brokerName })
    return header.addTopicCount
  }

  /**
   * DELETE_TOPIC_IN_NAMESRV (216) at every name server.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async deleteTopic(topic: string, clusterName: string): Promise<void> {
    const { nameServers } = this.instance
    await nameServers.requestEach(RequestCode.DELETE_TOPIC_IN_NAMESRV, { topic, clusterName })
  }

  /**
   * GET_NAMESRV_CONFIG (319) of one name server, in its order.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async config(nameServer: string): Promise<ReadonlyMap<string, string>> {
    return await this.caller.query(nameServer, RequestCode.GET_NAMESRV_CONFIG)
  }

  /**
   * UPDATE_NAMESRV_CONFIG (318) at every name server. Resolves to null if the change is in effect,
   * else to the step that is still needed.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async updateConfig(key: string, value: string): Promise<string | null> {
    const body = Buffer.from(`${key}=${value}\n`, 'utf8')
    const code = RequestCode.UPDATE_NAMESRV_CONFIG
    const responses = await this.instance.nameServers.requestEach(code, {}, { body })
    return responses.map(({ command }) => command.remark).find(remark => remark) ?? null
  }
}
