export type { ClusterTrack, LocatedCopy } from '../protocol/index.ts'
export * as authCommands from './access/authCommands.ts'
export * as quotaCommands from './access/quotaCommands.ts'
export { apply, loadPlanner } from './apply/applyCommands.ts'
export type { Plan } from './apply/index.ts'
export { countActions, fieldText, type PlannedChange } from './apply/planText.ts'
export { ClusterFileError } from './apply/problems.ts'
export { type Command, type CommandContext, command, emitted } from './cli/command.ts'
export { lacksAccount, readToolCredentials } from './cli/credentials.ts'
export { type Diagnosis, diagnose, type Need } from './cli/diagnosis.ts'
export { CommandError, nullOn, nullOnClientError, UsageError } from './cli/errors.ts'
export { readSecret } from './cli/input.ts'
export type { CommandIo, ToolCredentials } from './cli/io.ts'
export {
  argument,
  flag,
  integer,
  oneOf,
  required,
  type Target,
  type Values,
  value
} from './cli/options.ts'
export * as brokerCommands from './cluster/brokerCommands.ts'
export { callLeader } from './cluster/leaders.ts'
export * as memberCommands from './cluster/memberCommands.ts'
export * from './cluster/memberReadiness.ts'
export { durationText, MigratingGroup, runMigrationStep } from './cluster/migrationSteps.ts'
export {
  availableUpgrade,
  catchUpText,
  hasNoSpareVoter,
  memberState
} from './cluster/raftCommands.ts'
export { isAboutServers, retireServer, serversOf } from './cluster/serverCommands.ts'
export { figureOf, trafficOf } from './cluster/traffic.ts'
export { totalsOf } from './drain/pending.ts'
export * as groupCommands from './groups/groupCommands.ts'
export * as keyCommands from './groups/keyCommands.ts'
export { keyProgressOf } from './groups/keyCommands.ts'
export * as offsetCommands from './groups/offsetCommands.ts'
export { initCluster } from './init/initCluster.ts'
export type { InitRequest } from './init/request.ts'
export {
  availableActions,
  trackMessage
} from './messages/clusterTrack.ts'
export { discardDeadLetters } from './messages/discardCommand.ts'
export * as jobCommands from './messages/jobCommands.ts'
export { queryMsgById } from './messages/messageQueries.ts'
export * as remedyCommands from './messages/remedyCommands.ts'
export { resendDeadLetters } from './messages/resendCommand.ts'
export { resentMsOf } from './messages/resolvedLetters.ts'
export { sendMessage } from './messages/sendCommand.ts'
export { COMMANDS, runCommand, runMqadmin } from './mqadmin.ts'
export { runQuickstart } from './quickstart.ts'
export { parseTime, permText, TIME_FORMATS, timeText, zonedTimeText } from './text/format.ts'
export { parseLimit } from './text/quotaText.ts'
export { setRetention } from './topics/retentionCommands.ts'
export { spreadTo } from './topics/spreadCommand.ts'
export { finishStaticChange, growStaticTopic } from './topics/staticTopicCommands.ts'
export { type SpreadChange, topicChangeText } from './topics/topicChanges.ts'
export * as topicCommands from './topics/topicCommands.ts'
export { routeOrNull } from './topics/topicQueries.ts'
