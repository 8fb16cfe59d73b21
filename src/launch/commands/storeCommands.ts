/** Commands of mqadmin for the files of a stopped broker. */
import {
  type Command,
  type CommandContext,
  CommandError,
  flag,
  required,
  value
} from '../../admin/index.ts'
import type { ImportPart } from '../../migration/index.ts'
import { keepingOwner, silentLogger } from '../../platform/index.ts'
import type { CheckPart } from '../../store/index.ts'
import { readEnvironment } from '../startup/environment.ts'
import { BACKUP_COMMANDS } from './backupCommands.ts'
import { checkBucket } from './checkBucket.ts'
import { migrateCommand } from './migrateCommand.ts'
import { verifyText } from './migrateText.ts'
import { assertConfirmed, loadMigration, loadStore, stderrLogger } from './storeAccess.ts'
import { importPlanText, restorePlanText, storeReportText } from './storeReport.ts'

const path = required(
  'p',
  'storePathRootDir',
  'storePathRootDir of the broker, which must be stopped.'
)

function progressTo(context: CommandContext): (part: CheckPart, percent: number) => void {
  return (part, percent) => context.progress(`reading the ${part}`, percent)
}

const IMPORT_PARTS: Readonly<Record<ImportPart, string>> = {
  reading: "reading RocketMQ's log",
  writing: 'writing the new log',
  queues: 'building queues and key index',
  verifying: 'comparing both stores'
}

const checkStoreCommand: Command = {
  name: 'checkStore',
  description:
    'Check the whole store of a stopped broker. Reports damage, and what a start would do about it.',
  options: [
    path,
    flag('r', 'rebuild', 'Rebuild damaged queues and key index from the log.'),
    flag(
      'a',
      'all',
      'With -r: discard queues, key index and tables, and rebuild them all. Needs a log that still has its first entry.'
    )
  ],
  async run(context) {
    const { platform, args } = context
    const directory = args.required('p')
    if (args.has('a') && !args.has('r')) throw new CommandError('-a needs -r: specify both')
    const { checkStore, rebuildStore } = await loadStore()
    if (args.has('r')) {
      const report = await rebuildStore({
        platform,
        logger: stderrLogger(context),
        directory,
        everything: args.has('a'),
        progress: (index, last) => context.progress('applying the log', index, last)
      })
      context.write(
        `rebuilt: ${report.rebuiltBlocks} blocks of queues, ${report.rebuiltRuns} runs of the key index; tables and queues are as of entry ${report.appliedIndex}\n`
      )
      if (report.stoppedAt !== null) {
        context.write(
          `entry ${report.stoppedAt} of the log is damaged: the running broker applies the rest after a peer has sent it the entry\n`
        )
      }
      if (report.leftBlocks + report.leftRuns > 0) {
        context.write(
          `not rebuilt: ${report.leftBlocks} blocks of queues, ${report.leftRuns} runs of the key index, because their part of the log is damaged; the running broker rebuilds them after a peer has repaired its log\n`
        )
      }
    }
    const report = await checkStore({ platform, directory, progress: progressTo(context) })
    context.write(storeReportText(report))
    if (!report.isWhole) throw new CommandError('the store is damaged, see above')
  }
}

const raftRestoreCommand: Command = {
  name: 'raftRestore',
  description:
    'Create a new group from one stopped broker of a group whose other disks are lost. Last resort: see docs/operating/raft.md.',
  options: [
    path,
    required('i', 'selfId', 'Id of this broker in the group (dLegerSelfId).'),
    required('a', 'address', 'host:port of this broker in dLegerPeers.'),
    flag(
      'g',
      'giveUp',
      'Discard the first damaged log entry and everything after it. Default: reject a damaged log.'
    ),
    flag('y', 'confirm', 'Proceed. Default: only report what would be done.')
  ],
  async run(context) {
    const { platform, args } = context
    const directory = args.required('p')
    const selfId = args.required('i')
    const raftAddress = args.required('a')
    if (!/^\S+:\d+$/.test(raftAddress)) throw new CommandError(`-a ${raftAddress}: use host:port`)
    const progress = progressTo(context)
    const { planRestore, restoreGroup } = await loadStore()
    const plan = await planRestore({ platform, directory, progress })
    context.write(restorePlanText(plan))
    if (plan.cutFrom !== null && !args.has('g')) {
      throw new CommandError(
        `the log is damaged from entry ${plan.cutFrom} on: add -g to create the group from the entries before it`
      )
    }
    assertConfirmed(context)
    const logger = stderrLogger(context)
    const group = await restoreGroup({ platform, directory, logger, selfId, raftAddress, plan })
    context.write(
      `Created group ${group.clusterId} with the single member ${selfId}; its log ends with entry ${group.lastIndex}, term ${group.term}.\n` +
        'Start this broker, then add the others with empty stores: mqadmin raftAddMember. Brokers with data of the old group are rejected.\n'
    )
  }
}

const importStoreCommand: Command = {
  name: 'importStore',
  description:
    'Import messages, topics, groups and offsets of a stopped RocketMQ broker into the store of a new one: see docs/start/migration.md.',
  options: [
    required('s', 'source', 'storePathRootDir of the RocketMQ broker. It is not modified.'),
    value(
      'l',
      'commitLog',
      'Its storePathCommitLog or storePathDLedgerCommitLog; several directories separated by commas. Default: commitlog and dledger-* in <source>.'
    ),
    required(
      'c',
      'configFile',
      'Configuration file of the new broker, which must be stopped and have no store yet.'
    ),
    flag('a', 'all', 'Compare all messages at the end. Default: a sample of each queue.'),
    flag('y', 'confirm', 'Proceed. Default: only report what would be done.')
  ],
  async run(context) {
    const { platform, args } = context
    const root = args.required('s')
    const { openBrokerConfig } = await import('../startup/brokerConfig.ts')
    const configFile = args.required('c')
    const environment = readEnvironment()
    const { settings, values } = await openBrokerConfig(
      configFile,
      undefined,
      environment,
      platform
    )
    const { selfId, peers, segmentBytes, rootDirectory: directory } = settings
    const self = peers.find(({ id }) => id === selfId)!
    const source = {
      platform,
      root,
      logDirectory: args.get('l') ?? undefined,
      access: { home: values.rocketmqHome, needsUsers: values.authenticationEnabled },
      progress: (part: ImportPart, percent: number) => context.progress(IMPORT_PARTS[part], percent)
    }
    const { assertNoStore } = await loadStore()
    const { importStore, planImport } = await loadMigration()
    await assertNoStore(platform.disk, directory)
    const plan = await planImport(source)
    context.write(importPlanText(plan))
    assertConfirmed(context)
    const logger = stderrLogger(context)
    const raftAddress = `${self.host}:${self.port}`
    const depth = args.has('a') ? 'all' : 'sample'
    const verification = await keepingOwner(directory, true, () =>
      importStore({ ...source, plan, logger, directory, segmentBytes, selfId, raftAddress, depth })
    )
    context.show({ verification }, () => verifyText(verification))
    if (verification.differenceCount > 0)
      throw new CommandError(
        `${directory} differs from what RocketMQ would serve: delete it and resolve the cause, for example with the store of another replica, unless you accept these differences`
      )
    context.write(
      `Imported everything into ${directory}. Start this broker${settings.part === 'member' ? ', then add the others with empty stores: mqadmin raftAddMember' : ''}.\n`
    )
  }
}

const exportStoreCommand: Command = {
  name: 'exportStore',
  description:
    'Export the data of a group to the RocketMQ broker that it replaced, so that this broker can start again: see docs/start/migration.md.',
  options: [
    required('s', 'source', 'storePathRootDir of the RocketMQ broker, which must be stopped.'),
    value(
      'l',
      'commitLog',
      'Its storePathCommitLog; several directories separated by commas. Default: <source>/commitlog.'
    ),
    required('b', 'brokerAddr', 'Leader of the group, as host:port.')
  ],
  async run(context) {
    const { platform, args } = context
    const { clock, network } = platform
    const root = args.required('s')
    const { exportStore, RemoteBroker } = await loadMigration()
    const { RemotingClient } = await import('../../remoting/index.ts')
    const client = new RemotingClient({ clock, network, logger: silentLogger })
    try {
      const group = new RemoteBroker(args.required('b'), client, context.credentials)
      const messages = await exportStore({
        platform,
        root,
        logDirectory: args.get('l') ?? undefined,
        settings: await group.files(),
        async *read(topic, queueId, offset) {
          // A queue that clients may not read fails the export only if it has new messages.
          const range = await group.range(topic, queueId)
          if (range === null || range.end > offset) yield* group.messages(topic, queueId, offset)
        }
      })
      context.write(`Added ${messages} messages, and all settings. Start the RocketMQ broker.\n`)
    } finally {
      await client.close()
    }
  }
}

/** Preserves the owner of the store that this option names, even if root runs the command. */
function preservingStoreOwner(option: string, command: Command): Command {
  return {
    ...command,
    run: context =>
      keepingOwner(context.args.required(option), false, async () => command.run(context))
  }
}

export const STORE_COMMANDS: readonly Command[] = [
  ...BACKUP_COMMANDS,
  checkBucket,
  preservingStoreOwner('p', checkStoreCommand),
  preservingStoreOwner('p', raftRestoreCommand),
  migrateCommand,
  importStoreCommand,
  preservingStoreOwner('s', exportStoreCommand)
]
