# A fleet of hosted clusters. Replace PAYLOAD with an absolute path or an image reference.
apiVersion: local.cluster.openmcp.cloud/v1alpha1
kind: ProviderConfig
metadata:
  name: hosted
spec:
  providerRef: local
  simulateRollouts: true
  release:
    payload: PAYLOAD
    clusterProfile: ibm-cloud-managed
    maxUnavailable: 1
---
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: Purpose
metadata:
  name: hosted
spec:
  dedicated: true
  warm: 1
  profiles: [hosted]
  traits:
  - trait: cluster.openmcp.cloud/simulated-rollouts
