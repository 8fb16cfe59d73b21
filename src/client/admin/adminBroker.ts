import {
  BrokerStatsData,
  ConsumeStatsList,
  configText,
  EpochEntryCache,
  HARuntimeInfo,
  KVTable,
  ProducerTableInfo,
  RaftRequestCode,
  RaftResponseBody,
  RaftStatusBody,
  RequestCode,
  ResponseCode,
  readConfigText,
  SetMessageRequestModeRequestBody
} from '../../protocol/index.ts'
import { readBody } from '../cluster/bodies.ts'
import type { ClientInstance } from '../cluster/instance.ts'
import { isRejection } from '../errors.ts'
import type * as Responses from './adminResponses.ts'

/** Options for slow requests, such as starting a broker, which replays its log. */
const SLOW_CALL = { timeoutMs: 120_000 }

/** Requests to individual brokers. */
export class BrokerAdmin {
  readonly #instance: ClientInstance

  constructor(instance: ClientInstance) {
    this.#instance = instance
  }

  /** @internal Closes the connection to an address, so that the next request opens a new one. */
  disconnect(broker: string): void {
    this.#instance.caller.remoting.disconnect(broker, 'a new connection was requested')
  }

  /**
   * SET_MESSAGE_REQUEST_MODE (401): sets how clients of 5.x read a topic for a group.
   * `popShareQueueNum` members share a queue; 0 means all.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async setRequestMode(broker: string, mode: Responses.MessageRequestMode): Promise<void> {
    const body = SetMessageRequestModeRequestBody.encode(mode)
    await this.#instance.caller.request(broker, RequestCode.SET_MESSAGE_REQUEST_MODE, {}, { body })
  }

  /**
   * GET_BROKER_RUNTIME_INFO (28): returns the broker's runtime statistics under RocketMQ's names.
   *
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async runtimeInfo(broker: string): Promise<ReadonlyMap<string, string>> {
    const response = await this.#instance.caller.request(
      broker,
      RequestCode.GET_BROKER_RUNTIME_INFO
    )
    return readBody(KVTable, response.body, broker).table
  }

  /**
   * GET_BROKER_CONFIG (26), in the broker's order.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async config(broker: string): Promise<ReadonlyMap<string, string>> {
    const response = await this.#instance.caller.request(broker, RequestCode.GET_BROKER_CONFIG)
    return readConfigText(response.body?.toString('utf8') ?? '')
  }

  /**
   * UPDATE_BROKER_CONFIG (25). Resolves to null if the change is in effect, else to the step that
   * is still needed.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async updateConfig(broker: string, key: string, value: string): Promise<string | null> {
    const body = Buffer.from(configText([[key, value]]), 'utf8')
    const code = RequestCode.UPDATE_BROKER_CONFIG
    const { remark } = await this.#instance.caller.request(broker, code, {}, { body })
    return remark === null || remark === '' ? null : remark
  }

  /**
   * VIEW_BROKER_STATS_DATA (315). Resolves to null if nothing was counted under this name yet.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async stats(
    broker: string,
    statsName: string,
    statsKey: string
  ): Promise<Responses.BrokerStatsData | null> {
    try {
      const response = await this.#instance.caller.request(
        broker,
        RequestCode.VIEW_BROKER_STATS_DATA,
        {
          statsName,
          statsKey
        }
      )
      return readBody(BrokerStatsData, response.body, broker)
    } catch (error) {
      if (isRejection(error, ResponseCode.SYSTEM_ERROR)) return null
      throw error
    }
  }

  /**
   * GET_BROKER_CONSUME_STATS (317): progress of all groups at this broker.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async consumeStats(
    broker: string,
    isOrder: boolean,
    timeoutMs: number
  ): Promise<Responses.ConsumeStatsList> {
    const code = RequestCode.GET_BROKER_CONSUME_STATS
    const response = await this.#instance.caller.request(broker, code, { isOrder }, { timeoutMs })
    return readBody(ConsumeStatsList, response.body, broker)
  }

  /**
   * Like `consumeStats`, but with one entry per topic that sums its queues and has no timestamps.
   * RocketMQ brokers respond with all queues.
   *
   * @internal
   */
  async consumeSums(broker: string, timeoutMs: number): Promise<Responses.ConsumeStatsList> {
    const code = RequestCode.GET_BROKER_CONSUME_STATS
    const fields = { isOrder: false, sums: true }
    const response = await this.#instance.caller.request(broker, code, fields, { timeoutMs })
    return readBody(ConsumeStatsList, response.body, broker)
  }

  /**
   * GET_ALL_PRODUCER_INFO (328), by producer group.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async producers(broker: string): Promise<ReadonlyMap<string, readonly Responses.ProducerInfo[]>> {
    const response = await this.#instance.caller.request(broker, RequestCode.GET_ALL_PRODUCER_INFO)
    return readBody(ProducerTableInfo, response.body, broker).data
  }

  /**
   * GET_BROKER_HA_STATUS (907) of RocketMQ 5: progress of this master's slaves, or of this slave.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async haStatus(broker: string): Promise<Responses.HARuntimeInfo> {
    const response = await this.#instance.caller.request(broker, RequestCode.GET_BROKER_HA_STATUS)
    return readBody(HARuntimeInfo, response.body, broker)
  }

  /**
   * GET_BROKER_EPOCH_CACHE (1007) of RocketMQ 5: start of each master's epoch in this broker's log.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async epochCache(broker: string): Promise<Responses.EpochEntryCache> {
    const response = await this.#instance.caller.request(broker, RequestCode.GET_BROKER_EPOCH_CACHE)
    return readBody(EpochEntryCache, response.body, broker)
  }

  /**
   * RAFT_STATUS: the broker's group as this node sees it.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async raftStatus(broker: string): Promise<Responses.RaftStatus> {
    const response = await this.#instance.caller.request(broker, RaftRequestCode.RAFT_STATUS)
    return readBody(RaftStatusBody, response.body, broker)
  }

  /**
   * RAFT_CHANGE_MEMBER, sent to any node of the group. A rejection by the leader is returned in the
   * response, not thrown.
   *
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async raftChangeMember(
    broker: string,
    change: { op: 'add' | 'remove' | 'update'; id: string; raftAddr?: string; priority?: number }
  ): Promise<Responses.RaftResponse> {
    const { op, id, raftAddr, priority } = change
    const fields = {
      op,
      id,
      ...(raftAddr === undefined ? {} : { raftAddr }),
      ...(priority === undefined ? {} : { priority })
    }
    return this.#raft(broker, RaftRequestCode.RAFT_CHANGE_MEMBER, fields)
  }

  /**
   * RAFT_TRANSFER_LEADER. An empty `id` means the best follower.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  raftTransferLeader(broker: string, id: string): Promise<Responses.RaftResponse> {
    return this.#raft(broker, RaftRequestCode.RAFT_TRANSFER_LEADER, { id }, SLOW_CALL)
  }

  /**
   * RAFT_FORCE_RECOVER, for this node only.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  raftForceRecover(broker: string, ids: readonly string[]): Promise<Responses.RaftResponse> {
    return this.#raft(broker, RaftRequestCode.RAFT_FORCE_RECOVER, { ids: ids.join() })
  }

  /**
   * RAFT_MAKE_BACKUP: takes a snapshot of everything that this node has applied. Resolves to its
   * manifest, for `mqadmin backup`, and the store time after it, ms since 1970.
   *
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async makeBackup(broker: string): Promise<{ manifest: Buffer; timeMs: number }> {
    const response = await this.#instance.caller.request(
      broker,
      RaftRequestCode.RAFT_MAKE_BACKUP,
      {},
      SLOW_CALL
    )
    const timeMs = Number(response.extFields?.['storeTime'])
    return { manifest: response.body ?? Buffer.alloc(0), timeMs }
  }

  /**
   * RAFT_BACKUP_DONE: notifies the group of a completed backup, so that it can warn when backups
   * stop. `timeMs` comes from `makeBackup`.
   *
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async backupDone(broker: string, timeMs: number): Promise<void> {
    const fields = { storeTime: Math.floor(timeMs) }
    await this.#instance.caller.request(broker, RaftRequestCode.RAFT_BACKUP_DONE, fields)
  }

  /**
   * RAFT_READ_BACKUP: reads up to 1 MiB, starting at `offset`.
   *
   * @throws {@link ClientError} `REFUSED` if the broker no longer retains the snapshot;
   *   `CONNECTION` or `TIMEOUT` if it does not respond.
   */
  async readBackup(
    broker: string,
    file: { snapshotId: string; name: string; offset: number; length: number }
  ): Promise<Buffer> {
    const code = RaftRequestCode.RAFT_READ_BACKUP
    const response = await this.#instance.caller.request(broker, code, file, SLOW_CALL)
    return response.body ?? Buffer.alloc(0)
  }

  /**
   * RAFT_TAKE_OVER, sent to the leader. If the response has the rejection `running`, call again.
   *
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  raftTakeOver(broker: string): Promise<Responses.RaftResponse> {
    return this.#raft(broker, RaftRequestCode.RAFT_TAKE_OVER, {})
  }

  async #raft(
    broker: string,
    code: number,
    fields: Record<string, string | number>,
    options?: typeof SLOW_CALL
  ): Promise<Responses.RaftResponse> {
    const response = await this.#instance.caller.request(broker, code, fields, options)
    return readBody(RaftResponseBody, response.body, broker)
  }

  /**
   * CLEAN_EXPIRED_CONSUMEQUEUE (306).
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async cleanExpiredConsumeQueues(broker: string): Promise<void> {
    await this.#instance.caller.request(broker, RequestCode.CLEAN_EXPIRED_CONSUMEQUEUE)
  }

  /**
   * CLEAN_UNUSED_TOPIC (316).
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async cleanUnusedTopics(broker: string): Promise<void> {
    await this.#instance.caller.request(broker, RequestCode.CLEAN_UNUSED_TOPIC)
  }

  /**
   * DELETE_EXPIRED_COMMITLOG (329).
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async deleteExpiredCommitLog(broker: string): Promise<void> {
    await this.#instance.caller.request(broker, RequestCode.DELETE_EXPIRED_COMMITLOG)
  }

  /**
   * ADD_BROKER (902): makes a broker container start a broker from a configuration file on its
   * machine. Resolves when the broker is serving.
   *
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async addToContainer(container: string, configPath: string): Promise<void> {
    await this.#instance.caller.request(
      container,
      RequestCode.ADD_BROKER,
      { configPath },
      SLOW_CALL
    )
  }

  /**
   * REMOVE_BROKER (903): makes a broker container stop a broker gracefully.
   *
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async removeFromContainer(
    container: string,
    broker: { brokerClusterName: string; brokerName: string; brokerId: number }
  ): Promise<void> {
    await this.#instance.caller.request(
      container,
      RequestCode.REMOVE_BROKER,
      { ...broker },
      SLOW_CALL
    )
  }
}
