# The objects that both gardens store before they are compared, in the order of their creation.
apiVersion: core.gardener.cloud/v1beta1
kind: Project
metadata: {name: dev}
spec:
  namespace: garden-dev
  tolerations:
    whitelist: [{key: spot}, {key: team}]
---
apiVersion: core.gardener.cloud/v1beta1
kind: CloudProfile
metadata: {name: compared}
spec:
  type: lab
  regions:
  - name: eu-west-1
    zones: [{name: a}, {name: b, unavailableMachineTypes: [large]}, {name: c}]
    accessRestrictions: [{name: eu-only}]
  - {name: eu-west-2, accessRestrictions: [{name: eu-only}]}
  - {name: eu-north-1, accessRestrictions: [{name: eu-only}]}
  - {name: us-east-1}
  kubernetes:
    versions:
    - {version: 1.36.3}
    - {version: 1.35.4, classification: supported}
    - {version: 1.35.2}
    - {version: 1.34.3}
    - {version: 1.33.4, expirationDate: "2090-01-01T00:00:00Z"}
    - {version: 1.32.9}
  machineImages:
  - name: linux
    versions:
    - {version: 2.0.0, architectures: [amd64, arm64], cri: [{name: containerd, containerRuntimes: [{type: gvisor}]}]}
    - {version: 1.1.0}
    - {version: 1.0.0, kubeletVersionConstraint: "1.32 - 1.34"}
  machineTypes:
  - {name: small, cpu: "2", gpu: "0", memory: 8Gi}
  - {name: large, cpu: "16", gpu: "0", memory: 64Gi}
  - {name: arm, cpu: "2", gpu: "0", memory: 8Gi, architecture: arm64}
  - {name: retired, cpu: "1", gpu: "0", memory: 2Gi, usable: false}
  volumeTypes: [{name: disk, class: standard, minSize: 20Gi}]
---
apiVersion: core.gardener.cloud/v1beta1
kind: NamespacedCloudProfile
metadata: {name: team, namespace: garden-dev}
spec:
  parent: {kind: CloudProfile, name: compared}
---
apiVersion: core.gardener.cloud/v1beta1
kind: Shoot
metadata: {name: stored, namespace: garden-dev}
spec:
  cloudProfile: {name: compared}
  credentialsBindingName: lab
  region: eu-west-1
  # No scheduler changes the Shoot while it is compared.
  schedulerName: nobody
  kubernetes: {version: 1.34.3}
  networking: {type: calico, nodes: 10.250.0.0/16}
  provider:
    type: lab
    workers:
    - name: pool
      minimum: 1
      maximum: 3
      zones: [a]
      volume: {type: disk, size: 30Gi}
      machine:
        type: small
        image: {name: linux, version: 1.1.0}
