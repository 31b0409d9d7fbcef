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
      - alert: AllotmentNoLeader
        expr: max(allot_controllers_leads{job="allotment"}) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No replica runs the controllers, so nothing is granted, and only access to logical clusters can be revoked.
      - alert: AllotmentStoreReadOnly
        expr: apiserver_store_writable{job="allotment"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The store rejects new data. `allot top` shows the cause.
      - alert: AllotmentDiskFilling
        expr: |
          predict_linear(apiserver_store_disk_available_bytes{job="allotment"}[1h], 6 * 3600)
            < apiserver_store_disk_reserved_bytes{job="allotment"}
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: At the current rate, the store's disk is full within six hours.
      - alert: AllotmentAPIErrors
        expr: |
          sum(rate(apiserver_request_total{job="allotment", code="5xx"}[5m]))
            / sum(rate(apiserver_request_total{job="allotment"}[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: More than 5% of API requests fail with a server error.
      - alert: AllotmentAPISlow
        expr: |
          histogram_quantile(0.99, sum by (verb, le) (
            rate(apiserver_request_duration_seconds_bucket{job="allotment", verb!~"list|deletecollection"}[5m])
          )) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: More than 1% of {{ $labels.verb }} requests take longer than a second.
      - alert: AllotmentRequestPending
        expr: time() - (allot_oldest_pending_request_timestamp_seconds{job="allotment"} > 0) > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A ClusterRequest has been pending for more than 15 minutes. `allot top` shows the cause.
      - alert: AllotmentReconcileErrors
        expr: sum by (controller) (rate(allot_reconcile_total{job="allotment", result="error"}[5m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.controller }} controller keeps failing. The log names the object.
      - alert: AllotmentQueueBacklog
        expr: sum by (controller) (allot_workqueue_depth{job="allotment"}) > 100
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.controller }} controller does not keep up with its queue.
      - alert: AllotmentPanics
        expr: |
          sum(increase(apiserver_request_panics_total{job="allotment"}[15m])) > 0
            or sum(increase(allot_reconcile_panics_total{job="allotment"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: A request or a reconcile panicked. Please report this bug with the log.
      - alert: AllotmentAuditEventsLost
        expr: increase(apiserver_audit_error_total{job="allotment"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: Audit events were lost, because their output is too slow or not writable.
      - alert: AllotmentOIDCIssuerDown
        expr: apiserver_oidc_issuer_up{job="allotment"} == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The OIDC issuer's keys cannot be fetched, so tokens with a new key are rejected.
