/** mqadmin backup and restore (docs/operating/backup.md). */
import { join } from 'node:path'
import {
  type CommandContext,
  CommandError,
  command,
  diagnose,
  flag,
  integer,
  nullOn,
  oneOf,
  parseTime,
  required,
  TIME_FORMATS,
  timeText,
  value,
  zonedTimeText
} from '../../admin/index.ts'
import type { LiveConfig, Settings } from '../../broker/index.ts'
import { Admin, anyAddress } from '../../client/index.ts'
import { keepingOwner, reasonOf } from '../../platform/index.ts'
import { hostText, ResponseCode } from '../../protocol/index.ts'
import type { BackupOptions, BackupSource, BackupTarget } from '../../store/index.ts'
import { clearSecretsText, openSecrets } from './backupPasswords.ts'
import { mib } from './migrateText.ts'
import {
  assertConfirmed,
  loadStore,
  readBrokerConfig,
  startText,
  stderrLogger
} from './storeAccess.ts'

const DAY_MS = 86_400_000
/** About a minute in total. */
const S3_RETRIES = 10
const LOCATION_HELP = 'a directory, or s3://bucket/path'

/**
 * Returns the location of one group's backups under `-d`. If that is the `objectStoreBucket` of
 * `config`, its endpoint and keys are used.
 */
async function openTarget(
  { io, platform }: CommandContext,
  directory: string,
  group: string,
  config?: LiveConfig
): Promise<BackupTarget> {
  const root = directory.replace(/\/+$/, '')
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

export const backup = command({
  name: 'backup',
  description:
    'Back up running broker groups: messages, topics, groups and offsets. Later runs are incremental.',
  example: '-c RaftCluster -d /var/backups/ledgermq -l 7',
  options: {
    ...oneOf({
      brokerAddr: value('b', 'member to copy from, host:port'),
      clusterName: value('c', 'copy every group of this cluster, from its leader')
    }),
    directory: required('d', `${LOCATION_HELP}; each group gets a directory of its own there`),
    keepDays: value('k', 'then remove backups that are older (default: keep all)', integer),
    keepLast: value(
      'l',
      'then remove all but this many backups; with -k, those that neither option retains',
      integer
    ),
    verify: flag('v', 'Compare the checksums of all parts of earlier runs. Default: 1 GiB of them.')
  },
  async *run(context, { keepDays, keepLast: keepCount, verify: verifyAll, directory, ...target }) {
    if (keepDays !== null && keepDays < 1) throw new CommandError('-k needs at least 1 day')
    if (keepCount !== null && keepCount < 1) throw new CommandError('-l needs at least 1 backup')
    const how = { keepMs: keepDays === null ? null : keepDays * DAY_MS, keepCount, verifyAll }
    // The leader of each group, or else a follower, which has all committed entries.
    const brokers =
      target.brokerAddr === null
        ? (await context.groups(target.clusterName)).map(group => anyAddress(group)!)
        : [target.brokerAddr]
    let failures = 0
    for (const broker of brokers) {
      try {
        yield await backUp(context, broker, directory, how)
      } catch (error) {
        if (brokers.length === 1) throw error
        context.omissions.failed(broker, error)
        failures += 1
      }
    }
    if (failures > 0)
      throw new CommandError(`${failures} of ${brokers.length} groups were not backed up`)
  },
  text({ group, timeMs, allBytes, copiedBytes, removedBackups, oldestMs }) {
    const removed = removedBackups === 0 ? '' : `, removed old backups: ${removedBackups}`
    return `${group}: everything up to ${timeText(timeMs)}, ${mib(allBytes)}, of which ${mib(copiedBytes)} were new${removed}. The oldest backup is from ${timeText(oldestMs)}.\n`
  }
})

async function backUp(
  context: CommandContext,
  broker: string,
  directory: string,
  how: Pick<BackupOptions, 'keepMs' | 'keepCount' | 'verifyAll'>
) {
  const { takeBackup } = await loadStore()
  const { brokers } = context.admin
  const { group } = await brokers.raftStatus(broker)
  let createdMs = 0
  const source: BackupSource = {
    async make() {
      const backup = await brokers.makeBackup(broker)
      createdMs = backup.timeMs
      if (backup.warning !== '') context.warn(`${group}: ${backup.warning}`)
      return backup
    },
    read: (snapshotId, name, offset, length) =>
      brokers.readBackup(broker, { snapshotId, name, offset, length })
  }
  const report = await takeBackup({
    source,
    target: await openTarget(context, directory, group),
    ...how,
    progress: (done, all) => context.progress(`copying ${group}`, done, all)
  })
  const { point, allBytes, copiedBytes, repaired, clearSecrets, removedPoints, oldest } = report
  if (clearSecrets.length > 0)
    context.warn(`${group}: ${clearSecretsText(clearSecrets, broker, directory)}`)
  if (repaired.length > 0)
    context.warn(
      `${group}: damaged parts of earlier runs were copied again: ${repaired.length}. ${repaired[0]}`
    )
  await brokers.backupDone(broker, createdMs).catch((error: unknown) => {
    context.warn(
      `${group}: the backup is complete, but the group was not notified: ${reasonOf(error)}`
    )
  })
  const [timeMs, oldestMs] = [point.timeMs, oldest.timeMs]
  return { group, timeMs, allBytes, copiedBytes, removedBackups: removedPoints, oldestMs }
}

export const restore = command({
  name: 'restore',
  description:
    'Create a new broker from a backup. It is the first member of a new group: see docs/operating/backup.md.',
  example: '-d /var/backups/ledgermq -c /etc/ledgermq/broker.conf',
  options: {
    directory: required('d', `the backup location, or objectStoreBucket: ${LOCATION_HELP}`),
    configFile: required(
      'c',
      'Configuration file of the new broker, which must be stopped and have no store yet.'
    ),
    group: value('g', 'group to restore (default: dLegerGroup of the configuration file)'),
    time: value('t', `point in time to restore to: ${TIME_FORMATS} (default: the last backup)`),
    ifNeeded: flag(
      'i',
      'Succeed without a change if the broker has a store, or if its group runs without it.'
    ),
    members: value(
      'm',
      'with -i: size of the group. The broker accepts no writes until a majority of members have joined (default: it waits 30 s for one)',
      integer
    ),
    passwordFile: value(
      '',
      "file with a super user's password at the time of the backup, if the configuration file has none; - reads standard input"
    ),
    withoutPasswords: flag(
      '',
      'Restore although passwords cannot be decrypted. Their users are lost, but no message is.'
    ),
    force: flag('f', 'Restore although the name servers list a running leader of this brokerName.'),
    confirm: flag('y', 'Proceed. Default: only report what would be done.')
  },
  async *run(context, options) {
    const { platform } = context
    const { directory: location, configFile, time, ifNeeded } = options
    const config = await readBrokerConfig(context, configFile)
    const { settings } = config
    const { selfId, peers, raftGroup, rootDirectory: directory } = settings
    const self = peers.find(({ id }) => id === selfId)!
    const untilMs = time === null ? null : parseTime(time)
    if (time !== null && untilMs === null)
      throw new CommandError(`"${time}" is not a valid time: use ${TIME_FORMATS}`)
    const skipReason = ifNeeded ? await reasonToSkip(context, settings) : null
    if (skipReason !== null) return yield { type: 'skipped' as const, reason: skipReason }
    if (!ifNeeded && !options.force) await assertGroupNotRunning(context, settings)
    const { folderToRestore } = await import('../../tiered/index.ts')
    const isTieredSource = isTieredBucket(location, config)
    if (!isTieredSource && settings.tiered !== null && location.startsWith('s3://'))
      context.warn(
        `-d is not the objectStoreBucket of ${configFile}: its endpoint and keys are not used`
      )
    const open = (folder: string) => openTarget(context, location, folder, config)
    const sourceFolder = await folderToRestore(options.group ?? raftGroup, untilMs, open)
    const target = await open(sourceFolder)
    const { assertNoStore, planBackupRestore, restoreBackup } = await loadStore()
    await assertNoStore(platform.disk, directory)
    const plan = await planBackupRestore(target, untilMs)
    const { moved = [] } = plan.manifest
    yield {
      type: 'plan' as const,
      folder: sourceFolder,
      timeMs: plan.timeMs,
      requestedMs: untilMs,
      firstIndex: plan.manifest.start.index + 1,
      lastIndex: plan.manifest.index,
      movedFiles: moved.length,
      movedBytes: moved.reduce((sum, { bytes }) => sum + bytes, 0),
      // Only a tiered storage folder contains a slash.
      hasOlderInBucket: sourceFolder.includes('/') && plan.manifest.start.index > 0,
      isBucketConfigured: isTieredSource
    }
    const secrets = await openSecrets(context, { target, plan, config }, options)
    assertConfirmed(options)
    const { recordRestore, writeRestoredSecrets } = await import('../../broker/index.ts')
    const isProvisional = ifNeeded && settings.part === 'member'
    await keepingOwner(directory, true, async () => {
      await recordRestore(platform.disk, directory, {
        restoredIndex: isProvisional ? plan.manifest.index : 0,
        restoredMembers: options.members ?? (settings.joins || peers.length > 1 ? 0 : 1)
      })
      await writeRestoredSecrets(platform.disk, directory, secrets)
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
    yield { type: 'restored' as const, directory, isMember: settings.part === 'member' }
  },
  text(step) {
    if (step.type === 'skipped') return `Nothing was restored: ${step.reason}.\n`
    if (step.type === 'restored')
      return `Restored into ${step.directory}. ${startText(step.isMember)}`
    const { folder, timeMs, requestedMs, firstIndex, lastIndex } = step
    let text = `${folder} as of ${zonedTimeText(timeMs)}: entries ${firstIndex} to ${lastIndex}\n`
    if (step.movedFiles > 0)
      text += `Older messages that were moved out of the log: ${mib(step.movedBytes)} in ${step.movedFiles} files.\n`
    if (requestedMs !== null && requestedMs !== timeMs)
      text += `Entries between this backup and the next one were deleted before they were copied: nothing closer to ${zonedTimeText(requestedMs)} can be restored.\n`
    if (step.hasOlderInBucket)
      text += `Older messages stay in the bucket${step.isBucketConfigured ? '' : ': the broker needs it as its objectStoreBucket'}.\n`
    return text
  }
})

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
  const reasons = responses.flatMap(each =>
    each.status === 'rejected' ? reasonOf(each.reason) : []
  )
  if (known.length === 0)
    throw new CommandError(
      `no name server is reachable (${reasons.join('; ')}), so ${brokerName} may be running: try again`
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
    await admin.brokers.raftStatus(leader).catch(nullOn(ResponseCode.NO_PERMISSION))
    return leader
  }
  let failure = ''
  const leader = await Promise.any(nameServers.map(runningLeader)).catch(
    ({ errors }: AggregateError) => {
      failure = errors.map(reasonOf).join('; ')
      return null
    }
  )
  await admin.close()
  const { kind } = await diagnose(platform, failure)
  if (kind === 'untrusted' || kind === 'denied')
    throw new CommandError(`${brokerName} may be running (${failure}). To restore anyway, add -f`)
  if (leader !== null)
    throw new CommandError(
      `${brokerName} is running at ${leader}, and the restored broker would be a second log under its name. Stop that group, or set another brokerName or namesrvAddr. To restore now and start later, add -f`
    )
}
