# Alert rules for brokers with metricsExporterType=PROM. Load them with `rule_files` in prometheus.yml.
# Tested by ledgermq.test.yml: promtool test rules ledgermq.test.yml
# "Alerts" in docs/operating/monitoring.md has the remedies; `scripts/suite.sh alerts` fires each on a real cluster.
# Aggregations keep `namespace`: releases in different namespaces of Kubernetes can have the same names.
groups:
  - name: ledgermq
    rules:
      # Fires for every condition that a broker reports; "Conditions" in docs/operating/monitoring.md lists them.
      - alert: LedgerMQCondition
        expr: ledgermq_condition == 1
        for: 30s
        labels: { severity: '{{ $labels.severity }}' }
        annotations:
          summary: '{{ $labels.instance }}: {{ $labels.says }}'
          action: 'mqadmin check has the details, docs/operating/monitoring.md the remedy.'

      # Dead brokers report nothing, so the group name comes from the last day's samples. After that day, or
      # if Prometheus has never seen the group, the job name is used instead.
      - alert: LedgerMQGroupDown
        expr: |
          group by (namespace, cluster, node_id) (present_over_time(ledgermq_raft_term[1d]))
            unless group by (namespace, cluster, node_id) (ledgermq_raft_term)
          or
          max by (namespace, job) (up{job=~".*ledgermq.*"}) == 0
            unless on (namespace, job) present_over_time(ledgermq_raft_term[1d])
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: 'No broker of {{ or $labels.node_id $labels.job }} responds to Prometheus'
          action: 'Start the brokers. If they run, mqadmin check says whether clients reach them.'

      - alert: LedgerMQBrokerDown
        expr: |
          up == 0 and on (job, instance)
            (up{job=~".*ledgermq.*"} or present_over_time(ledgermq_raft_term[1d]))
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} does not respond to Prometheus, so it is not monitored'

      # Members compare their clocks with each other (the condition clockSkew). This alert detects a wrong
      # clock on a standalone broker, or on a majority of members.
      - alert: LedgerMQClockSkew
        expr: max by (namespace, cluster, node_id) (abs(ledgermq_time_seconds - timestamp(ledgermq_time_seconds))) > 30
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: 'The clock of group {{ $labels.node_id }} is {{ $value | humanizeDuration }} off from Prometheus'
          action: 'Repair NTP on the brokers, or on the machine of Prometheus.'

      - alert: LedgerMQNoLeader
        expr: max by (namespace, cluster, node_id) (ledgermq_raft_leads) == 0
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: 'Group {{ $labels.node_id }} accepts no writes: it has no leader'
          action: 'mqadmin raftStatus says why. Start the members that are missing.'

      - alert: LedgerMQOneFailureFromStop
        expr: |
          1 + sum by (namespace, cluster, node_id) (ledgermq_raft_member_up)
            <= floor(max by (namespace, cluster, node_id) (ledgermq_raft_voters) / 2) + 1
          and max by (namespace, cluster, node_id) (ledgermq_raft_voters) > 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'Group {{ $labels.node_id }}: one more failure stops all writes'
          action: 'mqadmin raftStatus shows which members are missing. Bring them back, or replace them.'

      - alert: LedgerMQMemberDown
        expr: ledgermq_raft_member_up == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: 'Member {{ $labels.member }} of {{ $labels.node_id }} does not respond to its leader, or lags too far to commit'

      - alert: LedgerMQServerDown
        expr: min by (namespace, cluster, server) (ledgermq_server_up) == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.server }} is missing, stopped or denied'
          action: 'mqadmin check says which, and what to do. mqadmin retireServer ends the alert for a proxy, gateway or console that is gone for good.'

      - alert: LedgerMQMemberLag
        expr: ledgermq_raft_member_lag_bytes > 256 * 1024 * 1024
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'Member {{ $labels.member }} of {{ $labels.node_id }} lacks {{ $value | humanize1024 }}B of the log'
          action: 'Compare its disk and network with those of the others.'

      - alert: LedgerMQMemberImpaired
        expr: ledgermq_raft_impaired == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has not recovered from damage or a power loss'
          action: 'Its log says what it waits for. Usually another member has to be started.'

      - alert: LedgerMQManyElections
        expr: sum by (namespace, cluster, node_id) (increase(ledgermq_raft_elections_total[15m])) > 5
        labels: { severity: warning }
        annotations:
          summary: 'Group {{ $labels.node_id }} changes its leader repeatedly'
          action: 'Look for a stalling disk, a paused machine or a lossy network.'

      - alert: LedgerMQDiskFullSoon
        expr: |
          predict_linear(rocketmq_storage_size_bytes[6h], 3 * 86400)
            > on (instance) group_left 0.9 * ledgermq_disk_bytes
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: 'The disk of {{ $labels.instance }} will be full within three days'

      - alert: LedgerMQSlowDisk
        expr: |
          rate(ledgermq_raft_sync_seconds_total[5m]) / rate(ledgermq_raft_syncs_total[5m]) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The disk of {{ $labels.instance }} needs {{ $value | humanizeDuration }} for a sync'

      - alert: LedgerMQSlowCommits
        expr: |
          rate(ledgermq_raft_commit_seconds_total[5m]) / rate(ledgermq_raft_entries_total[5m]) > 0.5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Sends to {{ $labels.node_id }} wait {{ $value | humanizeDuration }} for a majority'

      - alert: LedgerMQSendsFail
        expr: |
          sum by (namespace, cluster, node_id) (rate(rocketmq_rpc_latency_milliseconds_count{request_code=~"send_.*", response_code!="success"}[5m]))
            > 0.01 * sum by (namespace, cluster, node_id) (rate(rocketmq_rpc_latency_milliseconds_count{request_code=~"send_.*"}[5m]))
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: 'Group {{ $labels.node_id }} rejects more than 1 % of all sends'
          action: 'The label response_code of rocketmq_rpc_latency_milliseconds_count says why; see "Failed sends" in docs/operating/raft.md.'

      # Only leaders report lag. The range spans an election, which would otherwise resolve the alert.
      - alert: LedgerMQConsumerLag
        expr: |
          max by (namespace, cluster, consumer_group, topic) (max_over_time(rocketmq_consumer_lag_latency_milliseconds[2m]))
            > 10 * 60 * 1000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Group {{ $labels.consumer_group }} has not consumed messages of {{ $labels.topic }} for {{ $value | humanize }} ms'
          action: 'Start its consumers, or find the message that blocks an orderly one. Delete a group that is no longer used.'

      # A group's counter first appears with its first dead letter, which increase() misses.
      - alert: LedgerMQDeadLetters
        expr: |
          sum by (namespace, cluster, consumer_group) (
            increase(rocketmq_send_to_dlq_messages_total[15m]) > 0
            or (rocketmq_send_to_dlq_messages_total unless rocketmq_send_to_dlq_messages_total offset 15m)
          ) > 0
        labels: { severity: warning }
        annotations:
          summary: 'Messages of group {{ $labels.consumer_group }} were dead-lettered to %DLQ%{{ $labels.consumer_group }}'

      - alert: LedgerMQBrokerStalls
        expr: nodejs_eventloop_lag_p99_seconds{node_type="broker"} > 0.25
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} stalls for {{ $value | humanizeDuration }}: it is short of CPU'
