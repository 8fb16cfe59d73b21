/** Lets the brokers decide about requests of accounts that the name server's file does not have. */
import type { Verdict } from '../access/index.ts'
import {
  AccessField,
  AccessQuery,
  accessKeyOf,
  declarations,
  fieldText,
  type Origin,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  requestOf,
  responseHeader,
  signedValues
} from '../protocol/index.ts'
import type { RouteTable } from './routeTable.ts'
import { LEADER_ID } from './routeTypes.ts'

/** Shorter than the 3 s for which tools wait, ms. */
const TIMEOUT_MS = 2_000
/** Number of a cluster's leaders that are asked at once, so that a silent one causes no delay. */
const LEADERS_MAX = 3
/** Maximum number of requests that wait for brokers. Their senders are not yet authenticated. */
const PENDING_MAX = 256

/**
 * Asks over the connections by which leaders have registered. A broker has proved an account of the
 * file there, so the name server needs no account at the brokers, and never sees a password.
 */
export class BrokerUsers {
  readonly #table: RouteTable
  #pending = 0

  constructor(table: RouteTable) {
    this.#table = table
  }

  /**
   * Resolves to the decision of the clusters that the request affects. Clusters may share a name
   * server, so each of them must allow it. Never rejects.
   */
  async verdict(request: RemotingCommand, origin: Origin): Promise<Verdict> {
    const clusters = this.#affectedBy(request)
    if (clusters.length === 0 || this.#pending >= PENDING_MAX) return 'unknown'
    const query = queryOf(request, origin)
    this.#pending++
    const verdicts = await Promise.all(clusters.map(cluster => this.#ask(cluster, query)))
    this.#pending--
    return verdicts.find(verdict => verdict !== 'allowed') ?? 'allowed'
  }

  #affectedBy(request: RemotingCommand): string[] {
    const { groups, clusters } = this.#table
    // A field that the handler ignores must not narrow the check.
    const declared = (name: 'brokerName' | 'clusterName'): string | undefined =>
      name in declarations.get(request.code)!.fields ? fieldText(request, name) : undefined
    const brokerName = declared('brokerName')
    const named =
      brokerName === undefined ? declared('clusterName') : groups.get(brokerName)?.clusterName
    return named ? [named] : [...clusters.keys()]
  }

  #ask(cluster: string, query: Buffer): Promise<Verdict> {
    const { groups, clusters } = this.#table
    const connections = [...(clusters.get(cluster) ?? [])].flatMap(name => {
      const group = groups.get(name)
      // RocketMQ's brokers do not know the query.
      if (group?.topicChanges === undefined) return []
      return group.members.get(LEADER_ID)?.connection ?? []
    })
    const verdicts = connections.slice(0, LEADERS_MAX).map(async (connection): Promise<Verdict> => {
      const code = RequestCode.CHECK_ACCESS
      const reply = await connection.invoke(requestOf(code, {}, query), TIMEOUT_MS)
      if (reply.code !== ResponseCode.SUCCESS) throw new Error(reply.remark ?? '')
      const { refusal } = responseHeader(code, reply)
      return refusal === undefined ? 'allowed' : { refusal }
    })
    return Promise.any(verdicts).catch(() => 'unknown' as const)
  }
}

function queryOf(request: RemotingCommand, origin: Origin): Buffer {
  const fields = request.extFields ?? {}
  const signature = Buffer.from(fields[AccessField.SIGNATURE] ?? '', 'base64')
  return AccessQuery.encode({
    accessKey: accessKeyOf(request),
    address: origin.remoteHost,
    code: request.code,
    fields: new Map(Object.entries(fields)),
    signature: signature.toString('hex'),
    signedText: signedValues(fields, null) + (request.body?.toString('utf8') ?? '')
  })
}
