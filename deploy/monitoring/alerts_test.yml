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
      - {series: 'replisome_route_source_seen_timestamp_seconds{route="r"}', values: '0+60x40'}
      - {series: 'replisome_route_partitions{route="r", state="failed"}', values: '0x40'}
      - {series: 'replisome_route_partitions{route="r", state="waiting"}', values: '0x40'}
      - {series: 'replisome_route_partitions{route="r", state="unassigned"}', values: '0x40'}
      - {series: 'replisome_route_groups{route="r", state="failing"}', values: '0x40'}
      - {series: 'replisome_route_groups_age_seconds{route="r"}', values: '3x40'}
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
      - {series: 'replisome_route_source_seen_timestamp_seconds{route="r"}', values: '0+60x40'}
      - {series: 'replisome_route_partitions{route="r", state="failed"}', values: '3x40'}
      - {series: 'replisome_route_partitions{route="r", state="waiting"}', values: '3x40'}
      - {series: 'replisome_route_partitions{route="r", state="unassigned"}', values: '3x40'}
      - {series: 'replisome_route_groups{route="r", state="failing"}', values: '1x40'}
      - {series: 'replisome_route_groups_age_seconds{route="r"}', values: '600x40'}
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
          - {labels: '{alertname="ReplisomeCertificateExpiring"}', value: 1}
          - {labels: '{alertname="ReplisomeTokenExpiring"}', value: 1}
          - {labels: '{alertname="ReplisomeProblems"}', value: 1}

  - name: what is unknown is not healthy
    interval: 1m
    input_series:
      - {series: 'replisome_route_lag_records{route="r"}', values: 'NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN'}
      - {series: 'replisome_route_groups_age_seconds{route="r"}', values: 'NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="ReplisomeNoLeader"}', value: 1}
          - {labels: '{alertname="ReplisomeLagUnknown"}', value: 1}
          - {labels: '{alertname="ReplisomeGroupsStale"}', value: 1}

  - name: a paused route may lag, and a token that has expired is no news
    interval: 1m
    input_series:
      - {series: 'replisome_controller_has_quorum', values: '1x40'}
      - {series: 'replisome_route_state{route="r", state="paused"}', values: '1x11'}
      - {series: 'replisome_route_lag_seconds{route="r"}', values: '900x11'}
      - {series: 'replisome_route_lag_records{route="r"}', values: 'NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN'}
      - {series: 'replisome_token_start_timestamp_seconds', values: '-31536000x11'}
      - {series: 'replisome_token_expiry_timestamp_seconds', values: '0x11'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples: []

  - name: the RPO counts the silence of a source, and also applies to a paused route
    interval: 1m
    input_series:
      - {series: 'replisome_route_state{route="paused", state="paused"}', values: '1x8'}
      - {series: 'replisome_route_failover_loss_seconds{route="paused"}', values: '180x8'}
      - {series: 'replisome_route_source_seen_timestamp_seconds{route="paused"}', values: '0+60x8'}
      - {series: 'replisome_route_failover_loss_seconds{route="lost"}', values: '4x8'}
      - {series: 'replisome_route_source_seen_timestamp_seconds{route="lost"}', values: '0x8'}
      - {series: 'replisome_route_failover_loss_seconds{route="unknown"}', values: 'NaN NaN NaN NaN NaN NaN NaN NaN NaN'}
      - {series: 'replisome_route_source_seen_timestamp_seconds{route="unknown"}', values: '0x8'}
    alert_rule_test:
      - alertname: ReplisomeRpoExceeded
        eval_time: 8m
        exp_alerts:
          - exp_labels: {route: paused, severity: warning}
            exp_annotations:
              summary: A failover of route paused could lose the writes of the last 3m 0s
              runbook_url: docs/monitoring.md#replisomerpoexceeded
          - exp_labels: {route: lost, severity: warning}
            exp_annotations:
              summary: A failover of route lost could lose the writes of the last 8m 4s
              runbook_url: docs/monitoring.md#replisomerpoexceeded
          - exp_labels: {route: unknown, severity: warning}
            exp_annotations:
              summary: A failover of route unknown could lose the writes of the last 8m 0s
              runbook_url: docs/monitoring.md#replisomerpoexceeded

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
              runbook_url: docs/monitoring.md#replisomeroutelagging
