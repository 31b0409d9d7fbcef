# A Seed to migrate to.
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: Cluster
metadata:
  name: annex
  namespace: allot-clusters
spec:
  clusterProviderRef: {name: local, profile: local}
  kubernetes: {version: 1.36.3}
---
apiVersion: core.gardener.cloud/v1beta1
kind: Seed
metadata:
  name: annex
  labels: {department: finance}
spec:
  clusterRef: {name: annex, namespace: allot-clusters}
  provider: {type: sandbox, region: lab}
  settings: {controlPlaneRuntime: logical}
