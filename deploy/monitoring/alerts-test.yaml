# Unit tests of the alert rules: promtool test rules alerts-test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: a busy and healthy platform, next to a failing kube-apiserver
    interval: 1m
    input_series:
      - {series: 'allot_controllers_leads{job="allotment", instance="a"}', values: 1x10 0x50}
      - {series: 'allot_controllers_leads{job="allotment", instance="b"}', values: 0x12 1x48}
      - {series: 'apiserver_store_writable{job="allotment"}', values: 1x60}
      - {series: 'apiserver_store_disk_available_bytes{job="allotment"}', values: 100000-10x60}
      - {series: 'apiserver_store_disk_reserved_bytes{job="allotment"}', values: 1000x60}
      - {series: 'apiserver_request_total{job="allotment", code="2xx"}', values: 0+100x60}
      - {series: 'apiserver_request_total{job="allotment", code="5xx"}', values: 0+1x60}
      - {series: 'apiserver_request_total{job="apiserver", code="5xx"}', values: 0+100x60}
      - {series: 'apiserver_request_duration_seconds_bucket{job="allotment", verb="get", le="1.0"}', values: 0+100x60}
      - {series: 'apiserver_request_duration_seconds_bucket{job="allotment", verb="get", le="+Inf"}', values: 0+100x60}
      - {series: 'allot_oldest_pending_request_timestamp_seconds{job="allotment"}', values: 0x10 600x10 0x40}
      - {series: 'allot_reconcile_total{job="allotment", controller="c", result="conflict"}', values: 0+10x60}
      - {series: 'allot_reconcile_total{job="allotment", controller="c", result="error"}', values: 0x10 3x50}
      - {series: 'allot_workqueue_depth{job="allotment", controller="c"}', values: 0x10 5000x5 0x45}
      - {series: 'allot_reconcile_panics_total{job="allotment", controller="c"}', values: 0x60}
      - {series: 'apiserver_audit_error_total{job="allotment"}', values: 0x60}
      - {series: 'apiserver_oidc_issuer_up{job="allotment"}', values: 1x10 0x3 1x47}
    promql_expr_test:
      - eval_time: 14m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 40m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: []

  - name: no replica is reachable
    interval: 1m
    promql_expr_test:
      - eval_time: 4m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 6m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="AllotmentDown"}', value: 1}

  - name: all replicas stand by
    interval: 1m
    input_series:
      - {series: 'allot_controllers_leads{job="allotment", instance="a"}', values: 0x10}
      - {series: 'allot_controllers_leads{job="allotment", instance="b"}', values: 0x10}
    promql_expr_test:
      - eval_time: 4m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 6m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="AllotmentNoLeader"}', value: 1}

  - name: the disk fills up
    interval: 1m
    input_series:
      - {series: 'allot_controllers_leads{job="allotment"}', values: 1x60}
      - {series: 'apiserver_store_disk_available_bytes{job="allotment"}', values: 6000-100x60}
      - {series: 'apiserver_store_disk_reserved_bytes{job="allotment"}', values: 1000x60}
      - {series: 'apiserver_store_writable{job="allotment"}', values: 1x50 0x10}
    promql_expr_test:
      - eval_time: 40m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="AllotmentDiskFilling"}', value: 1}
      - eval_time: 55m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="AllotmentDiskFilling"}', value: 1}
          - {labels: '{alertname="AllotmentStoreReadOnly"}', value: 1}

  - name: the API server is overloaded
    interval: 1m
    input_series:
      - {series: 'allot_controllers_leads{job="allotment"}', values: 1x60}
      - {series: 'apiserver_request_total{job="allotment", code="2xx"}', values: 0+90x60}
      - {series: 'apiserver_request_total{job="allotment", code="5xx"}', values: 0+10x60}
      - {series: 'apiserver_request_duration_seconds_bucket{job="allotment", verb="get", le="1.0"}', values: 0+90x60}
      - {series: 'apiserver_request_duration_seconds_bucket{job="allotment", verb="get", le="2.5"}', values: 0+100x60}
      - {series: 'apiserver_request_duration_seconds_bucket{job="allotment", verb="get", le="+Inf"}', values: 0+100x60}
    promql_expr_test:
      - eval_time: 9m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 15m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="AllotmentAPIErrors"}', value: 1}
          - {labels: '{alertname="AllotmentAPISlow"}', value: 1}

  - name: a controller is stuck
    interval: 1m
    input_series:
      - {series: 'allot_controllers_leads{job="allotment"}', values: 1x60}
      - {series: 'allot_oldest_pending_request_timestamp_seconds{job="allotment"}', values: 0 60x60}
      - {series: 'allot_reconcile_total{job="allotment", controller="c", result="error"}', values: 0+2x60}
      - {series: 'allot_workqueue_depth{job="allotment", controller="c"}', values: 200x60}
    promql_expr_test:
      - eval_time: 14m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 25m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="AllotmentRequestPending"}', value: 1}
          - {labels: '{alertname="AllotmentReconcileErrors"}', value: 1}
          - {labels: '{alertname="AllotmentQueueBacklog"}', value: 1}

  - name: single events fire at once and resolve later
    interval: 1m
    input_series:
      - {series: 'allot_controllers_leads{job="allotment"}', values: 1x60}
      - {series: 'apiserver_request_panics_total{job="allotment"}', values: 0x4 1x56}
      - {series: 'allot_reconcile_panics_total{job="allotment", controller="c"}', values: 0x29 1x31}
      - {series: 'apiserver_audit_error_total{job="allotment"}', values: 0x4 7x56}
    promql_expr_test:
      - eval_time: 6m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="AllotmentPanics"}', value: 1}
          - {labels: '{alertname="AllotmentAuditEventsLost"}', value: 1}
      - eval_time: 25m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 31m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="AllotmentPanics"}', value: 1}

  - name: the issuer is unreachable
    interval: 1m
    input_series:
      - {series: 'allot_controllers_leads{job="allotment"}', values: 1x60}
      - {series: 'apiserver_oidc_issuer_up{job="allotment"}', values: 0x60}
    promql_expr_test:
      - eval_time: 9m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 11m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="AllotmentOIDCIssuerDown"}', value: 1}

  - name: a host fails after a short outage
    interval: 1m
    input_series:
      - {series: 'allot_controllers_leads{job="allotment"}', values: 1x60}
      - {series: 'allot_failed_hosts{job="allotment"}', values: 0 1x2 0x6 1x50}
      - {series: 'allot_unavailable_clusters{job="allotment"}', values: 0 9x2 0x6 9x50}
      - {series: 'allot_sync_errors_total{job="allotment"}', values: 0 5x9 10+2x50}
    promql_expr_test:
      - eval_time: 12m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 25m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="AllotmentHostFailed"}', value: 1}
          - {labels: '{alertname="AllotmentClustersUnavailable"}', value: 1}
          - {labels: '{alertname="AllotmentSyncStuck"}', value: 1}

  - name: a full host keeps a cluster from waking
    interval: 1m
    input_series:
      - {series: 'allot_controllers_leads{job="allotment"}', values: 1x60}
      - {series: 'allot_full_hosts{job="allotment"}', values: 1x60}
      - {series: 'allot_oldest_wake_timestamp_seconds{job="allotment"}', values: 0 60x59}
    promql_expr_test:
      - eval_time: 5m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 11m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="AllotmentHostFull"}', value: 1}
          - {labels: '{alertname="AllotmentWakeStuck"}', value: 1}

  - name: a quota and etcd fill up
    interval: 1m
    input_series:
      - {series: 'allot_controllers_leads{job="allotment"}', values: 1x60}
      - {series: 'allot_team_usage{job="allotment", team="a", resource="cpu"}', values: 8x19 9x40}
      - {series: 'allot_team_quota{job="allotment", team="a", resource="cpu"}', values: 10x60}
      - {series: 'allot_team_usage{job="allotment", team="a", resource="pods"}', values: 1x60}
      - {series: 'allot_team_quota{job="allotment", team="a", resource="pods"}', values: 0x60}
      - {series: 'apiserver_share_used{job="allotment", resource="etcd_stored_bytes"}', values: 45x19 55x40}
      - {series: 'apiserver_share_limit{job="allotment", resource="etcd_stored_bytes"}', values: 100x60}
    promql_expr_test:
      - eval_time: 30m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 40m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="AllotmentTeamQuotaFull"}', value: 1}
          - {labels: '{alertname="AllotmentEtcdFilling"}', value: 1}

  - name: a snapshot is not refreshed, and another loses its data
    interval: 1m
    input_series:
      - {series: 'allot_controllers_leads{job="allotment"}', values: 1x60}
      - {series: 'allot_snapshot_deadline_timestamp_seconds{job="allotment"}', values: 0x9 1200x50}
      - {series: 'allot_backup_deadline_timestamp_seconds{job="allotment"}', values: 0x9 1200x50}
      - {series: 'allot_lost_snapshots{job="allotment"}', values: 0x19 1x40}
    promql_expr_test:
      - eval_time: 22m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 30m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="AllotmentBackupStale"}', value: 1}
          - {labels: '{alertname="AllotmentSnapshotStale"}', value: 1}
          - {labels: '{alertname="AllotmentSnapshotLost"}', value: 1}
