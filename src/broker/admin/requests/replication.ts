import {
  HAClientRuntimeInfo,
  type HAConnectionRuntimeInfo,
  HARuntimeInfo,
  responseTo
} from '../../../protocol/index.ts'
import type { FollowerProgress } from '../../../raft/index.ts'
import type { Handlers } from '../../core/handler.ts'
import type { MemberContext } from '../context.ts'

/**
 * Handlers that show the Raft group to tools of RocketMQ 5: the leader as master, followers as
 * slaves, terms as epochs.
 */

/** RocketMQ's value for a slave that has acknowledged nothing yet. */
const UNKNOWN = -1
/** RocketMQ's end offset of the current epoch: the largest `long`. */
const OPEN_END = 2 ** 63

function connectionOf(
  { member, durablePosition, sentPosition, sentBytesInSecond }: FollowerProgress,
  endPosition: number,
  gapMax: number
): HAConnectionRuntimeInfo {
  const slaveAckOffset = durablePosition ?? UNKNOWN
  const diff = endPosition - slaveAckOffset
  return {
    addr: member.brokerAddress || member.raftAddress,
    slaveAckOffset,
    diff,
    // A connection may remain for some seconds after its process ended.
    inSync: member.active && diff < gapMax,
    transferredByteInSecond: sentBytesInSecond,
    transferFromWhere: sentPosition ?? UNKNOWN
  }
}

export const replicationAdminHandlers: Handlers<MemberContext> = {
  async GET_BROKER_HA_STATUS(request, _caller, { store, config, migration }) {
    const asSlave = (fields: Partial<HAClientRuntimeInfo>) => {
      const haClientRuntimeInfo = HAClientRuntimeInfo.of(fields)
      return responseTo(request, {}, HARuntimeInfo.of({ haClientRuntimeInfo }))
    }
    const copy = await migration?.status()
    if (copy)
      return asSlave({
        masterAddr: copy.master,
        maxOffset: copy.position,
        masterFlushOffset: copy.end,
        lastReadTimestamp: copy.lastReceivedMs,
        lastWriteTimestamp: copy.lastReceivedMs
      })
    const masterAddr = store.raft.status().leaderBrokerAddress ?? undefined
    const replication = await store.raft.replication()
    const { endPosition, leaderPingedMs } = replication
    if (!replication.leads)
      return asSlave({
        masterAddr,
        maxOffset: endPosition,
        // A ping is read and acknowledged immediately.
        lastReadTimestamp: leaderPingedMs,
        lastWriteTimestamp: leaderPingedMs,
        transferredByteInSecond: replication.receivedBytesInSecond
      })
    const haConnectionInfo = replication.followers.map(follower =>
      connectionOf(follower, endPosition, config.values.haMaxGapNotInSync)
    )
    return responseTo(
      request,
      {},
      HARuntimeInfo.of({
        master: true,
        masterCommitLogMaxOffset: endPosition,
        inSyncSlaveNums: haConnectionInfo.filter(({ inSync }) => inSync).length,
        haConnectionInfo
      })
    )
  },

  async GET_BROKER_EPOCH_CACHE(request, _caller, broker) {
    const { raft } = broker.store
    const { clusterName, brokerName } = broker.config.settings
    const terms = await raft.termPositions()
    const { endPosition } = await raft.replication()
    return responseTo(
      request,
      {},
      {
        clusterName,
        brokerName,
        brokerId: broker.member.brokerId(),
        epochList: terms.map(({ term, position }, at) => ({
          epoch: term,
          startOffset: position,
          endOffset: terms[at + 1]?.position ?? OPEN_END
        })),
        maxOffset: endPosition
      }
    )
  }
}
