# Prometheus alert rules. They expect the scrape job `allotment`, because kube-apiserver uses some of the same metric names.
# The job must send the token of a user who may get /metrics. Otherwise AllotmentDown fires.
groups:
  - name: allotment
    rules:
      - alert: AllotmentDown
        expr: absent(allot_controllers_leads{job="allotment"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Prometheus reaches no replica of Allotment.
          runbook_url: https://github.com/allotment/allotment/blob/main/docs/operations/on-call.md#allotmentdown
      - alert: AllotmentNoLeader
        expr: max(allot_controllers_leads{job="allotment"}) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No replica runs the controllers, so nothing is granted, and only access to logical clusters can be revoked.
          runbook_url: https://github.com/allotment/allotment/blob/main/docs/operations/on-call.md#allotmentnoleader
      - alert: AllotmentStoreReadOnly
        expr: apiserver_store_writable{job="allotment"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The store rejects new data. `allot top` shows the cause.
          runbook_url: https://github.com/allotment/allotment/blob/main/docs/operations/on-call.md#allotmentstorereadonly
      - alert: AllotmentDiskFilling
        expr: |
          predict_linear(apiserver_store_disk_available_bytes{job="allotment"}[1h], 6 * 3600)
            < apiserver_store_disk_reserved_bytes{job="allotment"}
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: At the current rate, the store's disk is full within six hours.
          runbook_url: https://github.com/allotment/allotment/blob/main/docs/operations/on-call.md#allotmentdiskfilling
      - alert: AllotmentAPIErrors
        expr: |
          sum(rate(apiserver_request_total{job="allotment", code="5xx"}[5m]))
            / sum(rate(apiserver_request_total{job="allotment"}[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: More than 5% of API requests fail with a server error.
          runbook_url: https://github.com/allotment/allotment/blob/main/docs/operations/on-call.md#allotmentapierrors
      - alert: AllotmentAPISlow
        expr: |
          histogram_quantile(0.99, sum by (verb, le) (
            rate(apiserver_request_duration_seconds_bucket{job="allotment", verb!~"list|deletecollection"}[5m])
          )) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: More than 1% of {{ $labels.verb }} requests take longer than a second.
          runbook_url: https://github.com/allotment/allotment/blob/main/docs/operations/on-call.md#allotmentapislow
      - alert: AllotmentRequestPending
        expr: time() - (allot_oldest_pending_request_timestamp_seconds{job="allotment"} > 0) > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A ClusterRequest has been pending for more than 15 minutes. `allot top` shows the cause.
          runbook_url: https://github.com/allotment/allotment/blob/main/docs/operations/on-call.md#allotmentrequestpending
      - alert: AllotmentReconcileErrors
        expr: sum by (controller) (rate(allot_reconcile_total{job="allotment", result="error"}[5m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.controller }} controller keeps failing. The log names the object.
          runbook_url: https://github.com/allotment/allotment/blob/main/docs/operations/on-call.md#allotmentreconcileerrors
      - alert: AllotmentQueueBacklog
        expr: sum by (controller) (allot_workqueue_depth{job="allotment"}) > 100
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.controller }} controller does not keep up with its queue.
          runbook_url: https://github.com/allotment/allotment/blob/main/docs/operations/on-call.md#allotmentqueuebacklog
      - alert: AllotmentPanics
        expr: |
          sum(increase(apiserver_request_panics_total{job="allotment"}[15m])) > 0
            or sum(increase(allot_reconcile_panics_total{job="allotment"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: A request or a reconcile panicked. Please report this bug with the log.
          runbook_url: https://github.com/allotment/allotment/blob/main/docs/operations/on-call.md#allotmentpanics
      - alert: AllotmentAuditEventsLost
        expr: increase(apiserver_audit_error_total{job="allotment"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: Audit events were lost, because their output is too slow or not writable.
          runbook_url: https://github.com/allotment/allotment/blob/main/docs/operations/on-call.md#allotmentauditeventslost
      - alert: AllotmentOIDCIssuerDown
        expr: apiserver_oidc_issuer_up{job="allotment"} == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The OIDC issuer's keys cannot be fetched, so tokens with a new key are rejected.
          runbook_url: https://github.com/allotment/allotment/blob/main/docs/operations/on-call.md#allotmentoidcissuerdown
      - alert: AllotmentHostFailed
        expr: max(allot_failed_hosts{job="allotment"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: A host has failed, so its clusters cannot start Pods.
          runbook_url: https://github.com/allotment/allotment/blob/main/docs/operations/on-call.md#allotmenthostfailed
      - alert: AllotmentHostFull
        expr: max(allot_full_hosts{job="allotment"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A host cannot schedule new Pods.
          runbook_url: https://github.com/allotment/allotment/blob/main/docs/operations/on-call.md#allotmenthostfull
      - alert: AllotmentClustersUnavailable
        expr: max(allot_unavailable_clusters{job="allotment"}) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: Clusters that have worked are not ready.
          runbook_url: https://github.com/allotment/allotment/blob/main/docs/operations/on-call.md#allotmentclustersunavailable
      - alert: AllotmentWakeStuck
        expr: time() - min(allot_oldest_wake_timestamp_seconds{job="allotment"} > 0) > 240
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The Pods of a cluster are not ready five minutes after it began to wake.
          runbook_url: https://github.com/allotment/allotment/blob/main/docs/operations/on-call.md#allotmentwakestuck
      - alert: AllotmentSyncStuck
        expr: sum(rate(allot_sync_errors_total{job="allotment"}[2m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: An object of a virtual cluster keeps failing to reach its host.
          runbook_url: https://github.com/allotment/allotment/blob/main/docs/operations/on-call.md#allotmentsyncstuck
      - alert: AllotmentTeamQuotaFull
        expr: |
          max by (team, resource) (allot_team_usage{job="allotment"} / (allot_team_quota{job="allotment"} > 0)) >= 0.9
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Team {{ $labels.team }} uses at least 90% of its quota of {{ $labels.resource }}.
          runbook_url: https://github.com/allotment/allotment/blob/main/docs/operations/on-call.md#allotmentteamquotafull
      - alert: AllotmentBackupStale
        expr: time() > max(allot_backup_deadline_timestamp_seconds{job="allotment"} > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The last backup of the platform is older than its maximum age.
          runbook_url: https://github.com/allotment/allotment/blob/main/docs/operations/on-call.md#allotmentbackupstale
      - alert: AllotmentSnapshotStale
        expr: time() > min(allot_snapshot_deadline_timestamp_seconds{job="allotment"} > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A snapshot is older than its maximum age.
          runbook_url: https://github.com/allotment/allotment/blob/main/docs/operations/on-call.md#allotmentsnapshotstale
      - alert: AllotmentSnapshotLost
        expr: max(allot_lost_snapshots{job="allotment"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A snapshot has lost its data, so it cannot be copied.
          runbook_url: https://github.com/allotment/allotment/blob/main/docs/operations/on-call.md#allotmentsnapshotlost
      - alert: AllotmentEtcdFilling
        expr: |
          max(apiserver_share_used{job="allotment", resource="etcd_stored_bytes"}
            / apiserver_share_limit{job="allotment", resource="etcd_stored_bytes"}) > 0.5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Objects fill more than half of etcd's quota. Large teams cannot add data from 60% on.
          runbook_url: https://github.com/allotment/allotment/blob/main/docs/operations/on-call.md#allotmentetcdfilling
