# A snapshot of the cluster `base`, a request for a copy, and a Purpose whose clusters are all copies.
# Create the source first: allot create cluster base
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: ClusterSnapshot
metadata:
  name: nightly
  namespace: default
spec:
  clusterRequestRef:
    name: base
---
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: ClusterRequest
metadata:
  name: review
  namespace: default
spec:
  purposes: [mcp]
  snapshotRef:
    name: nightly
---
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: Purpose
metadata:
  name: ci
spec:
  dedicated: true
  snapshotRef:
    name: nightly
    namespace: default
  # The users of these namespaces can read the snapshot's Secrets in their copies.
  allowedNamespaces:
    matchLabels:
      kubernetes.io/metadata.name: default
