# Requests a cluster for one team and proposes a prefix for cluster-scoped names.
apiVersion: v1
kind: Namespace
metadata:
  name: team-a
---
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: ClusterRequest
metadata:
  name: build
  namespace: team-a
spec:
  purposes:
  - mcp
  kubernetes:
    version: "1.36"
