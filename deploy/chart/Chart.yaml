apiVersion: v2
name: allotment
description: Kubernetes clusters on request. Runs the Allotment controllers against the cluster's API server.
type: application
version: 0.6.0
appVersion: 0.6.0
# The webhooks use matchConditions.
kubeVersion: ">=1.30.0-0"
home: https://github.com/allotment/allotment
keywords: [clusters, multi-tenancy, control-plane]
