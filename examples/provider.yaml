# The default provider, which serves logical clusters from the Allotment process.
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: ClusterProvider
metadata:
  name: local
spec:
  package: builtin:local
---
apiVersion: local.cluster.openmcp.cloud/v1alpha1
kind: ProviderConfig
metadata:
  name: local
spec:
  providerRef: local
