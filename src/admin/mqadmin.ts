import { ClientError, isRejection } from '../client/index.ts'
import { fileProblem, type Platform, printableBlock, reasonOf } from '../platform/index.ts'
import { ResponseCode } from '../protocol/index.ts'
import * as access from './access/accessCommands.ts'
import { auditTrail } from './access/auditCommand.ts'
import * as auth from './access/authCommands.ts'
import { raftCertificates } from './access/certificateCommand.ts'
import * as quotas from './access/quotaCommands.ts'
import { secretsStatus } from './access/secretsCommand.ts'
import { apply, exportCommand } from './apply/applyCommands.ts'
import * as lists from './apply/listCommands.ts'
import { type Command, CommandContext, type Invocation } from './cli/command.ts'
import { completion } from './cli/completion.ts'
import {
  accountOf,
  clusterWith,
  contextCommand,
  currentCluster,
  type NamedCluster,
  platformFor
} from './cli/contexts.ts'
import { readToolCredentials } from './cli/credentials.ts'
import { diagnose } from './cli/diagnosis.ts'
import { CommandError, UsageError } from './cli/errors.ts'
import type { CommandIo } from './cli/io.ts'
import { NAME_SERVERS, readOptions, specsOf } from './cli/options.ts'
import { printJson, printText, type ResultListener } from './cli/output.ts'
import { parseArguments } from './cli/parse.ts'
import { remediesFor } from './cli/remedies.ts'
import { suggestionsFor } from './cli/suggestions.ts'
import {
  EVERYDAY_HELP,
  helpText,
  LEDGERMQ_OPTIONS,
  overviewText,
  type Sections,
  usageText
} from './cli/usage.ts'
import { bench } from './cluster/benchCommand.ts'
import * as brokers from './cluster/brokerCommands.ts'
import { check } from './cluster/checkCommand.ts'
import * as cluster from './cluster/clusterCommands.ts'
import * as exports from './cluster/exportCommands.ts'
import { upgradeFeatureLevel } from './cluster/featureLevelCommand.ts'
import * as ha from './cluster/haCommands.ts'
import * as members from './cluster/memberCommands.ts'
import * as nameServers from './cluster/nameServerCommands.ts'
import { raftStatus } from './cluster/raftCommands.ts'
import { report } from './cluster/reportCommand.ts'
import { raftCaughtUp, raftMayStop } from './cluster/restartCommands.ts'
import * as roundTrips from './cluster/roundTripCommands.ts'
import * as servers from './cluster/serverCommands.ts'
import { siteFailback, siteTakeOver } from './cluster/siteCommands.ts'
import * as statistics from './cluster/statisticsCommands.ts'
import { explainCode } from './codes/explainCommand.ts'
import { drainBrokerGroup } from './drain/drainCommand.ts'
import { setConsumeMode } from './groups/consumeModeCommand.ts'
import { consumerStatus } from './groups/consumerStatusCommand.ts'
import * as groups from './groups/groupCommands.ts'
import * as keys from './groups/keyCommands.ts'
import { startMonitoring } from './groups/monitorCommand.ts'
import * as offsets from './groups/offsetCommands.ts'
import { consumerProgress } from './groups/progressCommand.ts'
import * as protection from './groups/protectionCommands.ts'
import { clearSkippedMessages } from './groups/skippedCommand.ts'
import { init } from './init/initCommand.ts'
import { consumeMessage } from './messages/consumeCommand.ts'
import { copyMessages } from './messages/copyCommand.ts'
import { discardDeadLetters } from './messages/discardCommand.ts'
import * as jobs from './messages/jobCommands.ts'
import * as messages from './messages/messageQueries.ts'
import * as prints from './messages/printCommands.ts'
import * as remedies from './messages/remedyCommands.ts'
import { replayMessages } from './messages/replayCommand.ts'
import { resendDeadLetters } from './messages/resendCommand.ts'
import { sendMessage } from './messages/sendCommand.ts'
import { queryMsgTraceById } from './messages/traceCommand.ts'
import { abandonedTransactions } from './messages/transactionCommand.ts'
import * as lite from './topics/liteCommands.ts'
import { getNamespaces, setNamespaces } from './topics/namespaceCommands.ts'
import { setRetention } from './topics/retentionCommands.ts'
import { spreadTopics } from './topics/spreadCommand.ts'
import * as staticTopics from './topics/staticTopicCommands.ts'
import * as topics from './topics/topicCommands.ts'
import * as topicQueries from './topics/topicQueries.ts'

const HELP = /^(-h|-{0,2}help)$/i
const LOCAL_NAME_SERVER = '127.0.0.1:9876'

/** Commands by subject, as `mqadmin help` lists them. */
const SECTIONS: Sections = {
  'Health and diagnosis': [
    check,
    cluster.clusterList,
    raftStatus,
    servers.listServers,
    servers.retireServer,
    brokers.brokerStatus,
    statistics.statsAll,
    explainCode,
    report,
    startMonitoring,
    exports.exportMetrics
  ],
  Topics: [
    topicQueries.topicList,
    topics.updateTopic,
    topics.deleteTopic,
    topicQueries.topicStatus,
    topicQueries.topicRoute,
    topicQueries.topicClusterList,
    topics.updateTopicPerm,
    setRetention,
    lists.updateTopicList,
    topics.updateOrderConf,
    staticTopics.updateStaticTopic,
    staticTopics.remappingStaticTopic
  ],
  'Consumer groups and clients': [
    consumerProgress,
    groups.updateSubGroup,
    groups.deleteSubGroup,
    groups.getConsumerConfig,
    lists.updateSubGroupList,
    setConsumeMode,
    offsets.resetOffsetByTime,
    offsets.skipAccumulatedMessage,
    offsets.cloneGroupOffset,
    protection.protectBacklog,
    protection.releaseBacklog,
    clearSkippedMessages,
    getNamespaces,
    setNamespaces,
    groups.consumerConnection,
    consumerStatus,
    brokers.brokerConsumeStats,
    topicQueries.allocateMQ,
    groups.producerConnection,
    groups.producers
  ],
  'Sending and finding messages': [
    sendMessage,
    consumeMessage,
    messages.queryMsgByKey,
    messages.queryMsgById,
    messages.queryMsgByUniqueKey,
    messages.queryMsgByOffset,
    queryMsgTraceById,
    prints.printMsg,
    prints.printMsgByQueue,
    statistics.queryCq,
    copyMessages,
    replayMessages
  ],
  'Failed, stuck and scheduled messages': [
    resendDeadLetters,
    discardDeadLetters,
    remedies.retryMessage,
    remedies.skipMessage,
    remedies.abortMessage,
    remedies.resendMessage,
    keys.retryKey,
    keys.skipKey,
    keys.rewindKey,
    abandonedTransactions,
    jobs.cancelMessage,
    jobs.deliverMessageNow,
    jobs.listRepeatingJobs,
    jobs.removeRepeatingJob
  ],
  'Lite topics': [
    lite.getBrokerLiteInfo,
    lite.getParentTopicInfo,
    lite.getLiteTopicInfo,
    lite.getLiteClientInfo,
    lite.getLiteGroupInfo,
    lite.triggerLiteDispatch
  ],
  Settings: [
    init,
    contextCommand,
    apply,
    exportCommand,
    brokers.getBrokerConfig,
    brokers.updateBrokerConfig,
    nameServers.getNamesrvConfig,
    nameServers.updateNamesrvConfig,
    nameServers.updateKvConfig,
    nameServers.deleteKvConfig,
    exports.exportConfigs,
    exports.exportMetadata,
    upgradeFeatureLevel,
    lite.switchTimerEngine
  ],
  'Users, policies and quotas': [
    auth.createUser,
    auth.updateUser,
    auth.deleteUser,
    auth.getUser,
    auth.listUser,
    auth.copyUser,
    auth.createAcl,
    auth.updateAcl,
    auth.deleteAcl,
    auth.getAcl,
    auth.listAcl,
    auth.copyAcl,
    quotas.updateQuota,
    quotas.deleteQuota,
    quotas.listQuota
  ],
  'Accounts of RocketMQ 4': [
    access.updateAclConfig,
    access.deleteAclConfig,
    access.clusterAclConfigVersion,
    access.updateGlobalWhiteAddr
  ],
  'Audit and secrets': [
    auditTrail,
    auth.confirmRevocations,
    secretsStatus,
    auth.renewMemberKey,
    raftCertificates
  ],
  'Members and failover': [
    members.raftAddMember,
    members.raftPromote,
    members.raftUpdateMember,
    members.raftRemoveMember,
    members.raftTransferLeader,
    raftMayStop,
    raftCaughtUp,
    members.raftForceRecover,
    members.raftWriteOff,
    ha.haStatus,
    ha.getBrokerEpoch,
    siteTakeOver,
    siteFailback
  ],
  'Adding and removing brokers': [
    spreadTopics,
    drainBrokerGroup,
    nameServers.removeBrokerGroup,
    nameServers.wipeWritePerm,
    nameServers.addWritePerm,
    brokers.addBroker,
    brokers.removeBroker
  ],
  Speed: [bench, roundTrips.clusterRT, roundTrips.checkMsgSendRT, roundTrips.sendMsgStatus],
  'Disk space': [brokers.deleteExpiredCommitLog, brokers.cleanExpiredCQ, brokers.cleanUnusedTopic]
}

export const COMMANDS: readonly Command[] = Object.values(SECTIONS).flat()

/**
 * Runs a command line without the program's name. Resolves to the exit status: 0 on success, else 1
 * with one sentence on stderr. Never rejects. `more` are further commands, listed last.
 */
export async function runMqadmin(
  argv: readonly string[],
  io: CommandIo,
  more: readonly Command[] = []
): Promise<number> {
  const commands = [...COMMANDS, ...more, completion]
  const [name, ...words] = argv
  // Scripts parse RocketMQ's list, which has this one heading.
  if (name === undefined)
    return show(overviewText({ 'The most commonly used mqadmin commands are': commands }), io)
  if (HELP.test(name)) {
    const [subject = '-'] = words
    if (!subject.startsWith('-')) return await runMqadmin([subject, '--help'], io, more)
    const all = { ...SECTIONS, 'Backups, stores and migration': more, Shell: [completion] }
    return show(name.startsWith('-') ? EVERYDAY_HELP : overviewText(all), io)
  }
  const command = find(commands, name)
  if (command === undefined) return unknown(commands, argv, io)
  try {
    return await runCommand(command, words, io, { commands })
  } catch (error) {
    if ((error as Error).cause instanceof UsageError) io.stdout(usageText(command))
    io.stderr(`mqadmin ${command.name}: ${printableBlock(reasonOf(error))}\n`)
    return command.failureStatus ?? 1
  }
}

/**
 * Runs a command with the words that follow its name, and prints its results. Resolves to the exit
 * status, or rejects with a CommandError of one sentence.
 */
export async function runCommand(
  command: Command,
  argv: readonly string[],
  io: CommandIo,
  { commands = COMMANDS, onResult }: { commands?: readonly Command[]; onResult?: ResultListener }
): Promise<number> {
  let context: CommandContext | null = null
  try {
    const words = parseArguments(command, argv)
    if (words === null) return show(helpText(command), io)
    const { format, ...common } = readOptions({ ...NAME_SERVERS, ...LEDGERMQ_OPTIONS }, words)
    if (format !== null && format !== 'json') throw new UsageError('--format can be json only')
    // A restored backup has no context, but it has the same accounts and TLS as the destination
    // cluster.
    const destination = command === copyMessages ? String(words.get('destination')) : ''
    // `context` contacts no server, and saves the TLS of the environment.
    const caller = command === contextCommand ? { ...io, credentials: {} } : io
    const { specified, platform, ...access } = await accessOf(common, destination, caller)
    // A command that specifies its broker needs no name server: none may be left after a disaster.
    const hasBroker = specsOf(command.options).some(o => o.short === 'b' && words.has(o.long))
    const nameServers = specified.trim() === '' && hasBroker ? LOCAL_NAME_SERVER : specified
    const invocation = { nameServers, ...access, isJson: format !== null, commands }
    context = new CommandContext({ ...io, platform }, invocation)
    const options = readOptions(command.options, words)
    if (format === null) await printText(context, command, options, onResult)
    else await printJson(context, command, options)
    return context.status
  } catch (error) {
    const mistake = context === null ? null : await brokerAsNameServer(error, context)
    const text = mistake ?? sentence(error)
    const omitted = context?.omissions.take().filter(each => !text.includes(each)) ?? []
    const whole = [text, ...omitted].join('; ')
    const isExplained = context === null || mistake !== null
    throw new CommandError(isExplained ? whole : await explain(whole, error, context!), {
      cause: error
    })
  } finally {
    await context?.close()
  }
}

/**
 * Returns how a command reaches its cluster: as the caller says, else as the named context does,
 * else as the environment does, else as the context with the same name servers does, else with the
 * account of conf/tools.yml. With `-n`, only `--context` names a context.
 */
async function accessOf(
  { namesrvAddr, context }: { namesrvAddr: string | null; context: string | null },
  destination: string,
  io: CommandIo
): Promise<
  { specified: string; platform: Platform } & Pick<Invocation, 'credentials' | 'context'>
> {
  const isNamed = io.credentials === undefined && (namesrvAddr === null || context !== null)
  const named = isNamed ? await currentCluster(io, context) : null
  const specified = namesrvAddr ?? named?.nameServers ?? io.env['NAMESRV_ADDR'] ?? ''
  if (io.credentials !== undefined)
    return { specified, credentials: io.credentials, platform: io.platform }
  const cluster =
    named ?? (await clusterWith(io, specified)) ?? (await clusterWith(io, destination))
  const unless = (isInEnvironment: boolean): NamedCluster | null =>
    isInEnvironment ? named : cluster
  return {
    specified,
    context: cluster === null ? undefined : { name: cluster.name, isNamed: named !== null },
    credentials:
      accountOf(unless(io.env['LEDGERMQ_ACCESS_KEY'] !== undefined)) ??
      (await readToolCredentials(io)),
    platform: await platformFor(io.platform, unless(io.platform.tls?.connects === true))
  }
}

function show(help: string, io: CommandIo): number {
  io.stdout(help)
  return 0
}

/** Finds a command, ignoring case as RocketMQ does. */
function find(commands: readonly Command[], name: string): Command | undefined {
  const lowerName = name.toLowerCase()
  return commands.find(command =>
    [command.name, command.alias].some(known => known?.toLowerCase() === lowerName)
  )
}

/** Prints RocketMQ's sentence, which scripts parse, and then the suggestions. */
function unknown(commands: readonly Command[], argv: readonly string[], io: CommandIo): number {
  const suggestions = suggestionsFor(
    argv,
    commands.map(({ name }) => name)
  )
  const hint = suggestions.length === 0 ? '' : ` Did you mean ${suggestions.join(', ')}?`
  io.stderr(`The sub command ${argv[0]} not exist.${hint}\n`)
  return 1
}

/**
 * Returns the text of a failure with its cause, and with remedies unless the caller has its own.
 */
async function explain(failure: string, error: unknown, context: CommandContext): Promise<string> {
  const diagnosis = await diagnose(context.platform, failure)
  // Commands that report an outage in their own words know better what to do about it.
  const needs = diagnosis.needs.filter(need => need !== 'server' || error instanceof ClientError)
  if (needs.length === 0 || context.io.credentials !== undefined) return diagnosis.text
  const remedies = remediesFor({ ...diagnosis, needs }, context.invocation)
  return `${diagnosis.text}; next: ${remedies.join('; ')}`
}

/** Returns an explanation if the error came from a broker that was given as a name server. */
async function brokerAsNameServer(error: unknown, context: CommandContext): Promise<string | null> {
  const codes = [ResponseCode.REQUEST_CODE_NOT_SUPPORTED, ResponseCode.NO_PERMISSION]
  const address = error instanceof ClientError ? error.address : null
  if (address === null || !codes.some(code => isRejection(error, code))) return null
  try {
    if (!context.nameServers.includes(address)) return null
    // Only brokers serve this request.
    await context.admin.brokers.runtimeInfo(address)
  } catch {
    return null
  }
  const config = await context.admin.brokers.config(address).catch(() => null)
  const own = config?.get('namesrvAddr') || 'usually port 9876'
  return `${address} is a broker, not a name server: pass its name server to -n (${own})`
}

/** Formats an error in one line, with the server and its response code if there is one. */
function sentence(error: unknown): string {
  const problem = fileProblem(error, () => ': choose another location, or run this as its owner')
  if (problem !== null) return problem
  const text = reasonOf(error).trim().split('\n')[0]!
  if (!(error instanceof ClientError)) return text
  const details: string[] = []
  if (error.responseCode !== null) details.push(`code ${error.responseCode}`)
  if (error.address !== null && !text.includes(error.address)) details.push(`from ${error.address}`)
  return details.length === 0 ? text : `${text} (${details.join(' ')})`
}
