/** Commands of mqadmin for the files of a stopped broker. */

import {
  type Command,
  type CommandContext,
  CommandError,
  command,
  emitted,
  flag,
  required,
  value
} from '../../admin/index.ts'
import type { ImportPart } from '../../migration/index.ts'
import { keepingOwner, silentLogger } from '../../platform/index.ts'
import type { CheckPart } from '../../store/index.ts'
import { backup, restore } from './backupCommands.ts'
import { checkBucket } from './checkBucket.ts'
import { migrateCommand } from './migrateCommand.ts'
import { balanceLines, verifyText } from './migrateText.ts'
import {
  assertConfirmed,
  loadMigration,
  loadStore,
  readBrokerConfig,
  startText,
  stderrLogger
} from './storeAccess.ts'
import { importPlanText, importSummary, restorePlanText, storeReportText } from './storeReport.ts'

const PATH = {
  storePathRootDir: required('p', 'storePathRootDir of the broker, which must be stopped.')
}

function progressTo(context: CommandContext): (part: CheckPart, percent: number) => void {
  return (part, percent) => context.progress(`reading the ${part}`, percent)
}

const IMPORT_PARTS: Readonly<Record<ImportPart, string>> = {
  reading: "reading RocketMQ's log",
  writing: 'writing the new log',
  queues: 'building queues and key index',
  verifying: 'comparing both stores'
}

export const checkStoreCommand = command({
  name: 'checkStore',
  description:
    'Check the whole store of a stopped broker. Reports damage, and what a start would do about it.',
  example: '-p /var/lib/ledgermq/store',
  options: {
    ...PATH,
    rebuild: flag('r', 'Rebuild damaged queues and key index from the log.'),
    all: flag(
      'a',
      'With -r: discard queues, key index and tables, and rebuild them all. Needs a log that still has its first entry.'
    )
  },
  async *run(context, { storePathRootDir: directory, rebuild, all }) {
    const { platform } = context
    if (all && !rebuild) throw new CommandError('-a needs -r: specify both')
    const { checkStore, rebuildStore } = await loadStore()
    if (rebuild) {
      const report = await rebuildStore({
        platform,
        logger: stderrLogger(context),
        directory,
        everything: all,
        progress: (index, last) => context.progress('applying the log', index, last)
      })
      yield { type: 'rebuilt' as const, ...report }
    }
    const report = await checkStore({ platform, directory, progress: progressTo(context) })
    yield { type: 'checked' as const, ...report }
    if (!report.isWhole) throw new CommandError('the store is damaged, see above')
  },
  text(report) {
    if (report.type === 'checked') return storeReportText(report)
    let text = `rebuilt: ${report.rebuiltBlocks} blocks of queues, ${report.rebuiltRuns} runs of the key index; tables and queues are as of entry ${report.appliedIndex}\n`
    if (report.stoppedAt !== null)
      text += `entry ${report.stoppedAt} of the log is damaged: the running broker applies the rest after a peer has sent it the entry\n`
    if (report.leftBlocks + report.leftRuns > 0)
      text += `not rebuilt: ${report.leftBlocks} blocks of queues, ${report.leftRuns} runs of the key index, because their part of the log is damaged; the running broker rebuilds them after a peer has repaired its log\n`
    return text
  }
})

export const raftRestoreCommand = command({
  name: 'raftRestore',
  description:
    'Create a new group from one stopped broker of a group whose other disks are lost. Last resort: see docs/operating/raft.md.',
  example: '-p /var/lib/ledgermq/store -i n0 -a 10.0.0.11:40911',
  options: {
    ...PATH,
    selfId: required('i', 'Id of this broker in the group (dLegerSelfId).'),
    address: required('a', 'host:port of this broker in dLegerPeers.'),
    giveUp: flag(
      'g',
      'Discard the first damaged log entry and everything after it. Default: reject a damaged log.'
    ),
    confirm: flag('y', 'Proceed. Default: only report what would be done.')
  },
  async *run(context, options) {
    const { platform } = context
    const { storePathRootDir: directory, selfId, address: raftAddress } = options
    if (!/^\S+:\d+$/.test(raftAddress)) throw new CommandError(`-a ${raftAddress}: use host:port`)
    const progress = progressTo(context)
    const { planRestore, restoreGroup } = await loadStore()
    const plan = await planRestore({ platform, directory, progress })
    const { report: _, ...summary } = plan
    yield { type: 'plan' as const, ...summary }
    if (plan.cutFrom !== null && !options.giveUp) {
      throw new CommandError(
        `the log is damaged from entry ${plan.cutFrom} on: add -g to create the group from the entries before it`
      )
    }
    assertConfirmed(options)
    const logger = stderrLogger(context)
    const member = { platform, directory, logger, selfId, raftAddress }
    const group = await restoreGroup({ ...member, plan })
    const { clusterId, lastIndex, term } = group
    yield { type: 'created' as const, clusterId, selfId, lastIndex, term }
  },
  text: step =>
    step.type === 'plan'
      ? restorePlanText(step)
      : `Created group ${step.clusterId} with the single member ${step.selfId}; its log ends with entry ${step.lastIndex}, term ${step.term}.\n` +
        'Start this broker, then add the others with empty stores: mqadmin raftAddMember. Brokers with data of the old group are rejected.\n'
})

export const importStoreCommand = command({
  name: 'importStore',
  description:
    'Import messages, topics, groups and offsets of a stopped RocketMQ broker into the store of a new one: see docs/start/migration.md.',
  example: '-s /home/rocketmq/store -c /etc/ledgermq/broker.conf',
  options: {
    source: required('s', 'storePathRootDir of the RocketMQ broker. It is not modified.'),
    commitLog: value(
      'l',
      'Its storePathCommitLog or storePathDLedgerCommitLog; several directories separated by commas. Default: commitlog and dledger-* in <source>.'
    ),
    configFile: required(
      'c',
      'Configuration file of the new broker, which must be stopped and have no store yet.'
    ),
    all: flag('a', 'Compare all messages at the end. Default: a sample of each queue.'),
    confirm: flag('y', 'Proceed. Default: only report what would be done.')
  },
  async *run(context, options) {
    const { platform } = context
    const { source: root, configFile } = options
    const { settings, values } = await readBrokerConfig(context, configFile)
    const { selfId, peers, segmentBytes, rootDirectory: directory } = settings
    const self = peers.find(({ id }) => id === selfId)!
    const source = {
      platform,
      root,
      logDirectory: options.commitLog ?? undefined,
      access: { home: values.rocketmqHome, needsUsers: values.authenticationEnabled },
      progress: (part: ImportPart, percent: number) => context.progress(IMPORT_PARTS[part], percent)
    }
    const { assertNoStore } = await loadStore()
    const { importStore, planImport } = await loadMigration()
    await assertNoStore(platform.disk, directory)
    const plan = await planImport(source)
    yield { type: 'plan' as const, ...importSummary(plan) }
    assertConfirmed(options)
    const logger = stderrLogger(context)
    const raftAddress = `${self.host}:${self.port}`
    const depth = options.all ? 'all' : 'sample'
    const verification = await keepingOwner(directory, true, () =>
      importStore({ ...source, plan, logger, directory, segmentBytes, selfId, raftAddress, depth })
    )
    yield { type: 'verified' as const, verification }
    if (verification.differenceCount > 0)
      throw new CommandError(
        `${directory} differs from what RocketMQ would serve: delete it and resolve the cause, for example with the store of another replica, unless you accept these differences`
      )
    yield { type: 'imported' as const, directory, isMember: settings.part === 'member' }
  },
  text(step) {
    if (step.type === 'plan') return importPlanText(step)
    if (step.type === 'verified') return verifyText(step.verification)
    return `Imported everything into ${step.directory}. ${startText(step.isMember)}`
  }
})

export const exportStoreCommand = command({
  name: 'exportStore',
  description:
    'Export the data of a group to the RocketMQ broker that it replaced, so that this broker can start again: see docs/start/migration.md.',
  example: '-s /home/rocketmq/store -b 127.0.0.1:30911',
  options: {
    source: required('s', 'storePathRootDir of the RocketMQ broker, which must be stopped.'),
    commitLog: value(
      'l',
      'Its storePathCommitLog; several directories separated by commas. Default: <source>/commitlog.'
    ),
    brokerAddr: required('b', 'Leader of the group, as host:port.')
  },
  async *run(context, { source: root, commitLog, brokerAddr }) {
    const { platform } = context
    const { clock, network } = platform
    const { exportStore, RemoteBroker } = await loadMigration()
    const { RemotingClient } = await import('../../remoting/index.ts')
    const client = new RemotingClient({ clock, network, logger: silentLogger })
    try {
      const group = new RemoteBroker(brokerAddr, client, context.credentials)
      yield await exportStore({
        platform,
        root,
        logDirectory: commitLog ?? undefined,
        settings: await group.files(),
        status: () => group.status(),
        gaps: topic => group.gaps(topic),
        async *read(topic, queueId, offset) {
          // A queue that clients may not read fails the export only if it has new messages.
          const range = await group.range(topic, queueId)
          if (range === null || range.end > offset) yield* group.messages(topic, queueId, offset)
        }
      })
    } finally {
      await client.close()
    }
  },
  text: ({ messages, balances }) =>
    [
      ...balanceLines(balances, ['the group', 'RocketMQ']),
      `Added ${messages} messages, and all settings. Start the RocketMQ broker.\n`
    ].join('\n')
})

/** Preserves the owner of the store that this option names, even if root runs the command. */
function preservingStoreOwner<K extends string, V extends Record<K, string>>(
  option: K,
  inner: Command<unknown, V>
): Command<unknown, V> {
  const run: typeof inner.run = (context, options) =>
    emitted(emit =>
      keepingOwner(options[option], false, async () => {
        for await (const result of inner.run(context, options)) emit(result)
      })
    )
  return { ...inner, run }
}

export const STORE_COMMANDS: readonly Command[] = [
  backup,
  restore,
  checkBucket,
  preservingStoreOwner('storePathRootDir', checkStoreCommand),
  preservingStoreOwner('storePathRootDir', raftRestoreCommand),
  migrateCommand,
  importStoreCommand,
  preservingStoreOwner('source', exportStoreCommand)
]
