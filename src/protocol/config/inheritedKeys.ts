/** Keys that describe a machine, a role or RocketMQ's way of storing. */
const NOT_INHERITED =
  /^(rocketmqHome|brokerIP\d|brokerId|brokerRole|brokerPermission|brokerConfigPath|configBlackList|listenPort|bindAddress|ha[A-Z].*|storePath.*|dLeger.*|enableDLegerCommitLog|enableControllerMode|preferredLeaderId|inSyncReplicas|slaveReadEnable|flushDiskType|mappedFileSize.*|metricsPromExporter.*|innerClientAuthenticationCredentials)$/

/** Returns whether a broker that replaces one of RocketMQ takes over its value of this key. */
export function isInheritedKey(key: string): boolean {
  return !NOT_INHERITED.test(key)
}
