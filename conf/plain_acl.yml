# Accounts and permissions for brokers with aclEnable=true. Changes take effect within a second. All .yml
# files below conf/acl are read as well. These are RocketMQ's sample accounts: they work only on the broker's own machine
# until you change their secret keys.

# Clients with these addresses need no account: 10.0.0.1, 10.0.0.*, 10.0.0.1-20, 10.0.0.{1,2,3}, and the IPv6 equivalents.
# They have all permissions.
globalWhiteRemoteAddresses: []

accounts:
  # Both keys must be longer than 6 characters.
  - accessKey: RocketMQ
    secretKey: 12345678
    # Clients of this account with this address need neither signature nor permission.
    whiteRemoteAddress:
    admin: false
    # For topics and groups that are not listed below: DENY, PUB, SUB or PUB|SUB.
    defaultTopicPerm: DENY
    defaultGroupPerm: SUB
    topicPerms:
      - topicA=DENY
      - topicB=PUB|SUB
      - topicC=SUB
    groupPerms:
      - groupA=DENY
      - groupB=PUB|SUB
      - groupC=SUB

  # An admin may change topics, groups, settings and accounts. Without its own lists, it has all permissions.
  - accessKey: rocketmq2
    secretKey: 12345678
    whiteRemoteAddress:
    admin: true
