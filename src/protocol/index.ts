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
export {
  booleanKey,
  doubleKey,
  enumKey,
  intKey,
  type KeySpec,
  type Keys,
  keysNotSupported,
  keysWithoutEffect,
  longKey,
  numberedKey,
  stringKey,
  type ValuesOf
} from './config/configKeys.ts'
export {
  ConfigError,
  isWithoutEffect,
  type ParsedConfig,
  parseEntries,
  parseValue
} from './config/configParser.ts'
export { configText, readConfigText } from './config/configText.ts'
export { nearestName } from './config/nearestName.ts'
export { nettyKeys } from './config/nettyKeys.ts'
export { withLongNames } from './config/optionNames.ts'
export {
  changePropertiesFile,
  parsePropertiesFile,
  writePropertiesFile
} from './config/propertiesFile.ts'
export { renamedProblem } from './config/renamed.ts'
export { loadYaml, type Yaml, YamlError } from './config/yaml.ts'
export { ProtocolError } from './errors.ts'
export {
  CommandFlag,
  isOneway,
  OWN_LANGUAGE,
  OWN_VERSION,
  type RemotingCommand,
  request,
  response,
  SerializeType
} from './frames/command.ts'
export {
  decodeCommand,
  encodeCommand,
  peekCode
} from './frames/commandCodec.ts'
export { FRAME_BYTES_MAX, Frame, FrameReader } from './frames/frame.ts'
export { LanguageCode, languageCode, languageName } from './frames/languageCodes.ts'
export {
  decodeHost,
  encodeAddress,
  encodeHost,
  type Host,
  hostText,
  IPV4_HOST_BYTES,
  IPV6_HOST_BYTES,
  parseHostText
} from './hosts.ts'
export { readLong } from './hot/decimal.ts'
export { JobHeader } from './hot/jobHeader.ts'
export { PullHeader, PullSysFlag, pullHeaderFromCommand, scanPullHeader } from './hot/pullHeader.ts'
export { PULL_RESPONSE_HEAD_BYTES_MAX, PullResponseWriter } from './hot/pullResponse.ts'
export { scanSendHeader } from './hot/scanSend.ts'
export {
  SendHeader,
  sendHeaderFromCommand
} from './hot/sendHeader.ts'
export { type SendResponse, SendResponseWriter } from './hot/sendResponse.ts'
export { SignedValues, SigningKey } from './hot/signedValues.ts'
export {
  challengeOf,
  introductionRequest,
  parseIntroduction,
  type RelayedClient
} from './introduction.ts'
export { javaDouble } from './json/javaDouble.ts'
export { parseLenientJson } from './json/lenientJson.ts'
export type { JsonCodec } from './json/schema.ts'
export { type JsonObject, type JsonValue, ObjectKeyed } from './json/value.ts'
export {
  hasLogicalOffset,
  isLogicalBrokerName,
  logicalBrokerName,
  logicalOffset,
  logicalQueuesOf,
  type QueueMapping,
  type Segment,
  segmentAt,
  segmentOffset
} from './logicalQueues.ts'
export { membershipProof } from './membershipProof.ts'
export {
  COMPRESS_BODY_OVER_BYTES,
  COMPRESSED_SYS_FLAG,
  compressBody,
  inflateLimited
} from './messages/compression.ts'
export {
  boundedFailure,
  DEAD_LETTER_REASON,
  FAILURE_PROPERTIES,
  FAILURE_STACK,
  type Failure,
  failureIn,
  RATE_LIMITED,
  RETRY_REASON,
  setFailure
} from './messages/failure.ts'
export { BatchReader, encodeBatch } from './messages/messageBatch.ts'
export {
  offsetIdOf,
  offsetMessageId,
  parseOffsetMessageId,
  UniqueKeyGenerator
} from './messages/messageIds.ts'
export {
  MESSAGE_TYPE_NAMES,
  MESSAGE_TYPES,
  type MessageType,
  messageTypeOf,
  queueOfPriority,
  TOPIC_TYPES,
  type TopicType,
  TYPE_ATTRIBUTE,
  topicTypeOf
} from './messages/messageTypes.ts'
export {
  ByteRange,
  decodeProperties,
  encodeProperties,
  findProperty,
  internedProperty,
  javaHash,
  javaHashOfBytes,
  MessageProperty,
  ORIGIN_MQTT_TOPIC,
  orderKeyOf,
  PROPERTIES_BYTES_MAX,
  PropertyFinder,
  propertiesText
} from './messages/properties.ts'
export { keptProperties, type StoreReason } from './messages/storedAgain.ts'
export { MessageSysFlag, TopicPerm, TopicSysFlag } from './messages/sysFlags.ts'
export {
  BUILT_IN_GROUPS,
  COPYING_GROUP,
  DLQ_PREFIX,
  dlqTopic,
  GATEWAY_GROUP,
  GROUP_CHARACTERS_MAX,
  groupOfLock,
  groupProblem,
  HOLDING_TOPICS,
  handoverName,
  isForbiddenForSending,
  isGroupTopic,
  isHoldingTopic,
  isLightQueue,
  isLightQueueAt,
  isLiteTopicName,
  isLiteTopicNameAt,
  isSystemGroup,
  isSystemTopic,
  lightQueueOf,
  liteTopicOf,
  type NameProblem,
  REPLACED_SUFFIX,
  RETRY_PREFIX,
  replyTopic,
  retryTopic,
  SYSTEM_GROUP_PREFIX,
  SystemTopic,
  TOOLS_GROUP,
  topicProblem,
  topicProblemText
} from './names.ts'
export {
  BULK_POP_MESSAGES_MAX,
  decodeLiteAcks,
  decodePopHandle,
  encodeLiteAcks,
  encodePopHandle,
  type LiteAck,
  markedTopic,
  msgOffsetInfo,
  POP_ORDER_REVIVE_QUEUE,
  type PopHandle,
  type PopQueueInfo,
  parseOrderCounts,
  parsePopInfo,
  poppedTopicOf,
  popRetryTopic,
  popRetryTopics,
  RetryMark,
  retryMarkOf,
  startOffsetInfo
} from './popInfo.ts'
export { MEMBER_LAGS, pullAgain } from './pullAgain.ts'
export { type Gap, gapsOf, NO_GAPS, QueueGaps } from './queueGaps.ts'
export {
  isSlave,
  isSlaveId,
  SLAVE_PRIORITY,
  SLOW_MS,
  TRANSIENT_REJECTIONS
} from './raftMembers.ts'
export * from './requests/commands.ts'
export type { Declaration } from './requests/define.ts'
export { type ExtFields, type FieldError, textsOf } from './requests/fields.ts'
export * from './requests/permission.ts'
export * from './requests/registry.ts'
export { NOT_COMMITTED_REMARK, ResponseCode } from './responseCodes.ts'
export {
  AccessField,
  type Credentials,
  isSameSecret,
  isSignedWith,
  isTextSignedWith,
  signed,
  signedValues,
  signRequest,
  withoutCredentials
} from './signature.ts'
export {
  bodyCrcOf,
  decodeStoredMessage,
  decodeStoredMessages,
  hostBits,
  type MessageFields,
  type StoredMessage,
  storedMessageSize,
  storedPropertyOf,
  storedTopicOf,
  writeStoredMessage
} from './storedMessage.ts'
export {
  BORN_HOST_AT,
  bornHostBytes,
  getBodyCrc,
  getBodyRange,
  getBornTimestamp,
  getFlag,
  getMagic,
  getPhysicalOffset,
  getPreparedTransactionOffset,
  getPropertiesRange,
  getQueueId,
  getQueueOffset,
  getReconsumeTimes,
  getStoreTimestamp,
  getSysFlag,
  getTopicRange,
  getTotalSize,
  isStoredMessage,
  MAGIC_AT,
  MAGIC_BLANK,
  MAGIC_V1,
  MAGIC_V2,
  PHYSICAL_OFFSET_AT,
  putPhysicalOffset,
  putQueueOffset,
  QUEUE_ID_AT,
  QUEUE_OFFSET_AT,
  RESENT_MARK,
  reconsumeTimesAt,
  STORED_MESSAGE_FIXED_BYTES,
  SYS_FLAG_AT,
  storeHostAt,
  storeHostBytes,
  storeTimestampAt
} from './storedMessageBytes.ts'
export {
  featureProblem,
  hasPriorities,
  kindConflict,
  TOPIC_KINDS,
  type TopicFeature,
  type TopicKind,
  timeToLiveMs,
  topicKindOf
} from './topicKinds.ts'
export { Version, versionName } from './versions.ts'
