# A cloud profile, two projects, a group, and a Seed that is hosted by a logical cluster.
apiVersion: core.gardener.cloud/v1beta1
kind: CloudProfile
metadata:
  name: sandbox
spec:
  type: sandbox
  kubernetes:
    versions:
    - version: 1.36.3
    - version: 1.35.4
  machineImages:
  - name: linux
    versions:
    - version: "1.0"
  machineTypes:
  - {name: small, cpu: "2", gpu: "0", memory: 4Gi}
  regions:
  - name: lab
---
apiVersion: core.gardener.cloud/v1beta1
kind: Project
metadata:
  name: ledger
spec: {}
---
apiVersion: core.gardener.cloud/v1beta1
kind: Project
metadata:
  name: blog
spec: {}
---
apiVersion: core.gardener.cloud/v1beta1
kind: ProjectGroup
metadata:
  name: finance
spec:
  projects: [ledger]
---
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: Cluster
metadata:
  name: vault
  namespace: allot-clusters
spec:
  clusterProviderRef: {name: local, profile: local}
  kubernetes: {version: 1.36.3}
---
apiVersion: core.gardener.cloud/v1beta1
kind: Seed
metadata:
  name: vault
  labels: {department: finance}
spec:
  clusterRef: {name: vault, namespace: allot-clusters}
  provider: {type: sandbox, region: lab}
  settings: {controlPlaneRuntime: logical}
