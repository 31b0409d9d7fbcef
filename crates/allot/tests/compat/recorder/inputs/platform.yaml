# Objects of the kinds that the examples lack. The two ProviderConfigs have no provider, so they reach no other system.
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: TraitEquivalence
metadata:
  name: gpus
spec:
  traits: [example.com/gpu, example.com/accelerator]
---
apiVersion: cluster.openmcp.cloud/v1
kind: AccessRequest
metadata:
  name: vault
  namespace: allot-clusters
spec:
  clusterRef: {name: vault, namespace: allot-clusters}
  permissions:
  - rules:
    - apiGroups: ["*"]
      resources: ["*"]
      verbs: [get, list, patch]
---
apiVersion: gardener.cluster.openmcp.cloud/v1alpha1
kind: ClusterConfig
metadata:
  name: production
  namespace: team-a
spec:
  shootTemplate:
    spec: {purpose: production}
---
apiVersion: existing.cluster.openmcp.cloud/v1alpha1
kind: ProviderConfig
metadata:
  name: production
spec:
  providerRef: existing
  kubeconfigRef: {name: production}
  traits: [infrastructure/vendor/example]
---
apiVersion: kind.cluster.openmcp.cloud/v1alpha1
kind: ProviderConfig
metadata:
  name: containers
spec:
  providerRef: kind
  workers: 1
  versions:
  - version: 1.33.4
---
# A logical control plane cannot have nodes, and the other runtimes need programs, so this pool waits for its control plane.
apiVersion: controlplane.cluster.x-k8s.io/v1alpha4
kind: NodePool
metadata:
  name: workers
  namespace: default
spec:
  controlPlane: planned
  source:
    manual: {}
