import {
  type ClusterMetadataStatus,
  configText,
  RequestCode,
  ResponseCode,
  SetMessageRequestModeRequestBody
} from '../../protocol/index.ts'
import { isRejection } from '../errors.ts'
import { AdminPart } from './adminPart.ts'
import type * as Responses from './adminResponses.ts'

/** Options for slow requests, such as starting a broker, which replays its log. */
const SLOW_CALL = { timeoutMs: 120_000 }

/** Requests to individual brokers. */
export class BrokerAdmin extends AdminPart {
  /** @internal Closes the connection to an address, so that the next request opens a new one. */
  disconnect(broker: string): void {
    this.caller.remoting.disconnect(broker, 'a new connection was requested')
  }

  /**
   * SET_MESSAGE_REQUEST_MODE (401): sets how clients of 5.x read a topic for a group.
   * `popShareQueueNum` members share a queue; 0 means all.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async setRequestMode(broker: string, mode: Responses.MessageRequestMode): Promise<void> {
    const body = SetMessageRequestModeRequestBody.encode(mode)
    await this.caller.request(broker, RequestCode.SET_MESSAGE_REQUEST_MODE, {}, { body })
  }

  /**
   * Ends the condition `messagesSkipped` for a group. Resolves to the number of topics that had it.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async clearSkippedMessages(broker: string, consumerGroup: string): Promise<number> {
    const code = RequestCode.CLEAR_SKIPPED_MESSAGES
    return (await this.caller.request(broker, code, { consumerGroup })).header.topics
  }

  /**
   * GET_BROKER_RUNTIME_INFO (28): returns the broker's runtime statistics under RocketMQ's names.
   *
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async runtimeInfo(broker: string): Promise<ReadonlyMap<string, string>> {
    return (await this.caller.query(broker, RequestCode.GET_BROKER_RUNTIME_INFO)).table
  }

  /**
   * GET_BROKER_CONFIG (26), in the broker's order.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async config(broker: string): Promise<ReadonlyMap<string, string>> {
    return await this.caller.query(broker, RequestCode.GET_BROKER_CONFIG)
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
    const { remark } = await this.caller.request(broker, code, {}, { body })
    return remark === null || remark === '' ? null : remark
  }

  /** @internal Sets a key for all present and future brokers; null: no longer for future ones. */
  async updateClusterSetting(broker: string, key: string, value: string | null): Promise<void> {
    const body = Buffer.from(configText(value === null ? [] : [[key, value]]), 'utf8')
    await this.caller.request(broker, RequestCode.UPDATE_CLUSTER_SETTING, { key }, { body })
  }

  /** @internal Lets a group compare its cluster metadata with the other groups now. */
  async syncMetadata(broker: string): Promise<ClusterMetadataStatus> {
    return await this.caller.query(broker, RequestCode.SYNC_CLUSTER_METADATA)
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
      return await this.caller.query(broker, RequestCode.VIEW_BROKER_STATS_DATA, {
        statsName,
        statsKey
      })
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
    return await this.caller.query(broker, code, { isOrder }, { timeoutMs })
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
    return await this.caller.query(broker, code, fields, { timeoutMs })
  }

  /**
   * GET_ALL_PRODUCER_INFO (328), by producer group.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async producers(broker: string): Promise<ReadonlyMap<string, readonly Responses.ProducerInfo[]>> {
    return (await this.caller.query(broker, RequestCode.GET_ALL_PRODUCER_INFO)).data
  }

  /**
   * GET_BROKER_HA_STATUS (907) of RocketMQ 5: progress of this master's slaves, or of this slave.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async haStatus(broker: string): Promise<Responses.HARuntimeInfo> {
    return await this.caller.query(broker, RequestCode.GET_BROKER_HA_STATUS)
  }

  /**
   * GET_BROKER_EPOCH_CACHE (1007) of RocketMQ 5: start of each master's epoch in this broker's log.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async epochCache(broker: string): Promise<Responses.EpochEntryCache> {
    return await this.caller.query(broker, RequestCode.GET_BROKER_EPOCH_CACHE)
  }

  /**
   * RAFT_STATUS: the broker's group as this node sees it.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async raftStatus(broker: string): Promise<Responses.RaftStatus> {
    return await this.caller.query(broker, RequestCode.RAFT_STATUS)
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
    const fields = { op, id, raftAddr, priority }
    return this.caller.query(broker, RequestCode.RAFT_CHANGE_MEMBER, fields)
  }

  /**
   * RAFT_TRANSFER_LEADER. An empty `id` means the best follower.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  raftTransferLeader(broker: string, id: string): Promise<Responses.RaftResponse> {
    return this.caller.query(broker, RequestCode.RAFT_TRANSFER_LEADER, { id }, SLOW_CALL)
  }

  /**
   * UPGRADE_FEATURE_LEVEL, by default to the highest level that the leader supports. Older versions
   * cannot run in the group afterwards.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  upgradeFeatureLevel(broker: string, level?: number): Promise<Responses.RaftResponse> {
    return this.caller.query(broker, RequestCode.UPGRADE_FEATURE_LEVEL, { level })
  }

  /**
   * RAFT_FORCE_RECOVER, for this node only.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  raftForceRecover(broker: string, ids: readonly string[]): Promise<Responses.RaftResponse> {
    return this.caller.query(broker, RequestCode.RAFT_FORCE_RECOVER, { ids: ids.join() })
  }

  /**
   * RAFT_MAKE_BACKUP: takes a snapshot of everything that this node has applied. Resolves to its
   * manifest, for `mqadmin backup`, the store time after it, ms since 1970, and a warning about
   * its passwords, which is usually empty.
   *
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async makeBackup(broker: string): Promise<{ manifest: Buffer; timeMs: number; warning: string }> {
    const response = await this.caller.request(broker, RequestCode.RAFT_MAKE_BACKUP, {}, SLOW_CALL)
    const timeMs = Number(response.header.storeTime)
    return { manifest: response.body ?? Buffer.alloc(0), timeMs, warning: response.remark ?? '' }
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
    await this.caller.request(broker, RequestCode.RAFT_BACKUP_DONE, fields)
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
    const code = RequestCode.RAFT_READ_BACKUP
    const response = await this.caller.request(broker, code, file, SLOW_CALL)
    return response.body ?? Buffer.alloc(0)
  }

  /**
   * RAFT_TAKE_OVER, sent to the leader. If the response has the rejection `running`, call again.
   *
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  raftTakeOver(broker: string): Promise<Responses.RaftResponse> {
    return this.caller.query(broker, RequestCode.RAFT_TAKE_OVER, {})
  }

  /**
   * CLEAN_EXPIRED_CONSUMEQUEUE (306).
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async cleanExpiredConsumeQueues(broker: string): Promise<void> {
    await this.caller.request(broker, RequestCode.CLEAN_EXPIRED_CONSUMEQUEUE)
  }

  /**
   * CLEAN_UNUSED_TOPIC (316).
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async cleanUnusedTopics(broker: string): Promise<void> {
    await this.caller.request(broker, RequestCode.CLEAN_UNUSED_TOPIC)
  }

  /**
   * DELETE_EXPIRED_COMMITLOG (329).
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async deleteExpiredCommitLog(broker: string): Promise<void> {
    await this.caller.request(broker, RequestCode.DELETE_EXPIRED_COMMITLOG)
  }

  /**
   * ADD_BROKER (902): makes a broker container start a broker from a configuration file on its
   * machine. Resolves when the broker is serving.
   *
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async addToContainer(container: string, configPath: string): Promise<void> {
    await this.caller.request(container, RequestCode.ADD_BROKER, { configPath }, SLOW_CALL)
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
    await this.caller.request(container, RequestCode.REMOVE_BROKER, { ...broker }, SLOW_CALL)
  }
}
