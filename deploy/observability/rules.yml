# These rules work with any job name, and with scraped or pushed metrics. They evaluate each cluster separately.
# Every alert needs a test in rules_test.yml and a section in docs/guides/runbooks.md.
groups:
  - name: troupe-recorded
    rules:
      - record: troupe:produce_records:rate1m
        expr: sum by (cluster_id) (rate(troupe_produce_records_total[1m]))
      - record: troupe:produce_duration_seconds:p99
        expr: >-
          histogram_quantile(0.99,
          sum by (le, cluster_id) (rate(troupe_request_duration_seconds_bucket{api="Produce"}[1m])))
      - record: troupe:commit_duration_seconds:p99
        expr: histogram_quantile(0.99, sum by (le, cluster_id) (rate(troupe_raft_commit_duration_seconds_bucket[1m])))
      - record: troupe:group_lag_records:sum
        expr: sum by (cluster_id, group, topic) (troupe_group_lag_records)
      - record: troupe:request_errors:ratio1m
        expr: >-
          sum by (cluster_id, api) (rate(troupe_requests_total{error!="NONE"}[1m]))
          / sum by (cluster_id, api) (rate(troupe_requests_total[1m]))
  - name: troupe-alerts
    rules:
      - alert: TroupeNodeDown
        expr: max by (cluster_id, peer) (troupe_peer_up) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: 'Node {{ $labels.peer }} is unreachable. Another failure may cause quorum loss.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupenodedown
      - alert: TroupeClusterUnreachable
        expr: >-
          group by (cluster_id) (last_over_time(troupe_build_info{cluster_id!=""}[1d]))
          unless group by (cluster_id) (troupe_build_info)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'No node of the cluster is reporting metrics.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupeclusterunreachable
      - alert: TroupeNodeMetricsMissing
        expr: max by (cluster_id) (troupe_nodes_up) - count by (cluster_id) (troupe_build_info) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} running nodes are not reporting metrics.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupenodemetricsmissing
      - alert: TroupeMetricsAbsent
        expr: absent(troupe_build_info)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Prometheus has no metrics from any Troupe cluster.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupemetricsabsent
      - alert: TroupePartitionWithoutLeader
        expr: max by (cluster_id) (troupe_partitions_leaderless) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} partitions have no known leader and may be unavailable.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupepartitionwithoutleader
      - alert: TroupeMetadataWithoutLeader
        expr: sum by (cluster_id) (troupe_metadata_leader) < 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: 'The metadata Raft group has no leader. Topics and configuration cannot be changed.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupemetadatawithoutleader
      - alert: TroupeReplicaQuarantined
        expr: troupe_replicas_quarantined > 0
        labels: {severity: critical}
        annotations:
          summary: 'A replica on {{ $labels.instance }} is quarantined because it is corrupt or cannot be verified.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupereplicaquarantined
      - alert: TroupeStoreQuarantined
        expr: troupe_storage_quarantined_stores > 0
        labels: {severity: warning}
        annotations:
          summary: 'The store on {{ $labels.instance }} was corrupt and has been replaced.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupestorequarantined
      - alert: TroupeErasureOverdue
        expr: troupe_storage_erasure_overdue_seconds > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Deleted records on {{ $labels.instance }} may have outlived the erasure deadline.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupeerasureoverdue
      - alert: TroupeDataCorruption
        expr: increase(troupe_scrub_corruptions_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: 'The storage scrub found corrupt data on {{ $labels.instance }}.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupedatacorruption
      - alert: TroupeUnderReplicated
        expr: sum by (cluster_id) (troupe_partitions_under_replicated) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} partitions are under-replicated.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupeunderreplicated
      - alert: TroupeDiskAlmostFull
        expr: troupe_storage_free_bytes / (troupe_storage_free_bytes + troupe_storage_disk_bytes) < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Less than 10% of the disk space on {{ $labels.instance }} is free.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupediskalmostfull
      - alert: TroupeCertificateExpiringSoon
        expr: troupe_certificate_not_after_seconds - time() < 1209600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Certificate {{ $labels.certificate }} on {{ $labels.instance }} expires within 14 days.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupecertificateexpiringsoon
      - alert: TroupeCertificateExpiryCritical
        expr: troupe_certificate_not_after_seconds - time() < 86400
        labels: {severity: critical}
        annotations:
          summary: 'Certificate {{ $labels.certificate }} on {{ $labels.instance }} has less than a day of validity.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupecertificateexpirycritical
      - alert: TroupeSlowSync
        expr: >-
          histogram_quantile(0.99,
          sum by (le, cluster_id, instance) (rate(troupe_group_commit_sync_duration_seconds_bucket[5m]))) > 0.25
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The p99 write and fsync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupeslowsync
      - alert: TroupeLogRecordsDropped
        expr: increase(troupe_log_records_dropped_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.instance }} is dropping log records.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupelogrecordsdropped
      - alert: TroupeCoordinatorStuck
        expr: troupe_coordinators_stuck > 0
        labels: {severity: critical}
        annotations:
          summary: 'A coordinator on node {{ $labels.instance }} is stuck.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupecoordinatorstuck
      - alert: TroupeFrequentElections
        expr: >-
          sum by (cluster_id) (increase(troupe_raft_elections_total{result="won"}[10m]))
          / sum by (cluster_id) (troupe_raft_leader_count) > 3
        labels: {severity: warning}
        annotations:
          summary: 'Leader elections are unusually frequent.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupefrequentelections
      - alert: TroupeReplicationLagHigh
        expr: max by (cluster_id, follower_id) (troupe_raft_follower_lag_seconds) > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Replication lag on node {{ $labels.follower_id }} is {{ $value | humanizeDuration }}.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupereplicationlaghigh
      - alert: TroupeConsumerLagHigh
        expr: max by (cluster_id, group, topic) (troupe_group_lag_seconds) > 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Consumer lag of group {{ $labels.group }} is {{ $value | humanizeDuration }}.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupeconsumerlaghigh
      - alert: TroupeRequestErrorRateHigh
        expr: troupe:request_errors:ratio1m > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value | humanizePercentage }} of {{ $labels.api }} requests are failing.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#trouperequesterrorratehigh
      - alert: TroupeUploadStalled
        expr: sum by (cluster_id, instance) (troupe_tiering_stalled_partitions) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.instance }} cannot upload tiered partitions.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupeuploadstalled
      - alert: TroupeUploadLagHigh
        expr: >-
          sum by (cluster_id, instance) (troupe_tiering_upload_lag_bytes)
          > max by (cluster_id, instance) (troupe_storage_free_bytes)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.instance }} has more data awaiting upload than free disk space.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupeuploadlaghigh
      - alert: TroupeRemoteReadsFailing
        expr: sum by (cluster_id, instance) (rate(troupe_tiering_read_failures_total[2m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.instance }} cannot read tiered records.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#trouperemotereadsfailing
      - alert: TroupeMirrorLagHigh
        expr: max by (cluster_id, mirror) (troupe_mirror_lag_seconds) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Mirror {{ $labels.mirror }} lags by more than one minute.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupemirrorlaghigh
      - alert: TroupeMirrorPartitionsStopped
        expr: max by (cluster_id, mirror) (troupe_mirror_partitions_stopped) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Mirror {{ $labels.mirror }} has stopped partitions.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupemirrorpartitionsstopped
      - alert: TroupeMirrorSyncFailing
        expr: max by (cluster_id, mirror) (troupe_mirror_sync_problems) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Mirror {{ $labels.mirror }} cannot synchronize topics, offsets or ACLs.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupemirrorsyncfailing
      - alert: TroupeBackupStale
        expr: >-
          max by (cluster_id) (troupe_backup_age_seconds)
          > 2 * max by (cluster_id) (troupe_backup_interval_seconds)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'No restore point has been created for {{ $value | humanizeDuration }}.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupebackupstale
      - alert: TroupeBackupPartial
        expr: max by (cluster_id) (troupe_backup_omitted_topics) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The latest restore point lacks {{ $value }} selected topics.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupebackuppartial
      - alert: TroupePoolNearlyFull
        expr: max by (cluster_id, instance, pool, largest_user) (troupe_pool_usage{largest_user!=""})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: >-
            Pool {{ $labels.pool }} on node {{ $labels.instance }} is {{ $value | humanizePercentage }} full.
            Its largest user is {{ $labels.largest_user }}.
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupepoolnearlyfull
      - alert: TroupeLongRunningTransaction
        expr: max by (cluster_id) (troupe_transactions_oldest_seconds) > 300
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'A transaction has been open for {{ $value | humanizeDuration }}.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupelongrunningtransaction
      - alert: TroupeDeadLetterRecordsLost
        expr: sum by (cluster_id, instance) (increase(troupe_share_dead_letters_total{outcome="lost"}[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.instance }} could not write records to a dead-letter topic.'
          runbook_url: https://github.com/troupe-mq/troupe/blob/main/docs/guides/runbooks.md#troupedeadletterrecordslost
