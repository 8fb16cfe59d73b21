import type { HARuntimeInfo } from '../../client/index.ts'
import { reasonOf } from '../../platform/index.ts'
import { BROKER_OR_CLUSTER, type Command, type CommandContext, value } from '../cli/command.ts'
import { inRounds, PartialResultError } from '../cli/rounds.ts'
import { timeWithMillis } from '../text/format.ts'
import { brokersNamed } from './brokerNames.ts'

/**
 * Commands that show replication status as RocketMQ 5 does. For LedgerMQ brokers they match
 * raftStatus, in bytes.
 */

const INTERVAL = value('i', 'interval', 'repeat at this interval, seconds')
const SLAVE_LINE = '%-32s  %-16s %16s %16s %16s %16s%n'

export const haStatus: Command = {
  name: 'haStatus',
  description: "Show the replication progress of a master's slaves, or of one slave",
  options: [...BROKER_OR_CLUSTER, INTERVAL],
  oneOf: ['b', 'c'],
  async run(context) {
    await inRounds(context, context.args.integer('i', 0), async () => {
      await showEach(context.targets(0), async address => {
        const info = await statusOf(context, address)
        printStatus(context, address, info)
        if (info.master && info.inSyncSlaveNums === 0) await warnOfOnlyCopy(context, address)
      })
    })
  }
}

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

function printStatus(context: CommandContext, address: string, info: HARuntimeInfo): void {
  if (!info.master) {
    const { masterAddr = 'null', ...slave } = info.haClientRuntimeInfo
    context.print('%n#MasterAddr\t%s%n', masterAddr)
    context.print('#CommitLogMaxOffset\t%d%n', slave.maxOffset)
    context.print('#TransferSpeed(KB/s)\t%.2f%n', slave.transferredByteInSecond / 1024)
    context.print('#LastReadTime\t%s%n', timeWithMillis(slave.lastReadTimestamp))
    context.print('#LastWriteTime\t%s%n', timeWithMillis(slave.lastWriteTimestamp))
    context.print('#MasterFlushOffset\t%d%n', slave.masterFlushOffset)
    if (slave.masterFlushOffset > 0)
      context.print('#Diff\t%d%n', slave.masterFlushOffset - slave.maxOffset)
    return
  }
  context.print('%n#MasterAddr\t%s%n', address)
  context.print('#MasterCommitLogMaxOffset\t%d%n', info.masterCommitLogMaxOffset)
  context.print('#SlaveNum\t%d%n', info.haConnectionInfo.length)
  context.print('#InSyncSlaveNum\t%d%n', info.inSyncSlaveNums)
  context.print(
    SLAVE_LINE,
    '#SlaveAddr',
    '#SlaveAckOffset',
    '#Diff',
    '#TransferSpeed(KB/s)',
    '#Status',
    '#TransferFromWhere'
  )
  for (const slave of info.haConnectionInfo) {
    context.print(
      SLAVE_LINE,
      slave.addr,
      slave.slaveAckOffset,
      slave.diff,
      (slave.transferredByteInSecond / 1024).toFixed(2),
      slave.inSync ? 'OK' : 'Fall Behind',
      slave.transferFromWhere
    )
  }
}

export const getBrokerEpoch: Command = {
  name: 'getBrokerEpoch',
  description: 'Show the start offset of each master epoch, on every broker',
  options: [
    value('b', 'brokerName', 'name of a broker group'),
    value('c', 'clusterName', 'name of a cluster, for all of its broker groups'),
    INTERVAL
  ],
  oneOf: ['b', 'c'],
  async run(context) {
    await inRounds(context, context.args.integer('i', 0), async () => {
      await showEach(await replicas(context), address => printEpochs(context, address))
    })
  }
}

async function replicas(context: CommandContext): Promise<readonly string[]> {
  const name = context.args.get('b')
  if (name === null) return context.admin.addresses(context.args.required('c'))
  return [...(await brokersNamed(context, name)).addresses.values()]
}

async function printEpochs(context: CommandContext, address: string): Promise<void> {
  const cache = await context.admin.brokers.epochCache(address)
  const { clusterName, brokerName, brokerId, epochList, maxOffset } = cache
  const epochs = epochList.map(({ epoch, startOffset, endOffset }, at) => ({
    epoch,
    startOffset,
    endOffset: at === epochList.length - 1 ? maxOffset : endOffset
  }))
  context.show({ clusterName, brokerName, brokerAddr: address, brokerId, epochs }, () => {
    const names = `\n#clusterName\t${clusterName}\n#brokerName\t${brokerName}\n`
    const lines = epochs.map(
      ({ epoch, startOffset, endOffset }) =>
        `#Epoch: EpochEntry{epoch=${epoch}, startOffset=${startOffset}, endOffset=${endOffset}}\n`
    )
    return `${names}#brokerAddr\t${address}\n#brokerId\t${brokerId}\n${lines.join('')}`
  })
}

/** Shows each broker. Those that do not respond are listed at the end. */
async function showEach(
  addresses: AsyncIterable<string> | Iterable<string>,
  show: (address: string) => Promise<void>
): Promise<void> {
  const failed: { address: string; error: unknown }[] = []
  let queried = 0
  for await (const address of addresses) {
    queried += 1
    try {
      await show(address)
    } catch (error) {
      failed.push({ address, error })
    }
  }
  if (failed.length === 0) return
  if (queried === 1) throw failed[0]!.error
  throw new PartialResultError(
    failed.map(({ address, error }) => `${address} (${reasonOf(error)})`)
  )
}
