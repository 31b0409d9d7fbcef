# Creates clusters in local containers with kind (https://kind.sigs.k8s.io). Requires Docker or Podman.
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: ClusterProvider
metadata:
  name: kind
spec:
  package: builtin:kind
---
apiVersion: kind.cluster.openmcp.cloud/v1alpha1
kind: ProviderConfig
metadata:
  name: containers
spec:
  providerRef: kind
  workers: 1
  maxClusters: 4
  versions:
  - version: 1.33.4
  - version: 1.34.0
    image: kindest/node:v1.34.0
---
# Each request for this Purpose gets a dedicated cluster that can run Pods.
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: Purpose
metadata:
  name: pods
spec:
  dedicated: true
  traits:
  - trait: kubernetes.io/apis/compute
  - trait: infrastructure/vendor/kind
