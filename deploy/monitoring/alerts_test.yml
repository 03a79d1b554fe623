# Run with: promtool test rules alerts_test.yml
rule_files: [alerts.yml]
evaluation_interval: 1m

tests:
  - name: a healthy fleet with short-lived certificates and tokens has no alert
    interval: 1m
    input_series:
      - {series: 'replisome_controller_has_quorum', values: '1x40'}
      - {series: 'up{job="r", instance="a"}', values: '1x40'}
      - {series: 'replisome_build_info{job="r", instance="a"}', values: '1x40'}
      - {series: 'replisome_controller_moves_held', values: '0x40'}
      - {series: 'replisome_controller_disk_free_bytes', values: '1000000000x40'}
      - {series: 'replisome_controller_fsync_seconds{quantile="0.99"}', values: '0.01x40'}
      - {series: 'replisome_cluster_reachable{cluster="west"}', values: '1x40'}
      - {series: 'replisome_cluster_throttled{cluster="west"}', values: '0x40'}
      - {series: 'replisome_route_state{route="r", state="failing"}', values: '0x40'}
      - {series: 'replisome_route_state{route="r", state="paused"}', values: '0x40'}
      - {series: 'replisome_route_lag_seconds{route="r"}', values: '2x40'}
      - {series: 'replisome_route_failover_loss_seconds{route="r"}', values: '2x40'}
      - {series: 'replisome_route_failover_ready{route="r"}', values: '1x40'}
      - {series: 'replisome_route_source_seen_timestamp_seconds{route="r"}', values: '0+60x40'}
      - {series: 'replisome_route_partitions{route="r", state="failed"}', values: '0x40'}
      - {series: 'replisome_route_partitions{route="r", state="waiting"}', values: '0x40'}
      - {series: 'replisome_route_partitions{route="r", state="unassigned"}', values: '0x40'}
      - {series: 'replisome_route_groups{route="r", state="failing"}', values: '0x40'}
      - {series: 'replisome_route_groups_age_seconds{route="r"}', values: '3x40'}
      - {series: 'replisome_route_failover_group_age_seconds{route="r"}', values: '3x40'}
      - {series: 'replisome_route_repeated_records_total{route="r"}', values: '5x40'}
      - {series: 'replisome_problems{kind="routes"}', values: '0x40'}
      - {series: 'replisome_certificate_start_timestamp_seconds', values: '0x40'}
      - {series: 'replisome_certificate_expiry_timestamp_seconds', values: '86400x40'}
      - {series: 'replisome_token_start_timestamp_seconds', values: '0x40'}
      - {series: 'replisome_token_expiry_timestamp_seconds', values: '86400x40'}
      - {series: 'replisome_route_lag_records{route="r"}', values: '0x40'}
      - {series: 'replisome_worker_state{worker="w1", state="live"}', values: '1x40'}
      - {series: 'up{job="other", instance="b"}', values: '0x40'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: []

  - name: each fault has its alert
    interval: 1m
    input_series:
      - {series: 'replisome_controller_has_quorum', values: '0x40'}
      - {series: 'up{job="r", instance="a"}', values: '0x40'}
      - {series: 'replisome_build_info{job="r", instance="a"}', values: '1x40'}
      - {series: 'replisome_controller_moves_held', values: '1x40'}
      - {series: 'replisome_controller_disk_free_bytes', values: '1000x40'}
      - {series: 'replisome_controller_fsync_seconds{quantile="0.99"}', values: '0.2x40'}
      - {series: 'replisome_cluster_reachable{cluster="west"}', values: '0x40'}
      - {series: 'replisome_cluster_throttled{cluster="west"}', values: '1x40'}
      - {series: 'replisome_route_state{route="r", state="failing"}', values: '1x40'}
      - {series: 'replisome_route_state{route="r", state="paused"}', values: '0x40'}
      - {series: 'replisome_route_lag_seconds{route="r"}', values: '900x40'}
      - {series: 'replisome_route_failover_loss_seconds{route="r"}', values: '900x40'}
      - {series: 'replisome_route_failover_ready{route="r"}', values: '0x40'}
      - {series: 'replisome_route_source_seen_timestamp_seconds{route="r"}', values: '0+60x40'}
      - {series: 'replisome_route_partitions{route="r", state="failed"}', values: '3x40'}
      - {series: 'replisome_route_partitions{route="r", state="waiting"}', values: '3x40'}
      - {series: 'replisome_route_partitions{route="r", state="unassigned"}', values: '3x40'}
      - {series: 'replisome_route_groups{route="r", state="failing"}', values: '1x40'}
      - {series: 'replisome_route_groups_age_seconds{route="r"}', values: '600x40'}
      - {series: 'replisome_route_failover_group_age_seconds{route="current"}', values: '600x40'}
      - {series: 'replisome_route_lag_seconds{route="current"}', values: '2x40'}
      - {series: 'replisome_route_repeated_records_total{route="r"}', values: '0+5x40'}
      - {series: 'replisome_problems{kind="routes"}', values: '1x40'}
      - {series: 'replisome_certificate_start_timestamp_seconds', values: '-31536000x40'}
      - {series: 'replisome_certificate_expiry_timestamp_seconds', values: '86400x40'}
      - {series: 'replisome_token_start_timestamp_seconds', values: '-31536000x40'}
      - {series: 'replisome_token_expiry_timestamp_seconds', values: '86400x40'}
      - {series: 'replisome_worker_state{worker="w1", state="lost"}', values: '1x40'}
      - {series: 'replisome_topic_waiting{route="r", topic="t", reason="denied"}', values: '1x40'}
      - {series: 'replisome_route_stranded_records{route="r"}', values: '1x40'}
      - {series: 'replisome_topic_lost_records{route="r", topic="t"}', values: '1x40'}
      - {series: 'replisome_topic_foreign_records{route="r", topic="t"}', values: '1x40'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="ReplisomeNoLeader"}', value: 1}
          - {labels: '{alertname="ReplisomeMemberDown"}', value: 1}
          - {labels: '{alertname="ReplisomeMovesHeld"}', value: 1}
          - {labels: '{alertname="ReplisomeWorkerLost"}', value: 1}
          - {labels: '{alertname="ReplisomeDiskAlmostFull"}', value: 1}
          - {labels: '{alertname="ReplisomeDiskSlow"}', value: 1}
          - {labels: '{alertname="ReplisomeClusterUnreachable"}', value: 1}
          - {labels: '{alertname="ReplisomeClusterThrottled"}', value: 1}
          - {labels: '{alertname="ReplisomeRouteFailing"}', value: 1}
          - {labels: '{alertname="ReplisomeRouteLagging"}', value: 1}
          - {labels: '{alertname="ReplisomeNotReadyForFailover"}', value: 1}
          - {labels: '{alertname="ReplisomeRpoExceeded"}', value: 1}
          - {labels: '{alertname="ReplisomePartitionsFailed"}', value: 1}
          - {labels: '{alertname="ReplisomePartitionsWaiting"}', value: 1}
          - {labels: '{alertname="ReplisomePartitionsUnassigned"}', value: 1}
          - {labels: '{alertname="ReplisomeTopicWaiting"}', value: 1}
          - {labels: '{alertname="ReplisomeRecordsLost"}', value: 1}
          - {labels: '{alertname="ReplisomeRecordsStranded"}', value: 1}
          - {labels: '{alertname="ReplisomeForeignRecords"}', value: 1}
          - {labels: '{alertname="ReplisomeRecordsRepeated"}', value: 1}
          - {labels: '{alertname="ReplisomeGroupsNotSynced"}', value: 1}
          - {labels: '{alertname="ReplisomeGroupsStale"}', value: 1}
          - {labels: '{alertname="ReplisomeGroupsBehind"}', value: 1}
          - {labels: '{alertname="ReplisomeCertificateExpiring"}', value: 1}
          - {labels: '{alertname="ReplisomeTokenExpiring"}', value: 1}
          - {labels: '{alertname="ReplisomeProblems"}', value: 1}

  - name: what is unknown is not healthy
    interval: 1m
    input_series:
      - {series: 'replisome_route_lag_records{route="r"}', values: 'NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN'}
      - {series: 'replisome_route_groups_age_seconds{route="r"}', values: 'NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN'}
      - {series: 'replisome_route_failover_group_age_seconds{route="r"}', values: 'NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="ReplisomeNoLeader"}', value: 1}
          - {labels: '{alertname="ReplisomeLagUnknown"}', value: 1}
          - {labels: '{alertname="ReplisomeGroupsStale"}', value: 1}
          - {labels: '{alertname="ReplisomeGroupsBehind"}', value: 1}

  - name: groups wait for a long first copy
    interval: 1m
    input_series:
      - {series: 'replisome_route_lag_seconds{route="r"}', values: '0+60x11'}
      - {series: 'replisome_route_failover_group_age_seconds{route="r"}', values: 'NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN'}
    alert_rule_test:
      - {alertname: ReplisomeGroupsBehind, eval_time: 11m, exp_alerts: []}

  - name: a paused route may lag, and a token that has expired is no news
    interval: 1m
    input_series:
      - {series: 'replisome_controller_has_quorum', values: '1x40'}
      - {series: 'replisome_route_state{route="r", state="paused"}', values: '1x11'}
      - {series: 'replisome_route_lag_seconds{route="r"}', values: '900x11'}
      - {series: 'replisome_route_failover_group_age_seconds{route="r"}', values: '900x11'}
      - {series: 'replisome_route_lag_records{route="r"}', values: 'NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN'}
      - {series: 'replisome_token_start_timestamp_seconds', values: '-31536000x11'}
      - {series: 'replisome_token_expiry_timestamp_seconds', values: '0x11'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples: []

  - name: the RPO counts the silence of a source, and applies to a paused standby, but to no feed
    interval: 1m
    input_series:
      - {series: 'replisome_route_state{route="paused", state="paused"}', values: '1x8'}
      - {series: 'replisome_route_failover_loss_seconds{route="paused"}', values: '180x8'}
      - {series: 'replisome_route_source_seen_timestamp_seconds{route="paused"}', values: '0+60x8'}
      - {series: 'replisome_route_failover_loss_seconds{route="lost"}', values: '4+60x8'}
      - {series: 'replisome_route_source_seen_timestamp_seconds{route="lost"}', values: '0x8'}
      - {series: 'replisome_route_failover_loss_seconds{route="unknown"}', values: 'NaN NaN NaN NaN NaN NaN NaN NaN NaN'}
      - {series: 'replisome_route_source_seen_timestamp_seconds{route="unknown"}', values: '0x8'}
      - {series: 'replisome_route_info{route="paused", purpose="standby"}', values: '1x8'}
      - {series: 'replisome_route_info{route="feed", purpose="feed"}', values: '1x8'}
      - {series: 'replisome_route_failover_loss_seconds{route="feed"}', values: '180x8'}
    alert_rule_test:
      - alertname: ReplisomeRpoExceeded
        eval_time: 8m
        exp_alerts:
          - exp_labels: {route: paused, severity: warning}
            exp_annotations:
              summary: A failover of route paused could lose the writes of the last 3m 0s
              runbook_url: docs/reference/alerts.md#replisomerpoexceeded
          - exp_labels: {route: lost, severity: warning}
            exp_annotations:
              summary: A failover of route lost could lose the writes of the last 8m 4s
              runbook_url: docs/reference/alerts.md#replisomerpoexceeded
          - exp_labels: {route: unknown, severity: warning}
            exp_annotations:
              summary: A failover of route unknown could lose the writes of the last 8m 0s
              runbook_url: docs/reference/alerts.md#replisomerpoexceeded

  - name: an alert outlasts a change of leader, and then resolves
    interval: 1m
    input_series:
      - {series: 'replisome_controller_has_quorum', values: '1x40'}
      - {series: 'replisome_route_lag_seconds{route="r", instance="a"}', values: '900 900 900 stale'}
      - {series: 'replisome_route_lag_seconds{route="r", instance="b"}', values: '_ _ _ 900 900 900 0'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples: []
    alert_rule_test:
      - alertname: ReplisomeRouteLagging
        eval_time: 5m
        exp_alerts:
          - exp_labels: {route: r, severity: warning}
            exp_annotations:
              summary: Route r is 15m 0s behind
              runbook_url: docs/reference/alerts.md#replisomeroutelagging

  - name: the pod of a controller is pending, so it has no series
    interval: 1m
    input_series:
      - {series: 'replisome_controller_has_quorum', values: '1x10'}
      - {series: 'replisome_voter_available{controller="3"}', values: '1 0x19'}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="ReplisomeControllerUnavailable", severity="warning"}', value: 1}

  - name: a controller crashes again and again under a new address
    interval: 1m
    input_series:
      - {series: 'replisome_controller_has_quorum', values: '1x12'}
      - {series: 'replisome_voter_available{controller="3"}', values: '1 0 0 0 1 0 0 0 0 1 0 0 0'}
      - {series: 'replisome_build_info{job="r", instance="old", pod="c-2"}', values: '1 stale'}
      - {series: 'up{job="r", instance="new", pod="c-2"}', values: '_ 0x19'}
      - {series: 'up{job="r", instance="other", pod="other"}', values: '0x20'}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="ReplisomeControllerUnavailable", severity="warning"}', value: 1}
          - {labels: '{alertname="ReplisomeMemberDown", severity="warning"}', value: 1}

  - name: a controller has an empty volume
    interval: 1m
    input_series:
      - {series: 'replisome_controller_has_quorum', values: '1x10'}
      - {series: 'replisome_voter_available{controller="3"}', values: '0x20'}
      - {series: 'replisome_ready{instance="c"}', values: '0x20'}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="ReplisomeControllerUnavailable", severity="warning"}', value: 1}
          - {labels: '{alertname="ReplisomeMemberNotReady", severity="warning"}', value: 1}

  - name: a restart of a controller is no alert
    interval: 1m
    input_series:
      - {series: 'replisome_controller_has_quorum', values: '1x8'}
      - {series: 'replisome_voter_available{controller="3"}', values: '1 1 0 0 1x16'}
      - {series: 'replisome_ready{instance="c"}', values: '1 1 _ 0 1x16'}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples: []

  - name: a mirror holds a partition
    interval: 1m
    input_series:
      - {series: 'replisome_controller_has_quorum', values: '1x5'}
      - {series: 'replisome_partition_held{route="mirror", topic="t", partition="0", reason="denied"}', values: '1x20'}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="ReplisomePartitionsHeld", severity="warning"}', value: 1}

  - name: a mirror lags by a day, beside a fleet with a route of the same name
    interval: 1m
    input_series:
      - {series: 'replisome_controller_has_quorum', values: '1x5'}
      - {series: 'replisome_partition_lag_seconds{route="mirror", topic="t", partition="0"}', values: '86400x20'}
      - {series: 'replisome_route_info{route="mirror"}', values: '1x20'}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="ReplisomeTopicLagging", severity="warning"}', value: 1}

  - name: the lag of a mirror is unknown
    interval: 1m
    input_series:
      - {series: 'replisome_controller_has_quorum', values: '1x11'}
      - {series: 'replisome_partition_lag_records{route="mirror", topic="t", partition="0"}', values: 'NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN'}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="ReplisomeTopicLagUnknown", severity="warning"}', value: 1}

  - name: the target of a mirror loses records once, and another producer writes once
    interval: 1m
    input_series:
      - {series: 'replisome_controller_has_quorum', values: '1x1445'}
      - {series: 'replisome_partition_lost_records_total{route="mirror", topic="t", partition="0"}', values: '_ _ 3x1450'}
      - {series: 'replisome_partition_foreign_records_total{route="mirror", topic="t", partition="0"}', values: '_ _ 3x1450'}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="ReplisomeRecordsLost", severity="critical"}', value: 1}
          - {labels: '{alertname="ReplisomeForeignRecords", severity="warning"}', value: 1}
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - {labels: '{alertname="ReplisomeRecordsLost", severity="critical"}', value: 1}
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 1445m
        exp_samples: []

  - name: the copies of another route are not foreign while no controller leads
    interval: 1m
    input_series:
      - {series: 'replisome_controller_has_quorum', values: '1 1 1 0x10'}
      - {series: 'replisome_route_info{route="r"}', values: '1 1 1 stale'}
      - {series: 'replisome_partition_foreign_records_total{route="r", topic="t", partition="0"}', values: '5+5x12'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="ReplisomeNoLeader"}', value: 1}

  - name: one direction of a rolling switch is behind
    interval: 1m
    input_series:
      - {series: 'replisome_controller_has_quorum', values: '1x5'}
      - {series: 'replisome_condition{code="rolling-lag", route="r", kind="routes", state="failed", severity="warning"}', values: '1x5'}
    promql_expr_test:
      - expr: count by (alertname, route) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="ReplisomeRollingLag", route="r"}', value: 1}

  - name: the alerts for mirrors leave a route to its leader
    interval: 1m
    input_series:
      - {series: 'replisome_controller_has_quorum', values: '1x11'}
      - {series: 'replisome_route_info{route="r"}', values: '1x20'}
      - {series: 'replisome_partition_held{route="r", topic="t", partition="0", reason="denied"}', values: '1x20'}
      - {series: 'replisome_partition_lag_seconds{route="r", topic="t", partition="0"}', values: '86400x20'}
      - {series: 'replisome_partition_lag_records{route="r", topic="t", partition="0"}', values: 'NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN'}
      - {series: 'replisome_partition_lost_records_total{route="r", topic="t", partition="0"}', values: '3x20'}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples: []

  - name: offsets stop being identical
    interval: 1m
    input_series:
      - {series: 'replisome_controller_has_quorum', values: '1x8'}
      - {series: 'replisome_partition_offsets_identical{route="r", topic="t", partition="0"}', values: '1x5 0x14'}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: []
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="ReplisomeOffsetsDiffer", severity="warning"}', value: 1}

  - name: stranded records are unknown, then counted, then recovered
    interval: 1m
    input_series:
      - {series: 'replisome_controller_has_quorum', values: '1x13'}
      - {series: 'replisome_route_stranded_records{route="r"}', values: 'NaN NaN NaN NaN NaN NaN 250x6 0x5'}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="ReplisomeRecordsStranded", severity="warning"}', value: 1}
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 13m
        exp_samples: []

  - name: the audit finds a difference, which outlasts a change of leader and is then dismissed
    interval: 1m
    input_series:
      - {series: 'replisome_controller_has_quorum', values: '1x5'}
      - {series: 'replisome_condition{instance="a", code="audit-difference", route="r", severity="critical"}', values: '_ 1 stale'}
      - {series: 'replisome_condition{instance="b", code="audit-difference", route="r", severity="critical"}', values: '_ _ 1 1 stale'}
    promql_expr_test:
      - expr: count by (alertname, route, severity) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - {labels: '{alertname="ReplisomeAuditDifference", route="r", severity="critical"}', value: 1}
      - expr: ALERTS_FOR_STATE{alertname="ReplisomeAuditDifference"}
        eval_time: 3m
        exp_samples:
          - {labels: 'ALERTS_FOR_STATE{alertname="ReplisomeAuditDifference", route="r", severity="critical"}', value: 60}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples: []

  - name: an audit that stops or stays behind is a warning, and one that restarts is none
    interval: 1m
    input_series:
      - {series: 'replisome_controller_has_quorum', values: '1x10'}
      - {series: 'replisome_condition{code="audit-stopped", route="restarts", severity="warning"}', values: '1x3 stale'}
      - {series: 'replisome_condition{code="audit-stopped", route="stops", severity="warning"}', values: '1x10'}
      - {series: 'replisome_condition{code="audit-behind", route="busy", severity="warning"}', values: '1x10'}
    promql_expr_test:
      - expr: count by (alertname, route) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples: []
      - expr: count by (alertname, route) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="ReplisomeAuditStopped", route="stops"}', value: 1}
      - expr: count by (alertname, route, severity) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="ReplisomeAuditStopped", route="stops", severity="warning"}', value: 1}
          - {labels: '{alertname="ReplisomeAuditBehind", route="busy", severity="warning"}', value: 1}

  - name: a slow disk is a warning only if it lasts, and a rate limit is none
    interval: 1m
    input_series:
      - {series: 'replisome_controller_has_quorum', values: '1x20'}
      - {series: 'replisome_problems{kind="controllers"}', values: '1x20'}
      - {series: 'replisome_condition{code="controller-disk", kind="controllers", severity="warning"}', values: '1x20'}
      - {series: 'replisome_condition{code="rate-limited", kind="quotas", severity="info"}', values: '1x20'}
      - {series: 'replisome_voter_available{controller="3"}', values: '1x20'}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 14m
        exp_samples: []
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="ReplisomeWarnings", severity="warning"}', value: 1}

  - name: a critical problem without an alert of its own is critical
    interval: 1m
    input_series:
      - {series: 'replisome_controller_has_quorum', values: '1x5'}
      - {series: 'replisome_condition{code="stale-keys", kind="topics", severity="critical"}', values: '1x20'}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="ReplisomeCriticalProblems", severity="critical"}', value: 1}

  - name: a critical problem with a code is one alert, which names its route
    interval: 1m
    input_series:
      - {series: 'replisome_controller_has_quorum', values: '1x5'}
      - {series: 'replisome_problems_by_severity{kind="topics", severity="critical"}', values: '1x20'}
      - {series: 'replisome_condition{code="stale-keys", route="r", kind="topics", severity="critical"}', values: '1x20'}
    promql_expr_test:
      - expr: count by (alertname, code, route) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="ReplisomeCriticalProblems", code="stale-keys", route="r"}', value: 1}
