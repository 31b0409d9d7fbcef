# Apply this once the ClusterProvider is ready, because the provider installs the CRD.
apiVersion: scratch.cluster.openmcp.cloud/v1alpha1
kind: ProviderConfig
metadata:
  name: scratch
spec:
  providerRef: scratch
  maxClusters: 4
