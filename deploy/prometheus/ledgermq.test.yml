# Tests of the alert rules: promtool test rules ledgermq.test.yml
rule_files: [ledgermq.rules.yml]
evaluation_interval: 15s

tests:
  - name: a healthy group of three alerts nobody
    interval: 15s
    input_series: &healthy
      - { series: 'ledgermq_raft_leads{cluster="C", node_id="b", instance="n0"}', values: '1x400' }
      - { series: 'ledgermq_raft_leads{cluster="C", node_id="b", instance="n1"}', values: '0x400' }
      - { series: 'ledgermq_raft_leads{cluster="C", node_id="b", instance="n2"}', values: '0x400' }
      - { series: 'ledgermq_raft_voters{cluster="C", node_id="b", instance="n0"}', values: '3x400' }
      - { series: 'ledgermq_raft_member_up{cluster="C", node_id="b", instance="n0", member="n1"}', values: '1x400' }
      - { series: 'ledgermq_raft_member_up{cluster="C", node_id="b", instance="n0", member="n2"}', values: '1x400' }
      - { series: 'rocketmq_storage_size_bytes{cluster="C", node_id="b", instance="n0"}', values: '50+0x400' }
      - { series: 'ledgermq_disk_bytes{cluster="C", node_id="b", instance="n0"}', values: '100x400' }
      - { series: 'rocketmq_rpc_latency_milliseconds_count{cluster="C", node_id="b", request_code="send_message_v2", response_code="success"}', values: '0+1000x400' }
      - { series: 'ledgermq_condition{cluster="C", node_id="b", instance="n0", condition="diskFull", severity="critical", says="The disk is full"}', values: '0x400' }
      - { series: 'ledgermq_raft_sync_seconds_total{cluster="C", node_id="b", instance="n0"}', values: '0+1x400' }
      - { series: 'ledgermq_raft_syncs_total{cluster="C", node_id="b", instance="n0"}', values: '0+1000x400' }
    alert_rule_test:
      - { eval_time: 90m, alertname: LedgerMQNoLeader, exp_alerts: [] }
      - { eval_time: 90m, alertname: LedgerMQOneFailureFromStop, exp_alerts: [] }
      - { eval_time: 90m, alertname: LedgerMQMemberDown, exp_alerts: [] }
      - { eval_time: 90m, alertname: LedgerMQCondition, exp_alerts: [] }
      - { eval_time: 90m, alertname: LedgerMQDiskFullSoon, exp_alerts: [] }
      - { eval_time: 90m, alertname: LedgerMQSendsFail, exp_alerts: [] }
      - { eval_time: 90m, alertname: LedgerMQSlowDisk, exp_alerts: [] }

  - name: a proxy dies, and two groups report it
    interval: 15s
    input_series:
      - { series: 'ledgermq_server_up{cluster="C", node_id="a", server="proxy@10.0.0.11:8081"}', values: '1x4 0x20' }
      - { series: 'ledgermq_server_up{cluster="C", node_id="b", server="proxy@10.0.0.11:8081"}', values: '1x4 0x20' }
      - { series: 'ledgermq_server_up{cluster="C", node_id="a", server="proxy@10.0.0.12:8081"}', values: '1x24' }
    alert_rule_test:
      - eval_time: 3m
        alertname: LedgerMQServerDown
        exp_alerts:
          - exp_labels: { severity: warning, cluster: C, server: 'proxy@10.0.0.11:8081' }
            exp_annotations:
              summary: 'proxy@10.0.0.11:8081 is missing, stopped or denied'
              action: 'mqadmin check says which, and what to do. mqadmin retireServer ends the alert for a proxy, gateway or console that is gone for good.'

  - name: a member dies, then the majority
    interval: 15s
    input_series:
      - { series: 'ledgermq_raft_leads{cluster="C", node_id="b", instance="n0"}', values: '1x39 0x60' }
      - { series: 'ledgermq_raft_voters{cluster="C", node_id="b", instance="n0"}', values: '3x100' }
      - { series: 'ledgermq_raft_member_up{cluster="C", node_id="b", instance="n0", member="n1"}', values: '1x39 _x60' }
      - { series: 'ledgermq_raft_member_up{cluster="C", node_id="b", instance="n0", member="n2"}', values: '1x7 0x31 _x60' }
    alert_rule_test:
      - eval_time: 6m
        alertname: LedgerMQOneFailureFromStop
        exp_alerts:
          - exp_labels: { severity: critical, cluster: C, node_id: b }
            exp_annotations:
              summary: 'Group b: one more failure stops all writes'
              action: 'mqadmin raftStatus shows which members are missing. Bring them back, or replace them.'
      - eval_time: 6m
        alertname: LedgerMQMemberDown
        exp_alerts:
          - exp_labels: { severity: warning, cluster: C, node_id: b, instance: n0, member: n2 }
            exp_annotations: { summary: 'Member n2 of b does not respond to its leader, or lags too far to commit' }
      - { eval_time: 6m, alertname: LedgerMQNoLeader, exp_alerts: [] }
      - eval_time: 11m
        alertname: LedgerMQNoLeader
        exp_alerts:
          - exp_labels: { severity: critical, cluster: C, node_id: b }
            exp_annotations:
              summary: 'Group b accepts no writes: it has no leader'
              action: 'mqadmin raftStatus says why. Start the members that are missing.'

  - name: a disk fills, and sends fail
    interval: 1m
    input_series:
      - { series: 'rocketmq_storage_size_bytes{cluster="C", node_id="b", instance="n0"}', values: '50+0.05x800' }
      - { series: 'ledgermq_disk_bytes{cluster="C", node_id="b", instance="n0"}', values: '100x800' }
      - { series: 'rocketmq_rpc_latency_milliseconds_count{cluster="C", node_id="b", request_code="send_message_v2", response_code="success"}', values: '0+90x800' }
      - { series: 'rocketmq_rpc_latency_milliseconds_count{cluster="C", node_id="b", request_code="send_message_v2", response_code="service_not_available"}', values: '0+10x800' }
    alert_rule_test:
      - eval_time: 10h
        alertname: LedgerMQDiskFullSoon
        exp_alerts:
          - exp_labels: { severity: warning, cluster: C, node_id: b, instance: n0 }
            exp_annotations: { summary: 'The disk of n0 will be full within three days' }
      - eval_time: 1h
        alertname: LedgerMQSendsFail
        exp_alerts:
          - exp_labels: { severity: critical, cluster: C, node_id: b }
            exp_annotations:
              summary: 'Group b rejects more than 1 % of all sends'
              action: 'The label response_code of rocketmq_rpc_latency_milliseconds_count says why; see "Failed sends" in docs/operating/raft.md.'

  - name: full disks, lost messages and a shared broker name alert until they are over
    interval: 15s
    input_series:
      - { series: 'ledgermq_condition{cluster="C", node_id="b", instance="n0", condition="otherFilesFillDisk", severity="warning", says="Files of other programs fill the disk"}', values: '0x8 1x20 0x20' }
      - { series: 'ledgermq_condition{cluster="C", node_id="b", instance="n0", condition="diskTooSmall", severity="warning", says="The disk is smaller than the others'', and too small for the group''s log"}', values: '0x8 1x20 0x20' }
      - { series: 'ledgermq_condition{cluster="C", node_id="b", instance="n0", condition="retentionCutShort", severity="warning", says="Messages were deleted before fileReservedTime, because the disks are too small"}', values: '0x8 1x20 0x20' }
      - { series: 'ledgermq_condition{cluster="C", node_id="b", instance="n0", condition="deletedUnconsumed", severity="warning", says="Unconsumed messages were deleted to free disk space"}', values: '0x8 1x20 0x20' }
      - { series: 'ledgermq_condition{cluster="C", node_id="b", instance="n0", condition="expiredUnconsumed", severity="warning", says="Unconsumed messages have expired"}', values: '0x8 1x20 0x20' }
      - { series: 'ledgermq_condition{cluster="C", node_id="b", instance="n0", condition="messagesDropped", severity="warning", says="Delayed or retried messages could not be delivered and were dropped"}', values: '0x8 1x20 0x20' }
      - { series: 'ledgermq_condition{cluster="C", node_id="b", instance="n0", condition="transactionsDiscarded", severity="warning", says="Transactions were abandoned because no producer committed or rolled them back"}', values: '0x8 1x20 0x20' }
      - { series: 'ledgermq_condition{cluster="C", node_id="b", instance="n0", condition="nameHeldByOther", severity="critical", says="Another broker has the same brokerName, so clients do not find this one"}', values: '0x8 1x20 0x20' }
      - { series: 'ledgermq_condition{cluster="C", node_id="b", instance="n0", condition="nameTakenOver", severity="warning", says="This broker started empty and took over the name of one whose messages it lacks"}', values: '0x8 1x20 0x20' }
    alert_rule_test:
      - { eval_time: 1m, alertname: LedgerMQCondition, exp_alerts: [] }
      - eval_time: 5m
        alertname: LedgerMQCondition
        exp_alerts:
          - exp_labels: { severity: warning, cluster: C, node_id: b, instance: n0, condition: otherFilesFillDisk, says: 'Files of other programs fill the disk' }
            exp_annotations:
              summary: 'n0: Files of other programs fill the disk'
              action: &remedy 'mqadmin check has the details, docs/operating/monitoring.md the remedy.'
          - exp_labels: { severity: warning, cluster: C, node_id: b, instance: n0, condition: diskTooSmall, says: 'The disk is smaller than the others'', and too small for the group''s log' }
            exp_annotations:
              summary: 'n0: The disk is smaller than the others'', and too small for the group''s log'
              action: *remedy
          - exp_labels: { severity: warning, cluster: C, node_id: b, instance: n0, condition: retentionCutShort, says: 'Messages were deleted before fileReservedTime, because the disks are too small' }
            exp_annotations:
              summary: 'n0: Messages were deleted before fileReservedTime, because the disks are too small'
              action: *remedy
          - exp_labels: { severity: warning, cluster: C, node_id: b, instance: n0, condition: deletedUnconsumed, says: 'Unconsumed messages were deleted to free disk space' }
            exp_annotations:
              summary: 'n0: Unconsumed messages were deleted to free disk space'
              action: *remedy
          - exp_labels: { severity: warning, cluster: C, node_id: b, instance: n0, condition: expiredUnconsumed, says: 'Unconsumed messages have expired' }
            exp_annotations:
              summary: 'n0: Unconsumed messages have expired'
              action: *remedy
          - exp_labels: { severity: warning, cluster: C, node_id: b, instance: n0, condition: messagesDropped, says: 'Delayed or retried messages could not be delivered and were dropped' }
            exp_annotations:
              summary: 'n0: Delayed or retried messages could not be delivered and were dropped'
              action: *remedy
          - exp_labels: { severity: warning, cluster: C, node_id: b, instance: n0, condition: transactionsDiscarded, says: 'Transactions were abandoned because no producer committed or rolled them back' }
            exp_annotations:
              summary: 'n0: Transactions were abandoned because no producer committed or rolled them back'
              action: *remedy
          - exp_labels: { severity: critical, cluster: C, node_id: b, instance: n0, condition: nameHeldByOther, says: 'Another broker has the same brokerName, so clients do not find this one' }
            exp_annotations:
              summary: 'n0: Another broker has the same brokerName, so clients do not find this one'
              action: *remedy
          - exp_labels: { severity: warning, cluster: C, node_id: b, instance: n0, condition: nameTakenOver, says: 'This broker started empty and took over the name of one whose messages it lacks' }
            exp_annotations:
              summary: 'n0: This broker started empty and took over the name of one whose messages it lacks'
              action: *remedy
      - { eval_time: 9m, alertname: LedgerMQCondition, exp_alerts: [] }

  - name: what a broker warns of is an alert until it is over
    interval: 15s
    input_series:
      - { series: 'ledgermq_condition{cluster="C", node_id="b", instance="n0", condition="diskFull", severity="critical", says="The disk is full"}', values: '0x8 1x20 0x20' }
    alert_rule_test:
      - eval_time: 5m
        alertname: LedgerMQCondition
        exp_alerts:
          - exp_labels: { severity: critical, cluster: C, node_id: b, instance: n0, condition: diskFull, says: The disk is full }
            exp_annotations:
              summary: 'n0: The disk is full'
              action: 'mqadmin check has the details, docs/operating/monitoring.md the remedy.'
      - { eval_time: 9m, alertname: LedgerMQCondition, exp_alerts: [] }

  - name: all brokers of one group die, and come back
    interval: 1m
    input_series:
      - { series: 'ledgermq_raft_term{cluster="C", node_id="b", instance="n0", job="mq"}', values: '1x4 stale _x9 2x9' }
      - { series: 'up{instance="n0", job="mq"}', values: '1x4 0x10 1x9' }
      - { series: 'ledgermq_raft_term{cluster="C", node_id="other", instance="m0", job="mq"}', values: '1x25' }
      - { series: 'up{instance="m0", job="mq"}', values: '1x25' }
      - { series: 'up{instance="db", job="postgres"}', values: '0x25' }
    alert_rule_test:
      - { eval_time: 4m, alertname: LedgerMQGroupDown, exp_alerts: [] }
      - eval_time: 10m
        alertname: LedgerMQGroupDown
        exp_alerts:
          - exp_labels: { severity: critical, cluster: C, node_id: b }
            exp_annotations:
              summary: 'No broker of b responds to Prometheus'
              action: 'Start the brokers. If they run, mqadmin check says whether clients reach them.'
      - eval_time: 10m
        alertname: LedgerMQBrokerDown
        exp_alerts:
          - exp_labels: { severity: warning, instance: n0, job: mq }
            exp_annotations:
              summary: 'n0 does not respond to Prometheus, so it is not monitored'
      - { eval_time: 20m, alertname: LedgerMQGroupDown, exp_alerts: [] }
      - { eval_time: 20m, alertname: LedgerMQBrokerDown, exp_alerts: [] }

  - name: Prometheus starts while all brokers are dead
    interval: 1m
    input_series:
      - { series: 'up{instance="n0", job="ledgermq"}', values: '0x9 1x9' }
    alert_rule_test:
      - eval_time: 5m
        alertname: LedgerMQGroupDown
        exp_alerts:
          - exp_labels: { severity: critical, job: ledgermq }
            exp_annotations:
              summary: 'No broker of ledgermq responds to Prometheus'
              action: 'Start the brokers. If they run, mqadmin check says whether clients reach them.'
      - { eval_time: 12m, alertname: LedgerMQGroupDown, exp_alerts: [] }

  - name: the clock of a single broker is an hour ahead
    interval: 1m
    input_series:
      - { series: 'ledgermq_time_seconds{cluster="C", node_id="b", instance="n0"}', values: '0+60x4 3900+60x4 600+60x9' }
    alert_rule_test:
      - { eval_time: 4m, alertname: LedgerMQClockSkew, exp_alerts: [] }
      - eval_time: 9m
        alertname: LedgerMQClockSkew
        exp_alerts:
          - exp_labels: { severity: warning, cluster: C, node_id: b }
            exp_annotations:
              summary: 'The clock of group b is 1h 0m 0s off from Prometheus'
              action: 'Repair NTP on the brokers, or on the machine of Prometheus.'
      - { eval_time: 12m, alertname: LedgerMQClockSkew, exp_alerts: [] }

  - name: lag stays an alert while the leader changes
    interval: 1m
    input_series:
      - { series: 'rocketmq_consumer_lag_latency_milliseconds{consumer_group="g", topic="T", cluster="C", node_id="b", instance="n0"}', values: '900000x9 stale' }
      - { series: 'rocketmq_consumer_lag_latency_milliseconds{consumer_group="g", topic="T", cluster="C", node_id="b", instance="n1"}', values: '_x11 900000x3 0x9' }
    alert_rule_test:
      - eval_time: 10m30s
        alertname: LedgerMQConsumerLag
        exp_alerts:
          - exp_labels: { severity: warning, cluster: C, consumer_group: g, topic: T }
            exp_annotations:
              summary: 'Group g has not consumed messages of T for 900k ms'
              action: 'Start its consumers, or find the message that blocks an orderly one. Delete a group that is no longer used.'
      - eval_time: 12m
        alertname: LedgerMQConsumerLag
        exp_alerts:
          - exp_labels: { severity: warning, cluster: C, consumer_group: g, topic: T }
            exp_annotations:
              summary: 'Group g has not consumed messages of T for 900k ms'
              action: 'Start its consumers, or find the message that blocks an orderly one. Delete a group that is no longer used.'
      - { eval_time: 18m, alertname: LedgerMQConsumerLag, exp_alerts: [] }

  - name: the first dead letter of a group is an alert, as later ones are
    interval: 1m
    input_series:
      - { series: 'rocketmq_send_to_dlq_messages_total{consumer_group="g", topic="T", cluster="C", node_id="b"}', values: '_x5 1x24 2x30' }
    alert_rule_test:
      - eval_time: 6m
        alertname: LedgerMQDeadLetters
        exp_alerts:
          - exp_labels: { severity: warning, cluster: C, consumer_group: g }
            exp_annotations:
              summary: 'Messages of group g were dead-lettered to %DLQ%g'
      - eval_time: 31m
        alertname: LedgerMQDeadLetters
        exp_alerts:
          - exp_labels: { severity: warning, cluster: C, consumer_group: g }
            exp_annotations:
              summary: 'Messages of group g were dead-lettered to %DLQ%g'
      - { eval_time: 25m, alertname: LedgerMQDeadLetters, exp_alerts: [] }
      - { eval_time: 50m, alertname: LedgerMQDeadLetters, exp_alerts: [] }

  - name: a member falls behind, is impaired and stalls
    interval: 1m
    input_series:
      - { series: 'ledgermq_raft_member_lag_bytes{cluster="C", node_id="b", instance="n0", member="n1"}', values: '536870912x14 0x9' }
      - { series: 'ledgermq_raft_impaired{cluster="C", node_id="b", instance="n0"}', values: '1x14 0x9' }
      - { series: 'nodejs_eventloop_lag_p99_seconds{cluster="C", node_id="b", instance="n0", node_type="broker"}', values: '0.5x14 0.01x9' }
    alert_rule_test:
      - eval_time: 12m
        alertname: LedgerMQMemberLag
        exp_alerts:
          - exp_labels: { severity: warning, cluster: C, node_id: b, instance: n0, member: n1 }
            exp_annotations:
              summary: 'Member n1 of b lacks 512MiB of the log'
              action: 'Compare its disk and network with those of the others.'
      - eval_time: 12m
        alertname: LedgerMQMemberImpaired
        exp_alerts:
          - exp_labels: { severity: warning, cluster: C, node_id: b, instance: n0 }
            exp_annotations:
              summary: 'n0 has not recovered from damage or a power loss'
              action: 'Its log says what it waits for. Usually another member has to be started.'
      - eval_time: 12m
        alertname: LedgerMQBrokerStalls
        exp_alerts:
          - exp_labels: { severity: warning, cluster: C, node_id: b, instance: n0, node_type: broker }
            exp_annotations:
              summary: 'n0 stalls for 500ms: it is short of CPU'
      - { eval_time: 16m, alertname: LedgerMQMemberLag, exp_alerts: [] }
      - { eval_time: 16m, alertname: LedgerMQMemberImpaired, exp_alerts: [] }
      - { eval_time: 16m, alertname: LedgerMQBrokerStalls, exp_alerts: [] }

  - name: a slow disk slows commits and causes elections
    interval: 1m
    input_series:
      - { series: 'ledgermq_raft_sync_seconds_total{cluster="C", node_id="b", instance="n0"}', values: '0+60x19 1140x20' }
      - { series: 'ledgermq_raft_syncs_total{cluster="C", node_id="b", instance="n0"}', values: '0+60x40' }
      - { series: 'ledgermq_raft_commit_seconds_total{cluster="C", node_id="b", instance="n0"}', values: '0+120x19 2280x20' }
      - { series: 'ledgermq_raft_entries_total{cluster="C", node_id="b", instance="n0"}', values: '0+60x40' }
      - { series: 'ledgermq_raft_elections_total{cluster="C", node_id="b", instance="n0"}', values: '0+1x19 19x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: LedgerMQSlowDisk
        exp_alerts:
          - exp_labels: { severity: warning, cluster: C, node_id: b, instance: n0 }
            exp_annotations:
              summary: 'The disk of n0 needs 1s for a sync'
      - eval_time: 15m
        alertname: LedgerMQSlowCommits
        exp_alerts:
          - exp_labels: { severity: warning, cluster: C, node_id: b, instance: n0 }
            exp_annotations:
              summary: 'Sends to b wait 2s for a majority'
      - eval_time: 15m
        alertname: LedgerMQManyElections
        exp_alerts:
          - exp_labels: { severity: warning, cluster: C, node_id: b }
            exp_annotations:
              summary: 'Group b changes its leader repeatedly'
              action: 'Look for a stalling disk, a paused machine or a lossy network.'
      - { eval_time: 36m, alertname: LedgerMQSlowDisk, exp_alerts: [] }
      - { eval_time: 36m, alertname: LedgerMQSlowCommits, exp_alerts: [] }
      - { eval_time: 36m, alertname: LedgerMQManyElections, exp_alerts: [] }

  - name: a healthy release in another namespace hides no alert
    interval: 1m
    input_series:
      - { series: 'ledgermq_raft_term{namespace="staging", cluster="C", node_id="b", instance="s0"}', values: '1x20' }
      - { series: 'ledgermq_raft_leads{namespace="staging", cluster="C", node_id="b", instance="s0"}', values: '1x20' }
      - { series: 'ledgermq_raft_voters{namespace="staging", cluster="C", node_id="b", instance="s0"}', values: '3x20' }
      - { series: 'ledgermq_raft_member_up{namespace="staging", cluster="C", node_id="b", instance="s0", member="n1"}', values: '1x20' }
      - { series: 'ledgermq_raft_member_up{namespace="staging", cluster="C", node_id="b", instance="s0", member="n2"}', values: '1x20' }
      - { series: 'ledgermq_raft_leads{namespace="leaderless", cluster="C", node_id="b", instance="l0"}', values: '0x20' }
      - { series: 'ledgermq_raft_term{namespace="down", cluster="C", node_id="b", instance="d0"}', values: '1 1 stale' }
      - { series: 'ledgermq_raft_voters{namespace="fragile", cluster="C", node_id="b", instance="f0"}', values: '3x20' }
      - { series: 'ledgermq_raft_member_up{namespace="fragile", cluster="C", node_id="b", instance="f0", member="n1"}', values: '1x20' }
    promql_expr_test:
      - eval_time: 15m
        expr: count by (alertname, namespace) (ALERTS{alertstate="firing", severity="critical"})
        exp_samples:
          - { labels: '{alertname="LedgerMQNoLeader", namespace="leaderless"}', value: 1 }
          - { labels: '{alertname="LedgerMQGroupDown", namespace="down"}', value: 1 }
          - { labels: '{alertname="LedgerMQOneFailureFromStop", namespace="fragile"}', value: 1 }
