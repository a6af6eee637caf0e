groups:
  - name: troupe-recorded
    rules:
      - record: troupe:produce_records:rate1m
        expr: sum(rate(troupe_produce_records_total[1m]))
      - record: troupe:produce_latency_ms:p99
        expr: histogram_quantile(0.99, sum by (le) (rate(troupe_request_latency_ms_bucket{api="Produce"}[1m])))
      - record: troupe:commit_latency_ms:p99
        expr: histogram_quantile(0.99, sum by (le) (rate(troupe_raft_commit_latency_ms_bucket[1m])))
      - record: troupe:group_lag_records:sum
        expr: sum by (group, topic) (troupe_group_lag_records)
      - record: troupe:request_errors:ratio1m
        expr: sum by (api) (rate(troupe_requests_total{error!="NONE"}[1m])) / sum by (api) (rate(troupe_requests_total[1m]))
  - name: troupe-alerts
    rules:
      - alert: TroupeNodeDown
        expr: up{job="troupe"} == 0
        for: 30s
        labels: {severity: critical}
        annotations: {summary: 'Node {{ $labels.instance }} is unreachable. Another failure may cause partitions to lose quorum.'}
      - alert: TroupePartitionWithoutLeader
        expr: max(troupe_partitions_leaderless) > 0
        for: 30s
        labels: {severity: critical}
        annotations: {summary: '{{ $value }} partitions have no leader and cannot accept writes.'}
      - alert: TroupeMetadataWithoutLeader
        expr: sum(troupe_metadata_leader) < 1
        for: 30s
        labels: {severity: critical}
        annotations: {summary: 'The metadata Raft group has no leader. Topics and cluster configuration cannot be changed.'}
      - alert: TroupeReplicaQuarantined
        expr: troupe_replicas_quarantined > 0
        labels: {severity: critical}
        annotations: {summary: 'A replica on {{ $labels.instance }} is quarantined because its log is corrupt or cannot be verified.'}
      - alert: TroupeStoreQuarantined
        expr: troupe_storage_set_aside > 0
        labels: {severity: warning}
        annotations: {summary: 'The store on {{ $labels.instance }} was corrupt and has been replaced. Check the disk, then delete the quarantined store.'}
      - alert: TroupeDataCorruption
        expr: increase(troupe_scrub_damage_total[1h]) > 0
        labels: {severity: warning}
        annotations: {summary: 'The storage scrub found corrupt data on {{ $labels.instance }}. Check the disk.'}
      - alert: TroupeUnderReplicated
        expr: sum(troupe_partitions_under_replicated) > 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: '{{ $value }} partitions are under-replicated.'}
      - alert: TroupeDiskAlmostFull
        expr: troupe_storage_free_bytes / (troupe_storage_free_bytes + troupe_storage_disk_bytes) < 0.1
        for: 5m
        labels: {severity: warning}
        annotations: {summary: 'Less than 10% of the disk space on {{ $labels.instance }} is free.'}
      - alert: TroupeCertificateExpiringSoon
        expr: troupe_certificate_not_after_seconds - time() < 1209600
        for: 5m
        labels: {severity: warning}
        annotations: {summary: 'Certificate {{ $labels.certificate }} on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}. Replace its files; the node reloads them automatically.'}
      - alert: TroupeCertificateExpiryCritical
        expr: troupe_certificate_not_after_seconds - time() < 86400
        labels: {severity: critical}
        annotations: {summary: 'Certificate {{ $labels.certificate }} on {{ $labels.instance }} has expired or expires within a day. Clients or peers cannot connect after it expires.'}
      - alert: TroupeSlowSync
        expr: histogram_quantile(0.99, sum by (le, instance) (rate(troupe_journal_sync_ms_bucket[5m]))) > 250
        for: 5m
        labels: {severity: warning}
        annotations: {summary: 'The p99 write and fsync latency on {{ $labels.instance }} is {{ $value }} ms.'}
      - alert: TroupeFrequentElections
        expr: sum(increase(troupe_raft_election_count{result="won"}[10m])) / sum(troupe_raft_leader_count) > 3
        labels: {severity: warning}
        annotations: {summary: 'Leader elections are unusually frequent. Check for an overloaded node or network.'}
      - alert: TroupeReplicationLagHigh
        expr: max by (follower_id) (troupe_raft_follower_lag_ms) > 60000
        for: 1m
        labels: {severity: warning}
        annotations: {summary: 'Replication lag on node {{ $labels.follower_id }} is {{ $value }} ms.'}
      - alert: TroupeConsumerLagHigh
        expr: max by (group, topic) (troupe_group_lag_seconds) > 600
        for: 5m
        labels: {severity: warning}
        annotations: {summary: 'Consumer lag of group {{ $labels.group }} on topic {{ $labels.topic }} is {{ $value }} s.'}
      - alert: TroupeRequestErrorRateHigh
        expr: troupe:request_errors:ratio1m > 0.05
        for: 5m
        labels: {severity: warning}
        annotations: {summary: '{{ $value | humanizePercentage }} of {{ $labels.api }} requests are failing.'}
