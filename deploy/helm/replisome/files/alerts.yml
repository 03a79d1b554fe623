# Alert rules for Prometheus. `replisome explain ALERT` and docs/reference/alerts.md explain each.
#
# Series of the leader are aggregated without `instance` and `pod`, so that an alert outlasts a change of leader.
# `x != x` selects NaN, which means unknown.
# `unless on (route) replisome_route_info{route!="mirror"}` keeps the routes that no leader reports: those of mirrors.
groups:
  - name: replisome
    rules:
      - alert: ReplisomeNoLeader
        expr: |
          max without (instance, pod) (replisome_controller_has_quorum) == 0
          or absent(replisome_controller_has_quorum)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No controller leads, or none can be scraped"
          runbook_url: docs/reference/alerts.md#replisomenoleader

      - alert: ReplisomeMemberDown
        expr: |
          up == 0 and on (job, instance) max_over_time(replisome_build_info[1d])
          or up{pod!=""} == 0 and on (job, namespace, pod) max_over_time(replisome_build_info[1d])
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped"
          runbook_url: docs/reference/alerts.md#replisomememberdown

      - alert: ReplisomeMemberNotReady
        expr: replisome_ready == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} runs, but is not ready"
          runbook_url: docs/reference/alerts.md#replisomemembernotready

      # The average also finds a crash loop.
      - alert: ReplisomeControllerUnavailable
        expr: max without (instance, pod) (avg_over_time(replisome_voter_available[5m])) < 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Controller {{ $labels.controller }} cannot take over"
          runbook_url: docs/reference/alerts.md#replisomecontrollerunavailable

      - alert: ReplisomeMovesHeld
        expr: max without (instance, pod) (replisome_controller_moves_held) == 1
        labels: {severity: critical}
        annotations:
          summary: "Many workers disappeared at once, and keep their partitions"
          runbook_url: docs/reference/alerts.md#replisomemovesheld

      - alert: ReplisomeWorkerLost
        expr: max without (instance, pod) (replisome_worker_state{state="lost"}) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Worker {{ $labels.worker }} is lost"
          runbook_url: docs/reference/alerts.md#replisomeworkerlost

      - alert: ReplisomeDiskAlmostFull
        expr: replisome_controller_disk_free_bytes < 64 * 1024 * 1024
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Controller {{ $labels.instance }} has less than 64 MiB of free space"
          runbook_url: docs/reference/alerts.md#replisomediskalmostfull

      - alert: ReplisomeDiskSlow
        expr: replisome_controller_fsync_seconds{quantile="0.99"} > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of controller {{ $labels.instance }} is too slow"
          runbook_url: docs/reference/alerts.md#replisomediskslow

      - alert: ReplisomeClusterUnreachable
        expr: max without (instance, pod) (replisome_cluster_reachable) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The leader cannot reach all brokers of cluster {{ $labels.cluster }}"
          runbook_url: docs/reference/alerts.md#replisomeclusterunreachable

      - alert: ReplisomeClusterThrottled
        expr: max without (instance, pod) (avg_over_time(replisome_cluster_throttled[5m])) > 0.5
        for: 15m
        labels: {severity: info}
        annotations:
          summary: "A quota of cluster {{ $labels.cluster }} causes lag"
          runbook_url: docs/reference/alerts.md#replisomeclusterthrottled

      - alert: ReplisomeRouteFailing
        expr: max without (instance, pod) (replisome_route_state{state="failing"}) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The topics of route {{ $labels.route }} cannot be inspected"
          runbook_url: docs/reference/alerts.md#replisomeroutefailing

      - alert: ReplisomeRouteLagging
        expr: |
          max without (instance, pod) (replisome_route_lag_seconds) > 300
          unless ignoring (state) max without (instance, pod) (replisome_route_state{state="paused"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Route {{ $labels.route }} is {{ $value | humanizeDuration }} behind"
          runbook_url: docs/reference/alerts.md#replisomeroutelagging

      - alert: ReplisomeRollingLag
        expr: max without (instance, pod, code, kind, severity, state) (replisome_condition{code="rolling-lag"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Route {{ $labels.route }} is paused or behind during a rolling switch"
          runbook_url: docs/reference/alerts.md#replisomerollinglag

      # Feeds have no such series.
      - alert: ReplisomeNotReadyForFailover
        expr: max without (instance, pod) (replisome_route_failover_ready) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Route {{ $labels.route }} is not ready for a failover"
          runbook_url: docs/reference/alerts.md#replisomenotreadyforfailover

      # If the RPO is unknown, the time since the source's last response stands in for it.
      - alert: ReplisomeRpoExceeded
        expr: |
          max without (instance, pod) (
            replisome_route_failover_loss_seconds > 120
            or (time() - replisome_route_source_seen_timestamp_seconds) > 120
          ) unless on (route) replisome_route_info{purpose="feed"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A failover of route {{ $labels.route }} could lose the writes of the last {{ $value | humanizeDuration }}"
          runbook_url: docs/reference/alerts.md#replisomerpoexceeded

      - alert: ReplisomeLagUnknown
        expr: |
          max without (instance, pod) (replisome_route_lag_records != replisome_route_lag_records)
          unless ignoring (state) max without (instance, pod) (replisome_route_state{state="paused"}) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The lag of route {{ $labels.route }} is unknown"
          runbook_url: docs/reference/alerts.md#replisomelagunknown

      - alert: ReplisomePartitionsFailed
        expr: max without (instance, pod) (replisome_route_partitions{state="failed"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Route {{ $labels.route }} has partitions that need a decision"
          runbook_url: docs/reference/alerts.md#replisomepartitionsfailed

      - alert: ReplisomePartitionsWaiting
        expr: max without (instance, pod) (replisome_route_partitions{state="waiting"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Route {{ $labels.route }} has partitions that are blocked"
          runbook_url: docs/reference/alerts.md#replisomepartitionswaiting

      - alert: ReplisomePartitionsUnassigned
        expr: max without (instance, pod) (replisome_route_partitions{state="unassigned"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Route {{ $labels.route }} has partitions without a worker"
          runbook_url: docs/reference/alerts.md#replisomepartitionsunassigned

      - alert: ReplisomeTopicWaiting
        expr: max without (instance, pod) (replisome_topic_waiting) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Topic {{ $labels.topic }} of route {{ $labels.route }} waits: {{ $labels.reason }}"
          runbook_url: docs/reference/alerts.md#replisometopicwaiting

      - alert: ReplisomePartitionsHeld
        expr: |
          count without (instance, pod, partition) (replisome_partition_held{reason!="paused"} == 1)
          unless on (route) replisome_route_info{route!="mirror"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Topic {{ $labels.topic }} of route {{ $labels.route }} has partitions that are held: {{ $labels.reason }}"
          runbook_url: docs/reference/alerts.md#replisomepartitionsheld

      - alert: ReplisomeTopicLagging
        expr: |
          max without (instance, pod, partition) (replisome_partition_lag_seconds) > 300
          unless on (route) replisome_route_info{route!="mirror"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Topic {{ $labels.topic }} of route {{ $labels.route }} is {{ $value | humanizeDuration }} behind"
          runbook_url: docs/reference/alerts.md#replisometopiclagging

      - alert: ReplisomeTopicLagUnknown
        expr: |
          max without (instance, pod, partition) (replisome_partition_lag_records != replisome_partition_lag_records)
          unless on (route) replisome_route_info{route!="mirror"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The lag of topic {{ $labels.topic }} of route {{ $labels.route }} is unknown"
          runbook_url: docs/reference/alerts.md#replisometopiclagunknown

      - alert: ReplisomeOffsetsDiffer
        expr: count without (instance, pod, partition) (replisome_partition_offsets_identical == 0)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The offsets of topic {{ $labels.topic }} of route {{ $labels.route }} are not identical"
          runbook_url: docs/reference/alerts.md#replisomeoffsetsdiffer

      # The counter of a partition has no series while it is 0, so increase() would miss the first loss.
      - alert: ReplisomeRecordsLost
        expr: |
          max without (instance, pod) (replisome_topic_lost_records) > 0
          or sum without (instance, pod, partition) (
            replisome_partition_lost_records_total > 0
            unless replisome_partition_lost_records_total == replisome_partition_lost_records_total offset 1d
          ) unless on (route) replisome_route_info{route!="mirror"}
        labels: {severity: critical}
        annotations:
          summary: "The target has lost records of topic {{ $labels.topic }} of route {{ $labels.route }}"
          runbook_url: docs/reference/alerts.md#replisomerecordslost

      - alert: ReplisomeRecordsStranded
        expr: max without (instance, pod) (replisome_route_stranded_records) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A switch has left {{ $value }} records at the source of route {{ $labels.route }}"
          runbook_url: docs/reference/alerts.md#replisomerecordsstranded

      # Workers also count the copies of other routes, so their counter must not stand in for a lost leader.
      - alert: ReplisomeForeignRecords
        expr: |
          max without (instance, pod) (replisome_topic_foreign_records) > 0
          or sum without (instance, pod, partition) (
            replisome_partition_foreign_records_total > 0
            unless replisome_partition_foreign_records_total == replisome_partition_foreign_records_total offset 1h
          ) unless on (route) max_over_time(replisome_route_info{route!="mirror"}[1d])
        labels: {severity: warning}
        annotations:
          summary: "Another producer writes to the target of topic {{ $labels.topic }} of route {{ $labels.route }}"
          runbook_url: docs/reference/alerts.md#replisomeforeignrecords

      - alert: ReplisomeRecordsRepeated
        expr: sum without (instance, pod) (increase(replisome_route_repeated_records_total[15m])) > 0
        labels: {severity: info}
        annotations:
          summary: "Route {{ $labels.route }} has copied records again"
          runbook_url: docs/reference/alerts.md#replisomerecordsrepeated

      - alert: ReplisomeAuditDifference
        expr: max without (instance, pod, code, kind, severity, state) (replisome_condition{code="audit-difference"})
        labels: {severity: critical}
        annotations:
          summary: "The audit has found records of route {{ $labels.route }} that differ between the clusters"
          runbook_url: docs/reference/alerts.md#replisomeauditdifference

      - alert: ReplisomeAuditStopped
        expr: max without (instance, pod, code, kind, severity, state) (replisome_condition{code="audit-stopped"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The audit of route {{ $labels.route }} has stopped"
          runbook_url: docs/reference/alerts.md#replisomeauditstopped

      - alert: ReplisomeAuditBehind
        expr: max without (instance, pod, code, kind, severity, state) (replisome_condition{code="audit-behind"})
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The audit of route {{ $labels.route }} does not keep up with the copies"
          runbook_url: docs/reference/alerts.md#replisomeauditbehind

      - alert: ReplisomeGroupsNotSynced
        expr: max without (instance, pod) (replisome_route_groups{state=~"failing|incomplete"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Route {{ $labels.route }} has consumer groups that are {{ $labels.state }}"
          runbook_url: docs/reference/alerts.md#replisomegroupsnotsynced

      - alert: ReplisomeGroupsStale
        expr: |
          max without (instance, pod) (replisome_route_groups_age_seconds > 120
            or replisome_route_groups_age_seconds != replisome_route_groups_age_seconds)
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "The offsets of the consumer groups of route {{ $labels.route }} are outdated"
          runbook_url: docs/reference/alerts.md#replisomegroupsstale

      # Groups cannot be ahead of the copy, whose lag has its own alert.
      - alert: ReplisomeGroupsBehind
        expr: |
          max without (instance, pod) (replisome_route_failover_group_age_seconds > 300
            or replisome_route_failover_group_age_seconds != replisome_route_failover_group_age_seconds)
          unless max without (instance, pod) (replisome_route_lag_seconds) > 300
          unless ignoring (state) max without (instance, pod) (replisome_route_state{state="paused"}) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "After a failover of route {{ $labels.route }}, a consumer group could repeat more than five minutes of work"
          runbook_url: docs/reference/alerts.md#replisomegroupsbehind

      - alert: ReplisomeCertificateExpiring
        expr: |
          replisome_certificate_expiry_timestamp_seconds - time() < 14 * 86400
          and replisome_certificate_expiry_timestamp_seconds - time() < (replisome_certificate_expiry_timestamp_seconds - replisome_certificate_start_timestamp_seconds) / 10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A certificate in {{ $labels.file }} of {{ $labels.instance }} expires soon, or has expired"
          runbook_url: docs/reference/alerts.md#replisomecertificateexpiring

      - alert: ReplisomeTokenExpiring
        expr: |
          max without (instance, pod) (
            replisome_token_expiry_timestamp_seconds - time() < 7 * 86400
            and replisome_token_expiry_timestamp_seconds - time() < (replisome_token_expiry_timestamp_seconds - replisome_token_start_timestamp_seconds) / 10
            and replisome_token_expiry_timestamp_seconds > time()
          )
        for: 5m
        labels: {severity: info}
        annotations:
          summary: "Token {{ $labels.token }} expires soon"
          runbook_url: docs/reference/alerts.md#replisometokenexpiring

      - alert: ReplisomeCriticalProblems
        expr: max without (instance, pod, severity, state) (replisome_condition{severity="critical"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Critical problem: {{ $labels.code }}{{ with $labels.route }} on route {{ . }}{{ end }}"
          runbook_url: docs/reference/alerts.md#replisomecriticalproblems

      - alert: ReplisomeWarnings
        expr: max without (instance, pod, severity, state) (replisome_condition{severity="warning"})
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Warning: {{ $labels.code }}{{ with $labels.route }} on route {{ . }}{{ end }}"
          runbook_url: docs/reference/alerts.md#replisomewarnings

      - alert: ReplisomeProblems
        expr: max without (instance, pod) (replisome_problems) > 0
        for: 30m
        labels: {severity: info}
        annotations:
          summary: "The fleet has had problems of the kind {{ $labels.kind }} for 30 minutes"
          runbook_url: docs/reference/alerts.md#replisomeproblems
