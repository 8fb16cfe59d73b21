export * from './abilities.ts'
export * from './bodies/index.ts'
export { ByteBlocks, UTF8_BYTES_PER_UNIT } from './byteBlocks.ts'
export {
  DataViewCache,
  getInt32,
  getInt64,
  getUint32,
  getUint48,
  putInt32,
  putInt64,
  putUint48,
  setInt64,
  viewInt64
} from './bytes.ts'
export { CLEANUP_POLICY, isCompacted, TOMBSTONE } from './compaction.ts'
export { compareText } from './compareText.ts'
export * from './config/configKeys.ts'
export * from './config/configParser.ts'
export { configText, readConfigText } from './config/configText.ts'
export { isInheritedKey } from './config/inheritedKeys.ts'
export * from './config/initialUsers.ts'
export { nearestName } from './config/nearestName.ts'
export { nearMissProblem } from './config/nearMiss.ts'
export { nettyKeys } from './config/nettyKeys.ts'
export { withLongNames } from './config/optionNames.ts'
export * from './config/propertiesFile.ts'
export { SAMPLE_SECRET_KEYS } from './config/sampleSecretKeys.ts'
export { readSettings, scanSettings } from './config/settingsFile.ts'
export * from './config/unknownKeys.ts'
export * from './config/writtenText.ts'
export { loadYaml, type Yaml, YamlError } from './config/yaml.ts'
export { ProtocolError } from './errors.ts'
export * from './frames/command.ts'
export * from './frames/commandCodec.ts'
export { FRAME_BYTES_MAX, Frame, FrameReader } from './frames/frame.ts'
export { LanguageCode, languageCode, languageName } from './frames/languageCodes.ts'
export * from './groupRecords.ts'
export * from './hosts.ts'
export { readLong } from './hot/decimal.ts'
export { InternTable } from './hot/internTable.ts'
export { JobHeader } from './hot/jobHeader.ts'
export { PullHeader, PullSysFlag, pullHeaderFromCommand, scanPullHeader } from './hot/pullHeader.ts'
export * from './hot/pullResponse.ts'
export { scanSendHeader } from './hot/scanSend.ts'
export * from './hot/sendHeader.ts'
export { type SendResponse, SendResponseWriter } from './hot/sendResponse.ts'
export { SignedValues, SigningKey } from './hot/signedValues.ts'
export * from './introduction.ts'
export { javaDouble } from './json/javaDouble.ts'
export { parseLenientJson } from './json/lenientJson.ts'
export type { JsonCodec } from './json/schema.ts'
export type { Steps } from './json/steps.ts'
export { type JsonObject, type JsonValue, ObjectKeyed, tryParseJson } from './json/value.ts'
export * from './logicalQueues.ts'
export { membershipProof } from './membershipProof.ts'
export * from './messages/compression.ts'
export * from './messages/decodedMessages.ts'
export * from './messages/failure.ts'
export { BatchReader, encodeBatch } from './messages/messageBatch.ts'
export * from './messages/messageIds.ts'
export * from './messages/messageTypes.ts'
export * from './messages/properties.ts'
export * from './messages/readableBodies.ts'
export * from './messages/recallHandle.ts'
export { keptProperties, type StoreReason } from './messages/storedAgain.ts'
export * from './messages/storeHosts.ts'
export { MessageSysFlag, TopicPerm, TopicSysFlag } from './messages/sysFlags.ts'
export * from './names.ts'
export * from './onBehalfOf.ts'
export * from './popInfo.ts'
export { MEMBER_LAGS, outdatedRoute, pullAgain } from './pullAgain.ts'
export * from './queueGaps.ts'
export * from './raftMembers.ts'
export * from './recordVersions.ts'
export * from './requests/commands.ts'
export * from './requests/deferral.ts'
export type { Declaration } from './requests/define.ts'
export { textsOf } from './requests/fields.ts'
export * from './requests/permission.ts'
export * from './requests/registry.ts'
export * from './requests/sender.ts'
export {
  LATE_COMMIT_REMARK,
  NO_TRANSACTION_REMARK,
  NOT_COMMITTED_REMARK,
  ResponseCode,
  TransientRemark
} from './responseCodes.ts'
export * from './signature.ts'
export * from './storedMessage.ts'
export * from './storedMessageBytes.ts'
export {
  featureProblem,
  hasPriorities,
  keepsOrder,
  kindConflict,
  RESERVE_TIME,
  TOPIC_KINDS,
  type TopicFeature,
  type TopicKind,
  timeToLiveMs,
  topicKindOf
} from './topicKinds.ts'
export { Version, versionName } from './versions.ts'
