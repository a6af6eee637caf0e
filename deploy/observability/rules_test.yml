# Run with: promtool test rules rules_test.yml
# Each alert must fire for the cluster "bad" and not for the cluster "ok".
rule_files: [rules.yml]
evaluation_interval: 1m
group_eval_order: [troupe-recorded, troupe-alerts]
tests:
  - interval: 1m
    input_series:
      - series: troupe_peer_up{cluster_id="bad", instance="1", peer="3"}
        values: 0x20
      - series: troupe_peer_up{cluster_id="bad", instance="2", peer="3"}
        values: 0x20
      - series: troupe_peer_up{cluster_id="ok", instance="1", peer="3"}
        values: 0x20
      - series: troupe_peer_up{cluster_id="ok", instance="2", peer="3"}
        values: 1x20
    alert_rule_test:
      - alertname: TroupeNodeDown
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: critical, cluster_id: bad, peer: '3'}
            exp_annotations:
              summary: Node 3 is unreachable. Another failure may cause quorum loss.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupenodedown
  - interval: 1m
    input_series:
      - series: troupe_build_info{cluster_id="bad", instance="1"}
        values: 1 stale
      - series: troupe_build_info{cluster_id="ok", instance="1"}
        values: 1x20
    alert_rule_test:
      - alertname: TroupeClusterUnreachable
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: critical, cluster_id: bad}
            exp_annotations:
              summary: No node of the cluster is reporting metrics.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupeclusterunreachable
  - interval: 1m
    input_series:
      - series: troupe_nodes_up{cluster_id="bad", instance="1"}
        values: 3x20
      - series: troupe_build_info{cluster_id="bad", instance="1"}
        values: 1x20
      - series: troupe_nodes_up{cluster_id="ok", instance="1"}
        values: 1x20
      - series: troupe_build_info{cluster_id="ok", instance="1"}
        values: 1x20
    alert_rule_test:
      - alertname: TroupeNodeMetricsMissing
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster_id: bad}
            exp_annotations:
              summary: 2 running nodes are not reporting metrics.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupenodemetricsmissing
  - interval: 1m
    input_series:
      - series: troupe_build_info{cluster_id="ok", instance="1"}
        values: _x16 1x20
    alert_rule_test:
      - alertname: TroupeMetricsAbsent
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: Prometheus has no metrics from any Troupe cluster.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupemetricsabsent
      - {alertname: TroupeMetricsAbsent, eval_time: 30m, exp_alerts: []}
  - interval: 1m
    input_series:
      - series: troupe_partitions_leaderless{cluster_id="bad", instance="1"}
        values: 4x20
      - series: troupe_partitions_leaderless{cluster_id="ok", instance="1"}
        values: 0x14 4
    alert_rule_test:
      - alertname: TroupePartitionWithoutLeader
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: critical, cluster_id: bad}
            exp_annotations:
              summary: 4 partitions have no known leader and may be unavailable.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupepartitionwithoutleader
  - interval: 1m
    input_series:
      - series: troupe_metadata_leader{cluster_id="bad", instance="1"}
        values: 0x20
      - series: troupe_metadata_leader{cluster_id="ok", instance="1"}
        values: 1x20
    alert_rule_test:
      - alertname: TroupeMetadataWithoutLeader
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: critical, cluster_id: bad}
            exp_annotations:
              summary: The metadata Raft group has no leader. Topics and configuration cannot be changed.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupemetadatawithoutleader
  - interval: 1m
    input_series:
      - series: troupe_replicas_quarantined{cluster_id="bad", instance="1"}
        values: 1x20
      - series: troupe_replicas_quarantined{cluster_id="ok", instance="1"}
        values: 0x20
    alert_rule_test:
      - alertname: TroupeReplicaQuarantined
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: critical, cluster_id: bad, instance: '1'}
            exp_annotations:
              summary: A replica on 1 is quarantined because it is corrupt or cannot be verified.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupereplicaquarantined
  - interval: 1m
    input_series:
      - series: troupe_storage_quarantined_stores{cluster_id="bad", instance="1"}
        values: 1x20
      - series: troupe_storage_quarantined_stores{cluster_id="ok", instance="1"}
        values: 0x20
    alert_rule_test:
      - alertname: TroupeStoreQuarantined
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster_id: bad, instance: '1'}
            exp_annotations:
              summary: The store on 1 was corrupt and has been replaced.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupestorequarantined
  - interval: 1m
    input_series:
      - series: troupe_scrub_corruptions_total{cluster_id="bad", instance="1"}
        values: 0 1x20
      - series: troupe_scrub_corruptions_total{cluster_id="ok", instance="1"}
        values: 1x20
    alert_rule_test:
      - alertname: TroupeDataCorruption
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster_id: bad, instance: '1'}
            exp_annotations:
              summary: The storage scrub found corrupt data on 1.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupedatacorruption
  - interval: 1m
    input_series:
      - series: troupe_partitions_under_replicated{cluster_id="bad", instance="1"}
        values: 7x20
      - series: troupe_partitions_under_replicated{cluster_id="ok", instance="1"}
        values: 0x14 7
    alert_rule_test:
      - alertname: TroupeUnderReplicated
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster_id: bad}
            exp_annotations:
              summary: 7 partitions are under-replicated.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupeunderreplicated
  - interval: 1m
    input_series:
      - series: troupe_storage_free_bytes{cluster_id="bad", instance="1"}
        values: 9x20
      - series: troupe_storage_disk_bytes{cluster_id="bad", instance="1"}
        values: 91x20
      - series: troupe_storage_free_bytes{cluster_id="ok", instance="1"}
        values: 11x20
      - series: troupe_storage_disk_bytes{cluster_id="ok", instance="1"}
        values: 89x20
    alert_rule_test:
      - alertname: TroupeDiskAlmostFull
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster_id: bad, instance: '1'}
            exp_annotations:
              summary: Less than 10% of the disk space on 1 is free.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupediskalmostfull
  - interval: 1m
    input_series:
      - series: troupe_certificate_not_after_seconds{cluster_id="bad", instance="1", certificate="SSL"}
        values: 1200000x20
      - series: troupe_certificate_not_after_seconds{cluster_id="ok", instance="1", certificate="SSL"}
        values: 1300000x20
    alert_rule_test:
      - alertname: TroupeCertificateExpiringSoon
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster_id: bad, instance: '1', certificate: SSL}
            exp_annotations:
              summary: Certificate SSL on 1 expires within 14 days.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupecertificateexpiringsoon
  - interval: 1m
    input_series:
      - series: troupe_certificate_not_after_seconds{cluster_id="bad", instance="1", certificate="SSL"}
        values: 80000x20
      - series: troupe_certificate_not_after_seconds{cluster_id="ok", instance="1", certificate="SSL"}
        values: 90000x20
    alert_rule_test:
      - alertname: TroupeCertificateExpiryCritical
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: critical, cluster_id: bad, instance: '1', certificate: SSL}
            exp_annotations:
              summary: Certificate SSL on 1 has less than a day of validity.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupecertificateexpirycritical
  - interval: 1m
    input_series:
      - series: troupe_group_commit_sync_duration_seconds_bucket{cluster_id="bad", instance="1", le="0.25"}
        values: 0x20
      - series: troupe_group_commit_sync_duration_seconds_bucket{cluster_id="bad", instance="1", le="0.5"}
        values: 0x20
      - series: troupe_group_commit_sync_duration_seconds_bucket{cluster_id="bad", instance="1", le="+Inf"}
        values: 0+60x20
      - series: troupe_group_commit_sync_duration_seconds_bucket{cluster_id="ok", instance="1", le="0.25"}
        values: 0+60x20
      - series: troupe_group_commit_sync_duration_seconds_bucket{cluster_id="ok", instance="1", le="0.5"}
        values: 0+60x20
      - series: troupe_group_commit_sync_duration_seconds_bucket{cluster_id="ok", instance="1", le="+Inf"}
        values: 0+60x20
    alert_rule_test:
      - alertname: TroupeSlowSync
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster_id: bad, instance: '1'}
            exp_annotations:
              summary: The p99 write and fsync latency on 1 is 500ms.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupeslowsync
  - interval: 1m
    input_series:
      - series: troupe_raft_elections_total{cluster_id="bad", instance="1", result="won"}
        values: 0+4x20
      - series: troupe_raft_leader_count{cluster_id="bad", instance="1"}
        values: 10x20
      - series: troupe_raft_elections_total{cluster_id="ok", instance="1", result="won"}
        values: 0+2x20
      - series: troupe_raft_leader_count{cluster_id="ok", instance="1"}
        values: 10x20
    alert_rule_test:
      - alertname: TroupeFrequentElections
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster_id: bad}
            exp_annotations:
              summary: Leader elections are unusually frequent.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupefrequentelections
  - interval: 1m
    input_series:
      - series: troupe_raft_follower_lag_seconds{cluster_id="bad", instance="1", follower_id="2"}
        values: 90x20
      - series: troupe_raft_follower_lag_seconds{cluster_id="ok", instance="1", follower_id="2"}
        values: 59x20
    alert_rule_test:
      - alertname: TroupeReplicationLagHigh
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster_id: bad, follower_id: '2'}
            exp_annotations:
              summary: Replication lag on node 2 is 1m 30s.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupereplicationlaghigh
  - interval: 1m
    input_series:
      - series: troupe_group_lag_seconds{cluster_id="bad", instance="1", group="g", topic="t"}
        values: 660x20
      - series: troupe_group_lag_seconds{cluster_id="ok", instance="1", group="g", topic="t"}
        values: 590x20
    alert_rule_test:
      - alertname: TroupeConsumerLagHigh
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster_id: bad, group: g, topic: t}
            exp_annotations:
              summary: Consumer lag of group g is 11m 0s.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupeconsumerlaghigh
  - interval: 15s
    input_series:
      - series: troupe_requests_total{cluster_id="bad", instance="1", api="Produce", error="NONE"}
        values: 0+90x60
      - series: troupe_requests_total{cluster_id="bad", instance="1", api="Produce", error="CORRUPT_MESSAGE"}
        values: 0+10x60
      - series: troupe_requests_total{cluster_id="ok", instance="1", api="Produce", error="NONE"}
        values: 0+99x60
      - series: troupe_requests_total{cluster_id="ok", instance="1", api="Produce", error="CORRUPT_MESSAGE"}
        values: 0+1x60
    alert_rule_test:
      - alertname: TroupeRequestErrorRateHigh
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster_id: bad, api: Produce}
            exp_annotations:
              summary: 10% of Produce requests are failing.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#trouperequesterrorratehigh
  - interval: 1m
    input_series:
      - series: troupe_mirror_lag_seconds{cluster_id="bad", instance="1", mirror="m"}
        values: 90x20
      - series: troupe_mirror_lag_seconds{cluster_id="ok", instance="1", mirror="m"}
        values: 50x20
    alert_rule_test:
      - alertname: TroupeMirrorLagHigh
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster_id: bad, mirror: m}
            exp_annotations:
              summary: Mirror m lags by more than one minute.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupemirrorlaghigh
  - interval: 1m
    input_series:
      - series: troupe_mirror_partitions_stopped{cluster_id="bad", instance="1", mirror="m"}
        values: 1x20
      - series: troupe_mirror_partitions_stopped{cluster_id="ok", instance="1", mirror="m"}
        values: 0x20
    alert_rule_test:
      - alertname: TroupeMirrorPartitionsStopped
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster_id: bad, mirror: m}
            exp_annotations:
              summary: Mirror m has stopped partitions.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupemirrorpartitionsstopped
  - interval: 1m
    input_series:
      - series: troupe_mirror_sync_problems{cluster_id="bad", instance="1", mirror="m"}
        values: 1x20
      - series: troupe_mirror_sync_problems{cluster_id="ok", instance="1", mirror="m"}
        values: 0x20
    alert_rule_test:
      - alertname: TroupeMirrorSyncFailing
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster_id: bad, mirror: m}
            exp_annotations:
              summary: Mirror m cannot synchronize topics, offsets or ACLs.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupemirrorsyncfailing
  - interval: 1m
    input_series:
      - series: troupe_backup_age_seconds{cluster_id="bad", instance="1"}
        values: 0+60x30
      - series: troupe_backup_interval_seconds{cluster_id="bad", instance="1"}
        values: 300x30
      - series: troupe_backup_age_seconds{cluster_id="ok", instance="1"}
        values: 310x30
      - series: troupe_backup_interval_seconds{cluster_id="ok", instance="1"}
        values: 300x30
      - series: troupe_backup_age_seconds{cluster_id="disabled", instance="1"}
        values: 0x30
      - series: troupe_backup_interval_seconds{cluster_id="disabled", instance="1"}
        values: 0x30
    alert_rule_test:
      - alertname: TroupeBackupStale
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning, cluster_id: bad}
            exp_annotations:
              summary: No restore point has been created for 25m 0s.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupebackupstale
  - interval: 1m
    input_series:
      - series: troupe_log_records_dropped_total{cluster_id="bad", instance="1"}
        values: 0+5x10
      - series: troupe_log_records_dropped_total{cluster_id="ok", instance="1"}
        values: 7x10
    alert_rule_test:
      - alertname: TroupeLogRecordsDropped
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, cluster_id: bad, instance: "1"}
            exp_annotations:
              summary: Node 1 is dropping log records.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupelogrecordsdropped
  - interval: 1m
    input_series:
      - series: troupe_coordinators_stuck{cluster_id="bad", instance="1"}
        values: 1x10
      - series: troupe_coordinators_stuck{cluster_id="ok", instance="1"}
        values: 0x10
    alert_rule_test:
      - alertname: TroupeCoordinatorStuck
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: critical, cluster_id: bad, instance: "1"}
            exp_annotations:
              summary: A coordinator on node 1 is stuck.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupecoordinatorstuck
  - interval: 1m
    input_series:
      - series: troupe_backup_omitted_topics{cluster_id="bad", instance="1"}
        values: 2x10
      - series: troupe_backup_omitted_topics{cluster_id="ok", instance="1"}
        values: 0x7 1x2
    alert_rule_test:
      - alertname: TroupeBackupPartial
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, cluster_id: bad}
            exp_annotations:
              summary: The latest restore point lacks 2 selected topics.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupebackuppartial
  - interval: 1m
    input_series:
      - series: troupe_storage_erasure_overdue_seconds{cluster_id="bad", instance="1"}
        values: 1+60x15
      - series: troupe_storage_erasure_overdue_seconds{cluster_id="ok", instance="1"}
        values: 0x15
    alert_rule_test:
      - alertname: TroupeErasureOverdue
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster_id: bad, instance: "1"}
            exp_annotations:
              summary: Deleted records on 1 may have outlived the erasure deadline.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupeerasureoverdue
  - interval: 1m
    input_series:
      - series: troupe_pool_usage{cluster_id="bad", instance="1", pool="groups", largest_user="User:jobs"}
        values: 0.85x10
      - series: troupe_pool_usage{cluster_id="ok", instance="1", pool="groups"}
        values: 0.7x10
    alert_rule_test:
      - alertname: TroupePoolNearlyFull
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, cluster_id: bad, instance: "1", pool: groups, largest_user: "User:jobs"}
            exp_annotations:
              summary: Pool groups on node 1 is 85% full. Its largest user is User:jobs.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupepoolnearlyfull
  - interval: 1m
    input_series:
      - series: troupe_transactions_oldest_seconds{cluster_id="bad", instance="1"}
        values: 0+60x20
      - series: troupe_transactions_oldest_seconds{cluster_id="ok", instance="1"}
        values: 290x20
    alert_rule_test:
      - alertname: TroupeLongRunningTransaction
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster_id: bad}
            exp_annotations:
              summary: A transaction has been open for 15m 0s.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupelongrunningtransaction
  - interval: 1m
    input_series:
      - series: troupe_tiering_stalled_partitions{cluster_id="bad", instance="1"}
        values: 2x20
      - series: troupe_tiering_stalled_partitions{cluster_id="ok", instance="1"}
        values: 1 1 0x20
    alert_rule_test:
      - alertname: TroupeUploadStalled
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster_id: bad, instance: '1'}
            exp_annotations:
              summary: Node 1 cannot upload tiered partitions.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupeuploadstalled
  - interval: 1m
    input_series:
      - series: troupe_tiering_upload_lag_bytes{cluster_id="bad", instance="1"}
        values: 200x20
      - series: troupe_tiering_upload_lag_bytes{cluster_id="ok", instance="1"}
        values: 10x20
      - series: troupe_storage_free_bytes{cluster_id="bad", instance="1"}
        values: 100x20
      - series: troupe_storage_free_bytes{cluster_id="ok", instance="1"}
        values: 100x20
    alert_rule_test:
      - alertname: TroupeUploadLagHigh
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster_id: bad, instance: '1'}
            exp_annotations:
              summary: Node 1 has more data awaiting upload than free disk space.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupeuploadlaghigh
  - interval: 1m
    input_series:
      - series: troupe_tiering_read_failures_total{cluster_id="bad", instance="1"}
        values: 0+5x20
      - series: troupe_tiering_read_failures_total{cluster_id="ok", instance="1"}
        values: 0 1x20
    alert_rule_test:
      - alertname: TroupeRemoteReadsFailing
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster_id: bad, instance: '1'}
            exp_annotations:
              summary: Node 1 cannot read tiered records.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#trouperemotereadsfailing
  - interval: 1m
    input_series:
      - series: troupe_share_dead_letters_total{cluster_id="bad", instance="1", outcome="lost"}
        values: 0 1x20
      - series: troupe_share_dead_letters_total{cluster_id="bad", instance="1", outcome="written"}
        values: 0x20
      - series: troupe_share_dead_letters_total{cluster_id="ok", instance="1", outcome="lost"}
        values: 0x20
      - series: troupe_share_dead_letters_total{cluster_id="ok", instance="1", outcome="written"}
        values: 0+1x20
    alert_rule_test:
      - alertname: TroupeDeadLetterRecordsLost
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster_id: bad, instance: '1'}
            exp_annotations:
              summary: Node 1 could not write records to a dead-letter topic.
              runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupedeadletterrecordslost
