/** mqadmin backup and restore (docs/operating/backup.md). */
import { join } from 'node:path'
import {
  type Command,
  type CommandContext,
  CommandError,
  flag,
  parseTime,
  required,
  TIME_FORMATS,
  timeText,
  value,
  zonedTimeText
} from '../../admin/index.ts'
import type { LiveConfig, Settings } from '../../broker/index.ts'
import { Admin, isRejection } from '../../client/index.ts'
import { keepingOwner, reasonOf } from '../../platform/index.ts'
import { hostText, ResponseCode } from '../../protocol/index.ts'
import type { BackupOptions, BackupPlan, BackupSource, BackupTarget } from '../../store/index.ts'
import { readEnvironment } from '../startup/environment.ts'
import { assertConfirmed, loadStore, stderrLogger } from './storeAccess.ts'

const DAY_MS = 86_400_000
const MIB = 1024 * 1024
/** About a minute in total. */
const S3_RETRIES = 10
const LOCATION_HELP = 'a directory, or s3://bucket/path'

/**
 * Returns the location of one group's backups under `-d`. If that is the `objectStoreBucket` of
 * `config`, its endpoint and keys are used.
 */
async function openTarget(
  { args, io, platform }: CommandContext,
  group: string,
  config?: LiveConfig
): Promise<BackupTarget> {
  const root = args.required('d').replace(/\/+$/, '')
  const location = `${root}/${group}`
  if (location.startsWith('s3://')) {
    const { bucketOptions, S3Bucket } = await import('../../tiered/index.ts')
    const { clock } = platform
    const options =
      config && isTieredBucket(root, config) ? bucketOptions(config, clock) : { clock }
    return new S3Bucket({
      ...options,
      variables: name => io.env[name],
      location,
      retries: S3_RETRIES
    })
  }
  if (/^\w+:\/\//.test(location)) throw new CommandError(`-d ${location}: use ${LOCATION_HELP}`)
  const { folderTarget } = await loadStore()
  return folderTarget(platform.disk, location)
}

function isTieredBucket(location: string, { settings }: LiveConfig): boolean {
  return settings.tiered?.location.replace(/\/+$/, '') === location.replace(/\/+$/, '')
}

function sizeText(bytes: number): string {
  return `${(bytes / MIB).toFixed(1)} MiB`
}

const backup: Command = {
  name: 'backup',
  description:
    'Back up running broker groups: messages, topics, groups and offsets. Later runs are incremental.',
  options: [
    value('b', 'brokerAddr', 'member to copy from, host:port'),
    value('c', 'clusterName', 'copy every group of this cluster, from its leader'),
    required('d', 'directory', `${LOCATION_HELP}; each group gets a directory of its own there`),
    value('k', 'keepDays', 'then remove backups that are older (default: keep all)'),
    value(
      'l',
      'keepLast',
      'then remove all but this many backups; with -k, those that neither option retains'
    ),
    flag(
      'v',
      'verify',
      'Compare the checksums of all parts of earlier runs. Default: 1 GiB of them.'
    )
  ],
  oneOf: ['b', 'c'],
  async run(context) {
    const { args } = context
    const keepDays = args.integer('k', 0)
    if (args.has('k') && keepDays < 1) throw new CommandError('-k needs at least 1 day')
    const keepLast = args.integer('l', 0)
    if (args.has('l') && keepLast < 1) throw new CommandError('-l needs at least 1 backup')
    const keep = {
      keepMs: keepDays === 0 ? null : keepDays * DAY_MS,
      keepCount: keepLast === 0 ? null : keepLast
    }
    const brokers = await sourcesOf(context)
    let failures = 0
    for (const broker of brokers) {
      try {
        await backUp(context, broker, keep)
      } catch (error) {
        if (brokers.length === 1) throw error
        context.warn(`${broker}: ${reasonOf(error)}`)
        failures += 1
      }
    }
    if (failures > 0)
      throw new CommandError(`${failures} of ${brokers.length} groups were not backed up`)
  }
}

/** Returns the leader of each group, or else a follower, which has all committed entries. */
async function sourcesOf({ args, admin }: CommandContext): Promise<string[]> {
  const broker = args.get('b')
  if (broker !== null) return [broker]
  const groups = await admin.nameServers.clusterBrokers(args.required('c'))
  return groups.map(({ addresses }) => addresses.get(Math.min(...addresses.keys()))!)
}

async function backUp(
  context: CommandContext,
  broker: string,
  keep: Pick<BackupOptions, 'keepMs' | 'keepCount'>
): Promise<void> {
  const { takeBackup } = await loadStore()
  const { brokers } = context.admin
  const { group } = await brokers.raftStatus(broker)
  let createdMs = 0
  const source: BackupSource = {
    async make() {
      const backup = await brokers.makeBackup(broker)
      createdMs = backup.timeMs
      return backup
    },
    read: (snapshotId, name, offset, length) =>
      brokers.readBackup(broker, { snapshotId, name, offset, length })
  }
  const { point, allBytes, copiedBytes, repaired, removedPoints, oldest } = await takeBackup({
    source,
    target: await openTarget(context, group),
    ...keep,
    verifyAll: context.args.has('v'),
    progress: (done, all) => context.progress(`copying ${group}`, done, all)
  })
  if (repaired.length > 0)
    context.warn(
      `${group}: damaged parts of earlier runs were copied again: ${repaired.length}. ${repaired[0]}`
    )
  await brokers.backupDone(broker, createdMs).catch((error: unknown) => {
    // 0.1.0 brokers do not monitor backups.
    if (isRejection(error, ResponseCode.REQUEST_CODE_NOT_SUPPORTED)) return
    context.warn(
      `${group}: the backup is complete, but the group was not notified: ${reasonOf(error)}`
    )
  })
  const removed = removedPoints === 0 ? '' : `, removed old backups: ${removedPoints}`
  context.print(
    '%s%n',
    `${group}: everything up to ${timeText(point.timeMs)}, ${sizeText(allBytes)}, of which ${sizeText(copiedBytes)} were new${removed}. The oldest backup is from ${timeText(oldest.timeMs)}.`
  )
}

const restore: Command = {
  name: 'restore',
  description:
    'Create a new broker from a backup. It is the first member of a new group: see docs/operating/backup.md.',
  options: [
    required('d', 'directory', `the backup location, or objectStoreBucket: ${LOCATION_HELP}`),
    required(
      'c',
      'configFile',
      'Configuration file of the new broker, which must be stopped and have no store yet.'
    ),
    value('g', 'group', 'group to restore (default: dLegerGroup of the configuration file)'),
    value('t', 'time', `point in time to restore to: ${TIME_FORMATS} (default: the last backup)`),
    flag(
      'i',
      'ifNeeded',
      'Succeed without a change if the broker has a store, or if its group runs without it.'
    ),
    value(
      'm',
      'members',
      'with -i: size of the group. The broker accepts no writes until a majority of members have joined (default: it waits 30 s for one)'
    ),
    flag(
      'f',
      'force',
      'Restore although the name servers list a running leader of this brokerName.'
    ),
    flag('y', 'confirm', 'Proceed. Default: only report what would be done.')
  ],
  async run(context) {
    const { platform, args } = context
    const { openBrokerConfig } = await import('../startup/brokerConfig.ts')
    const configFile = args.required('c')
    const config = await openBrokerConfig(configFile, undefined, readEnvironment(), platform)
    const { settings } = config
    const { selfId, peers, raftGroup, rootDirectory: directory } = settings
    const self = peers.find(({ id }) => id === selfId)!
    const time = args.get('t')
    const untilMs = time === null ? null : parseTime(time)
    if (time !== null && untilMs === null)
      throw new CommandError(`"${time}" is not a valid time: use ${TIME_FORMATS}`)
    const skipReason = args.has('i') ? await reasonToSkip(context, settings) : null
    if (skipReason !== null) {
      context.write(`Nothing was restored: ${skipReason}.\n`)
      return
    }
    if (!args.has('i') && !args.has('f')) await assertGroupNotRunning(context, settings)
    const { folderToRestore } = await import('../../tiered/index.ts')
    const isTieredSource = isTieredBucket(args.required('d'), config)
    if (!isTieredSource && settings.tiered !== null && args.required('d').startsWith('s3://'))
      context.warn(
        `-d is not the objectStoreBucket of ${configFile}: its endpoint and keys are not used`
      )
    const open = (folder: string) => openTarget(context, folder, config)
    const sourceFolder = await folderToRestore(args.get('g') ?? raftGroup, untilMs, open)
    const target = await open(sourceFolder)
    const { assertNoStore, planBackupRestore, restoreBackup } = await loadStore()
    await assertNoStore(platform.disk, directory)
    const plan = await planBackupRestore(target, untilMs)
    context.write(planText(plan, sourceFolder, untilMs))
    // Only a tiered storage folder contains a slash.
    if (sourceFolder.includes('/') && plan.manifest.start.index > 0)
      context.write(
        `Older messages stay in the bucket${isTieredSource ? '' : ': the broker needs it as its objectStoreBucket'}.\n`
      )
    assertConfirmed(context)
    const { recordRestore } = await import('../../broker/index.ts')
    const isProvisional = args.has('i') && settings.part === 'member'
    await keepingOwner(directory, true, async () => {
      await recordRestore(platform.disk, directory, {
        restoredIndex: isProvisional ? plan.manifest.index : 0,
        restoredMembers: args.integer('m', settings.joins || peers.length > 1 ? 0 : 1)
      })
      await restoreBackup({
        platform,
        logger: stderrLogger(context),
        target,
        plan,
        directory,
        selfId,
        raftAddress: `${self.host}:${self.port}`,
        progress: (part, percent) =>
          context.progress(
            part === 'copying' ? 'copying' : 'building queues and key index',
            percent
          )
      })
    })
    context.write(
      `Restored into ${directory}. Start this broker${settings.part === 'member' ? ', then add the others with empty stores: mqadmin raftAddMember' : ''}.\n`
    )
  }
}

/**
 * Returns why a broker needs no restore, or null if it needs one. Rejects if no name server
 * responds: a restored store could replace a running group in the routes.
 */
async function reasonToSkip(
  { platform }: CommandContext,
  { rootDirectory, nameServers, brokerName, publicHost, listenPort }: Settings
): Promise<string | null> {
  if (await platform.disk.exists(join(rootDirectory, 'raft'))) return `${rootDirectory} has a store`
  if (nameServers.length === 0) return null
  const admin = new Admin({ nameServers: [...nameServers], platform })
  const responses = await Promise.allSettled(nameServers.map(at => admin.nameServers.clusters(at)))
  await admin.close()
  const known = responses.filter(response => response.status === 'fulfilled')
  if (known.length === 0)
    throw new CommandError(
      `no name server is reachable (${nameServers.join(', ')}), so ${brokerName} may be running: try again`
    )
  const own = hostText({ address: publicHost, port: listenPort })
  const other = known
    .flatMap(({ value }) => [...(value.brokers.get(brokerName)?.addresses.values() ?? [])])
    .find(address => address !== own)
  return other === undefined ? null : `${brokerName} is running at ${other}`
}

/** Rejects if the broker's name servers list a leader of its name that responds. */
async function assertGroupNotRunning(
  { platform }: CommandContext,
  { nameServers, brokerName, publicHost, listenPort }: Settings
): Promise<void> {
  if (nameServers.length === 0) return
  const own = hostText({ address: publicHost, port: listenPort })
  const admin = new Admin({ nameServers: [...nameServers], platform })
  const runningLeader = async (nameServer: string): Promise<string> => {
    const { brokers } = await admin.nameServers.clusters(nameServer)
    const addresses = brokers.get(brokerName)?.addresses
    const leader = addresses?.get(0)
    if (leader === undefined) throw new Error('no leader is listed')
    // The restored broker cannot start before this one has stopped and freed the address.
    if (leader === own && addresses!.size === 1) throw new Error('it is the broker to be replaced')
    // A dead machine stays listed for two minutes. A rejection also proves that it is alive.
    await admin.brokers.raftStatus(leader).catch((error: unknown) => {
      if (!isRejection(error, ResponseCode.NO_PERMISSION)) throw error
    })
    return leader
  }
  const leader = await Promise.any(nameServers.map(runningLeader)).catch(() => null)
  await admin.close()
  if (leader !== null)
    throw new CommandError(
      `${brokerName} is running at ${leader}, and the restored broker would be a second log under its name. Stop that group, or set another brokerName or namesrvAddr. To restore now and start later, add -f`
    )
}

function planText({ manifest, timeMs }: BackupPlan, group: string, untilMs: number | null): string {
  const { start, index } = manifest
  const text = `${group} as of ${zonedTimeText(timeMs)}: entries ${start.index + 1} to ${index}\n`
  if (untilMs === null || untilMs === timeMs) return text
  return `${text}Entries between this backup and the next one were deleted before they were copied: nothing closer to ${zonedTimeText(untilMs)} can be restored.\n`
}

export const BACKUP_COMMANDS: readonly Command[] = [backup, restore]
