import type { HARuntimeInfo } from '../../client/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { integer, oneOf, TARGET, value } from '../cli/options.ts'
import { atEach } from '../cli/reach.ts'
import { inRounds } from '../cli/rounds.ts'
import { fieldsText, table, textOf, timeWithMillis } from '../text/format.ts'
import { brokersNamed } from './brokerNames.ts'

/**
 * Commands that show replication status as RocketMQ 5 does. For LedgerMQ brokers they match
 * raftStatus, in bytes.
 */

const INTERVAL = { interval: value('i', 'repeat at this interval, seconds', integer, 0) }
const SLAVES = table(
  '%-32s  %-16s %16s %16s %16s %16s%n',
  '#SlaveAddr|#SlaveAckOffset|#Diff|#TransferSpeed(KB/s)|#Status|#TransferFromWhere'
)

export const haStatus = command({
  name: 'haStatus',
  description: "Show the replication progress of a master's slaves, or of one slave",
  example: '-c RaftCluster',
  options: { ...TARGET, ...INTERVAL },
  run: (context, options) =>
    inRounds(context, options.interval, () =>
      atEach(context, context.targets(options, 0), async function* (address) {
        const info = await statusOf(context, address)
        yield statusValue(address, info)
        if (info.master && info.inSyncSlaveNums === 0) await warnOfOnlyCopy(context, address)
      })
    ),
  isEndless: ({ interval }) => interval > 0,
  text: statusText
})

/**
 * Queries a broker, or its leader if the group replicates a RocketMQ master, because only the
 * leader knows the progress.
 */
async function statusOf(context: CommandContext, address: string): Promise<HARuntimeInfo> {
  const { brokers } = context.admin
  const info = await brokers.haStatus(address)
  if (info.master || info.haClientRuntimeInfo.masterFlushOffset > 0) return info
  // RocketMQ slaves do not support this request.
  const raft = await brokers.raftStatus(address).catch(() => null)
  const isCopy = raft?.copiedMaster !== undefined && raft.leaderAddr !== ''
  return isCopy ? await brokers.haStatus(raft.leaderAddr) : info
}

async function warnOfOnlyCopy(context: CommandContext, address: string): Promise<void> {
  const config = await context.admin.brokers.config(address)
  if (config.get('brokerRole') === 'SYNC_MASTER')
    context.warn(
      `${address} is a SYNC_MASTER without a slave: it has the only copy of new messages, and their senders get SLAVE_NOT_AVAILABLE`
    )
}

function statusValue(address: string, info: HARuntimeInfo) {
  if (!info.master) {
    const { masterAddr = null, ...slave } = info.haClientRuntimeInfo
    const diff = slave.masterFlushOffset > 0 ? slave.masterFlushOffset - slave.maxOffset : null
    return { type: 'slave' as const, masterAddr, ...slave, diff }
  }
  return {
    type: 'master' as const,
    masterAddr: address,
    masterCommitLogMaxOffset: info.masterCommitLogMaxOffset,
    slaveNum: info.haConnectionInfo.length,
    inSyncSlaveNum: info.inSyncSlaveNums,
    slaves: info.haConnectionInfo
  }
}

function statusText(status: ReturnType<typeof statusValue>): string {
  const speed = (of: { transferredByteInSecond: number }) =>
    (of.transferredByteInSecond / 1024).toFixed(2)
  if (status.type === 'slave')
    return (
      `\n#MasterAddr\t${status.masterAddr}\n#CommitLogMaxOffset\t${status.maxOffset}\n` +
      `#TransferSpeed(KB/s)\t${speed(status)}\n#LastReadTime\t${timeWithMillis(status.lastReadTimestamp)}\n` +
      `#LastWriteTime\t${timeWithMillis(status.lastWriteTimestamp)}\n#MasterFlushOffset\t${status.masterFlushOffset}\n` +
      (status.diff === null ? '' : `#Diff\t${status.diff}\n`)
    )
  const slaves = SLAVES.of(status.slaves, each => {
    const state = each.inSync ? 'OK' : 'Fall Behind'
    return [each.addr, each.slaveAckOffset, each.diff, speed(each), state, each.transferFromWhere]
  })
  return (
    `\n#MasterAddr\t${status.masterAddr}\n#MasterCommitLogMaxOffset\t${status.masterCommitLogMaxOffset}\n` +
    `#SlaveNum\t${status.slaveNum}\n#InSyncSlaveNum\t${status.inSyncSlaveNum}\n${slaves}`
  )
}

export const getBrokerEpoch = command({
  name: 'getBrokerEpoch',
  description: 'Show the start offset of each master epoch, on every broker',
  example: '-b RaftNode00',
  options: {
    ...oneOf({
      brokerName: value('b', 'name of a broker group'),
      clusterName: value('c', 'name of a cluster, for all of its broker groups')
    }),
    ...INTERVAL
  },
  run: (context, { brokerName, clusterName, interval }) =>
    inRounds(context, interval, async function* () {
      const addresses =
        brokerName === null
          ? await context.members({ brokerAddr: null, clusterName })
          : (await brokersNamed(context, brokerName)).addresses.values()
      yield* atEach(context, addresses, address => epochsOf(context, address))
    }),
  isEndless: ({ interval }) => interval > 0,
  text: ({ clusterName, brokerName, brokerAddr, brokerId, epochs }) =>
    `\n#clusterName\t${clusterName}\n#brokerName\t${brokerName}\n#brokerAddr\t${brokerAddr}\n#brokerId\t${brokerId}\n` +
    textOf(
      epochs,
      each => `#Epoch: EpochEntry{${fieldsText(each, 'epoch', 'startOffset', 'endOffset')}}\n`
    )
})

async function* epochsOf(context: CommandContext, address: string) {
  const cache = await context.admin.brokers.epochCache(address)
  const { clusterName, brokerName, brokerId, epochList, maxOffset } = cache
  const epochs = epochList.map(({ epoch, startOffset, endOffset }, at) => ({
    epoch,
    startOffset,
    endOffset: at === epochList.length - 1 ? maxOffset : endOffset
  }))
  yield { clusterName, brokerName, brokerAddr: address, brokerId, epochs }
}
