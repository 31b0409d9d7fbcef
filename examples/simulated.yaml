# Logical clusters whose workloads report ready. Request one with the trait cluster.openmcp.cloud/simulated-rollouts.
apiVersion: local.cluster.openmcp.cloud/v1alpha1
kind: ProviderConfig
metadata:
  name: simulated
spec:
  providerRef: local
  simulateRollouts: true
