import type { LogCodes } from './logCode.ts'

/** LMQ4xxx: conditions, which also appear in `mqadmin check` and as alerts. */
export const conditionsCodes: LogCodes = {
  LMQ4001: {
    level: 'error',
    summary: 'The disk is full (`diskFull`).',
    remedy:
      'Delete other files from the disk, enlarge it, or shorten `fileReservedTime`. A member counts as full above `diskSpaceWarningLevelRatio`; with its default, only if less than 4 GiB are free.'
  },
  LMQ4002: {
    level: 'warn',
    summary: 'The disk is nearly full (`diskFillsUp`).',
    remedy:
      'Delete other files from the disk, enlarge it, or shorten `fileReservedTime` before it is full.'
  },
  LMQ4003: {
    level: 'warn',
    summary: 'Files of other programs fill the disk (`otherFilesFillDisk`).',
    remedy:
      'Delete those files. If they must stay, delete the file `otherFiles` in `storePathRootDir`: the disk then counts as that much smaller.'
  },
  LMQ4004: {
    level: 'warn',
    summary:
      "The disk is smaller than the others', and too small for the group's log (`diskTooSmall`).",
    remedy:
      'Enlarge the disk, replace the member, or shorten `fileReservedTime`. The member is paused when its disk is full.'
  },
  LMQ4005: {
    level: 'warn',
    summary:
      'Messages were deleted before fileReservedTime, because the disks are too small (`retentionCutShort`).',
    remedy:
      'Enlarge the disks, or shorten `fileReservedTime`. With `cleanFileForciblyEnable=false`, sends are rejected instead.'
  },
  LMQ4006: {
    level: 'warn',
    summary:
      'Uploads to tiered storage lag behind the log, which the disks must retain (`tieredUploadLag`).',
    remedy:
      'See the details, and repair the object store, its credentials or the network before the disks fill up.'
  },
  LMQ4007: {
    level: 'error',
    summary:
      'Segments that are not uploaded to tiered storage fill the disks, so sends will be rejected (`tieredBacklogFillsDisk`).',
    remedy:
      'Repair the uploads now. Alternatively, enlarge the disks, or allow a gap with `cleanFileForciblyEnable=true`.'
  },
  LMQ4008: {
    level: 'warn',
    summary:
      'Messages were deleted to free disk space before they were uploaded to tiered storage (`tieredGap`).',
    remedy:
      'The gap is permanent. Provide disk capacity for longer outages, and remove `cleanFileForciblyEnable=true`.'
  },
  LMQ4009: {
    level: 'warn',
    summary: 'Objects in tiered storage cannot be read or deleted (`objectStoreUnavailable`).',
    remedy:
      'See the object and the reason in the details, and repair the access. Consumers of old messages wait until then.'
  },
  LMQ4010: {
    level: 'warn',
    summary:
      'The object store for tiered storage has not passed the probe, so this member uploads nothing (`objectStoreUnsuitable`).',
    remedy:
      'See the details. Correct the endpoint, the credentials or `objectStoreEncryption`, and probe the object store.'
  },
  LMQ4011: {
    level: 'error',
    summary: 'Objects in tiered storage are missing or damaged (`tieredObjectsLost`).',
    remedy:
      'Find what deletes them, such as a lifecycle rule. Objects with a local copy are uploaded again. Restore the others, which the leader logs, from bucket versions or a replica.'
  },
  LMQ4012: {
    level: 'warn',
    summary: 'This member has not indexed all of tiered storage yet (`tieredIndexing`).',
    remedy: 'No action is needed while the remaining size shrinks.'
  },
  LMQ4013: {
    level: 'warn',
    summary: 'Unconsumed messages were deleted to free disk space (`deletedUnconsumed`).',
    remedy:
      'Start the consumer groups in the details. Resend the messages, or recover them from a backup.'
  },
  LMQ4014: {
    level: 'warn',
    summary: 'Unconsumed messages have expired (`expiredUnconsumed`).',
    remedy:
      'Start the consumer groups in the details, or raise `fileReservedTime`. Delete an abandoned group with `mqadmin deleteSubGroup -r true`.'
  },
  LMQ4015: {
    level: 'warn',
    summary:
      'Delayed or retried messages could not be delivered and were dropped (`messagesDropped`).',
    remedy: 'Search the broker log for `dropped` to find the cause, and resend the messages.'
  },
  LMQ4016: {
    level: 'warn',
    summary:
      'Transactions were abandoned because no producer committed or rolled them back (`transactionsDiscarded`).',
    remedy:
      'Repair the transaction check of the producer group in the details. Then resume or discard them with `mqadmin abandonedTransactions`.'
  },
  LMQ4017: {
    level: 'error',
    summary: 'The quota for MQTT sessions is exhausted (`sessionsFull`).',
    remedy:
      'New persistent sessions and subscriptions are rejected. The details name the largest session. Let unused sessions expire with `sessionExpiryMaxSeconds`.'
  },
  LMQ4018: {
    level: 'warn',
    summary: 'A topic has exhausted its quota for retained messages (`retainedFull`).',
    remedy: 'Publish empty retained messages to remove some from the topic in the details.'
  },
  LMQ4019: {
    level: 'warn',
    summary: 'A compacted topic has nearly exhausted its quota (`compactedFull`).',
    remedy:
      "Delete keys from the topic in the details, or raise `maxCompactedBytes`, up to two fifths of the store's disk capacity."
  },
  LMQ4020: {
    level: 'warn',
    summary: 'Files are damaged (`damagedFiles`).',
    remedy:
      'No action is needed if it clears within minutes: the files are rebuilt. Replace the disk if it recurs.'
  },
  LMQ4021: {
    level: 'error',
    summary: 'No name server lists the leader, so clients do not find it (`leaderUnlisted`).',
    remedy: 'Start the name servers, or correct `namesrvAddr`.'
  },
  LMQ4022: {
    level: 'warn',
    summary: 'A name server does not list this broker (`nameServerFails`).',
    remedy:
      'See the details. Start the name server, or correct `namesrvAddr`. After `code 16`, put the brokers’ `innerClientAuthenticationCredentials` into its file, and restart it.'
  },
  LMQ4023: {
    level: 'error',
    summary:
      'Another broker has the same brokerName, so clients do not find this one (`nameHeldByOther`).',
    remedy:
      'Set a different `brokerName`, or join both brokers into one group as the log describes. Then restart the broker.'
  },
  LMQ4024: {
    level: 'error',
    summary: 'Another log has the same name, and both may accept writes (`twoLogs`).',
    remedy:
      'Act immediately: messages are being split between them. Choose the log to keep (`mqadmin raftStatus -b`), stop the brokers of the other, keep their stores, and restart them with empty ones.'
  },
  LMQ4025: {
    level: 'error',
    summary:
      'Writes are rejected, because the group of this restored store may still have its log (`restoreUnconfirmed`).',
    remedy:
      'Start the other members. The condition clears when they have joined or reported their log.'
  },
  LMQ4026: {
    level: 'warn',
    summary:
      'This broker started empty and took over the name of one whose messages it lacks (`nameTakenOver`).',
    remedy:
      'If a volume is not mounted or `storePathRootDir` is wrong, stop the broker and correct it. If it was intended, a restart clears the condition.'
  },
  LMQ4027: {
    level: 'warn',
    summary: 'Another member rejects the connection, or is rejected (`memberRejected`).',
    remedy:
      'See the member and the reason in the details. Correct the certificate, `raftSecret`, or the setting that differs.'
  },
  LMQ4028: {
    level: 'warn',
    summary: 'The clock differs from those of most members (`clockSkew`).',
    remedy: 'Repair NTP on this member. Message timestamps follow the clocks of the majority.'
  },
  LMQ4029: {
    level: 'warn',
    summary:
      'The clocks were set back, so store times are ahead of the wall clock (`clocksSetBack`).',
    remedy:
      'Find out why the clocks were ahead. Recurring jobs and timer messages may have fired early, and searches by time are inaccurate until store times have caught up.'
  },
  LMQ4030: {
    level: 'error',
    summary: 'The certificate for other members has expired (`certificateExpired`).',
    remedy: 'Renew the certificate. No restart is needed.'
  },
  LMQ4031: {
    level: 'warn',
    summary: 'The certificate for other members expires soon (`certificateExpires`).',
    remedy:
      'Renew the certificate in the details within `certificateWarningDays`. No restart is needed.'
  },
  LMQ4032: {
    level: 'error',
    summary: 'The certificate for clients has expired (`clientCertificateExpired`).',
    remedy:
      'Replace the file in the details; no restart is needed. Renew the certificates of name servers, proxies and gateways too.'
  },
  LMQ4033: {
    level: 'warn',
    summary: 'The certificate for clients expires soon (`clientCertificateExpires`).',
    remedy: 'Replace the file in the details within `certificateWarningDays`. No restart is needed.'
  },
  LMQ4034: {
    level: 'warn',
    summary: 'A certificate cannot be read (`certificateUnreadable`).',
    remedy:
      "Restore the file and make it readable for the broker's user. The broker uses the last certificate that it read, but would fail to restart."
  },
  LMQ4035: {
    level: 'warn',
    summary: 'The last backup is too old (`backupStale`).',
    remedy:
      'Run `mqadmin backup` manually, and find out why the scheduled backup fails. Set `backupMaxAgeHours=0` if backups have ended permanently.'
  },
  LMQ4036: {
    level: 'warn',
    summary:
      'Consumers have read messages that the log no longer has, and were moved to the first new one (`consumersMoved`).',
    remedy:
      "Nothing is skipped, but the groups have processed messages that a failover, restore, recovery or topic deletion dropped. Reconcile them with the producers' data if that matters."
  },
  LMQ4037: {
    level: 'error',
    summary: 'Writes are rejected, because another site may have taken over (`siteLeaseExpired`).',
    remedy:
      'Repair the link to the witness or the slaves. If you are sure that no other site has taken over, clear `siteWitness`.'
  },
  LMQ4038: {
    level: 'warn',
    summary: 'A store was quarantined after a failover to another site (`siteLogQuarantined`).',
    remedy: 'Resend its messages, then delete the directory in the details.'
  },
  LMQ4039: {
    level: 'warn',
    summary: 'The disk is slow (`slowDisk`).',
    remedy:
      'Move other load off the disk, check the credits of a cloud disk, or replace the member.'
  },
  LMQ4040: {
    level: 'warn',
    summary: 'The link to a voter is slow or congested (`slowLink`).',
    remedy:
      'Check the bandwidth and the delay between the members in the details, and the load of both machines.'
  },
  LMQ4041: {
    level: 'warn',
    summary: 'The process stalls repeatedly (`processStalls`).',
    remedy:
      'Give the broker more CPU, and look for swapping, CPU limits or a paused virtual machine.'
  },
  LMQ4042: {
    level: 'warn',
    summary:
      'The preferred leader keeps failing, so another member leads (`preferredLeaderFails`).',
    remedy:
      'Its log shows why it lost leadership. Check its disk, and the MTU of its links if only large messages fail.'
  },
  LMQ4043: {
    level: 'warn',
    summary: 'The leader is saturated (`leaderSaturated`).',
    remedy: 'Set slaveReadEnable=true so that followers serve the consumers, or add a broker group.'
  },
  LMQ4044: {
    level: 'warn',
    summary: 'Memory is nearly full (`memoryFillsUp`).',
    remedy:
      'Give each member, or the named gateway or proxy, more memory, or remove the topics, groups or connections that are not needed.'
  },
  LMQ4047: {
    level: 'warn',
    summary: 'Connections are near their limit (`manyConnections`).',
    remedy:
      'Close leaked connections. Otherwise give the broker more memory and open files, or add a broker group.'
  },
  LMQ4049: {
    level: 'warn',
    summary: 'A shared limit rejects or holds requests (`limitReached`).',
    remedy:
      'Reduce the usage of the owner in the details. If the limit is a setting, `mqadmin updateBrokerConfig` raises it at once.'
  },
  LMQ4050: {
    level: 'warn',
    summary: 'Connected clients can lose messages (`clientsAtRisk`).',
    remedy: 'No broker can prevent it. Change the named clients as the details specify.'
  },
  LMQ4051: {
    level: 'warn',
    summary:
      'Pulling consumers have skipped messages to which another member of their group subscribes (`messagesSkipped`).',
    remedy:
      'Give all members the same filter, and reset the group to the named time if it needs the messages. Then run `mqadmin clearSkippedMessages`.'
  },
  LMQ4052: {
    level: 'warn',
    summary:
      'Consumers were given compressed bodies that neither they nor this broker can decompress (`unreadableBodies`).',
    remedy:
      'The body is damaged, or has over 15 MiB. A pulling consumer may have skipped it, but no other message. Find it with `queryMsgByOffset`, and have its producer send it again with zlib.'
  },
  LMQ4055: {
    level: 'error',
    summary: 'A broker group of the cluster is missing (`groupMissing`).',
    remedy:
      'Start its brokers, or restore their connection to the name servers. If it is gone for good, run `mqadmin removeBrokerGroup --force`, which gives up its messages.'
  },
  LMQ4056: {
    level: 'error',
    summary:
      'Clients are rejected because another namespace has their topic or group (`namespaceRejected`).',
    remedy:
      'Use different names in each namespace. `mqadmin setNamespaces` transfers a topic or group, or shares it.'
  },
  LMQ4057: {
    level: 'error',
    summary: 'All proxies, or all gateways of a protocol, are unavailable (`protocolUnserved`).',
    remedy:
      'Start a missing or stopped server, or restore its network. Give a denied one the current password of an enabled super user, and restart it. If it is gone for good, run `mqadmin retireServer -s <name>`.'
  },
  LMQ4058: {
    level: 'warn',
    summary: 'A proxy, gateway or console is missing, stopped or denied (`serverUnavailable`).',
    remedy:
      'Start a missing or stopped server, or restore its network. Give a denied one the current password of an enabled super user, and restart it. If it is gone for good, run `mqadmin retireServer -s <name>`.'
  },
  LMQ4060: {
    level: 'error',
    summary:
      'A new group serves no topics until it has the metadata of its cluster (`metadataAwaited`).',
    remedy:
      'Start another group of the cluster, with the same access control and `innerClientAuthenticationCredentials`. If all are gone for good, run `mqadmin removeBrokerGroup --force` for each, which gives up their messages and users.'
  },
  LMQ4061: {
    level: 'warn',
    summary:
      'Changes of users and other metadata at another group do not reach this one (`metadataNotShared`).',
    remedy:
      'Give all groups the same access control and `innerClientAuthenticationCredentials`, or remove the cause that the finding names.'
  },
  LMQ4062: {
    level: 'warn',
    summary: 'Metadata of this group is missing or different at another (`metadataDiffers`).',
    remedy: 'Decide which is right, and set or delete it again with `mqadmin`.'
  },
  LMQ4065: {
    level: 'warn',
    summary: 'A topic of this group is of another kind at another group (`topicKindsDiffer`).',
    remedy:
      'Set its attributes with `mqadmin updateTopic -b`. If it is compacted in only one group, copy its values to a new topic.'
  },
  LMQ4080: {
    level: 'error',
    summary: 'Writes to the store fail (`writesFail`).',
    remedy:
      'The details name the cause: space, inodes, a quota, file descriptors or memory. Free that resource or raise its limit; the writes resume without a restart.'
  },
  LMQ4081: {
    level: 'warn',
    summary: 'The disk is running out of inodes (`inodesRunOut`).',
    remedy: 'Find the small files of other programs with `du --inodes`, and delete them.'
  },
  LMQ4082: {
    level: 'error',
    summary: 'The state is damaged, and its repair waits for another leader (`stateDamaged`).',
    remedy:
      'Start the other members. Restart a single broker if its store has `state.snapshot` and it has not logged LMQ2084, or if its log was never trimmed. Otherwise keep it running until its messages are consumed, or restore a backup.'
  },
  LMQ4083: {
    level: 'warn',
    summary: 'The states of members differ (`statesDiffer`).',
    remedy:
      'A member that differs from a majority repairs itself within minutes. Otherwise start all members. If it persists, stop the member that is wrong, delete its folder `state`, and start it.'
  },
  LMQ4070: {
    level: 'error',
    summary:
      'Entries of the log are damaged or deleted, and no member has repaired them (`entriesLost`).',
    remedy: 'Start all members. If it lasts, run `mqadmin raftWriteOff`.'
  },
  LMQ4100: {
    level: 'warn',
    summary: 'A setting has no effect (`settingIgnored`).',
    remedy:
      "The details name it. Correct or remove the line, which needs no restart, or restart the broker to apply a change. For a topic's `reserve.time`, remove `cleanFileForciblyEnable=true`, raise the retention, or lower the attribute."
  },
  LMQ4101: {
    level: 'warn',
    summary: 'Settings differ between the members of the group (`settingsDiffer`).',
    remedy:
      'Any member may become leader, so give all the same value, and restart one at a time. It is expected until a rolling change has reached the last member.'
  },
  LMQ4102: {
    level: 'warn',
    summary: 'The group has fewer members than dLegerPeers lists (`membersMissing`).',
    remedy:
      'Start each member in the details with an empty store, and run `mqadmin raftAddMember`. If one is not meant to join, run `mqadmin raftRemoveMember`, or delete it from `dLegerPeers`.'
  },
  LMQ4103: {
    level: 'error',
    summary:
      'Sends are rejected, because this broker ran alone and no other member in dLegerPeers has joined (`membersAwaited`).',
    remedy:
      'Start the others with empty stores, and they join by themselves. To go on with one copy, run `mqadmin raftRemoveMember` for each.'
  },
  LMQ4104: {
    level: 'warn',
    summary: 'An address of this broker is shared or lost (`addressUnusable`).',
    remedy:
      'Set `brokerIP1` to an address that leads clients to this broker alone. If the lost address is the one in `dLegerPeers`, restore it, or move the member.'
  },
  LMQ4090: {
    level: 'warn',
    summary:
      'A backlog has outlived the retention time, or occupies half of the disks (`backlogHoldsLog`).',
    remedy:
      'Start or speed up the reader in the details, or release its stuck key. If a group no longer needs the backlog, run `mqadmin releaseBacklog`.'
  },
  LMQ4091: {
    level: 'error',
    summary: 'A backlog fills the disks, so sends will be rejected (`backlogFillsDisk`).',
    remedy:
      'Let the reader in the details consume, or enlarge the disks. To give up the oldest messages, run `mqadmin releaseBacklog -g GROUP -t TOPIC`, `mqadmin discardDeadLetters` or `mqadmin setRetention`. Only the sends that add to the backlog are rejected, except with tiered storage and below feature level 5, which `mqadmin upgradeFeatureLevel` raises.'
  },
  LMQ4093: {
    level: 'error',
    summary: 'Full disks will delete the backlog of a reader that has left (`backlogAtRisk`).',
    remedy:
      'Start the reader in the details with that topic, or enlarge the disks. To keep the backlog of a group, and reject the sends to its topic instead, run `mqadmin protectBacklog -g GROUP`. To accept the loss, run `mqadmin releaseBacklog -g GROUP -t TOPIC`.'
  },
  LMQ4130: {
    level: 'warn',
    summary:
      'Messages are lost because producers committed them after transactionGraceMillis (`commitsTooLate`).',
    remedy:
      'Search the broker log for `LMQ3670`, and send those messages again, or resume them if `mqadmin abandonedTransactions` lists them. Raise `transactionGraceMillis` above the longest local transaction.'
  }
}
