# The objects of the garden in the tests, in the order of their creation.
#
# gardener-operator installs the roles of a real garden. These two have a subset of their rules.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "gardener.cloud:system:project-member"}
rules:
- apiGroups: [core.gardener.cloud]
  resources: [shoots, namespacedcloudprofiles]
  verbs: [create, delete, get, list, patch, update, watch]
- apiGroups: [core.gardener.cloud]
  resources: [shoots/adminkubeconfig]
  verbs: [create]
- apiGroups: [security.gardener.cloud]
  resources: [credentialsbindings]
  verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "gardener.cloud:system:read-global-resources"}
rules:
- apiGroups: [core.gardener.cloud]
  resources: [cloudprofiles, seeds]
  verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "gardener.cloud:system:read-global-resources"}
roleRef: {kind: ClusterRole, name: "gardener.cloud:system:read-global-resources"}
subjects: [{kind: Group, name: "system:authenticated"}]
---
apiVersion: v1
kind: Namespace
metadata: {name: garden}
---
apiVersion: v1
kind: Namespace
metadata: {name: gardener-system-seed-lease}
---
apiVersion: v1
kind: Secret
metadata: {name: dns, namespace: garden}
---
# Gardener admits only the types that an extension has registered. None of them runs.
apiVersion: core.gardener.cloud/v1beta1
kind: ControllerRegistration
metadata: {name: extensions}
spec:
  resources:
  - {kind: ControlPlane, type: lab}
  - {kind: ControlPlane, type: other}
  - {kind: DNSRecord, type: lab}
  - {kind: Infrastructure, type: lab}
  - {kind: Worker, type: lab}
  - {kind: Network, type: calico}
  - {kind: OperatingSystemConfig, type: linux}
---
apiVersion: core.gardener.cloud/v1beta1
kind: CloudProfile
metadata: {name: lab}
spec:
  type: lab
  regions: [{name: lab}]
  kubernetes:
    # The stand-in for gardenlet has programs for the supported versions. From 1.35, Gardener forbids spec.addons.
    versions:
    - {version: 1.35.4, classification: preview}
    - {version: 1.34.3, classification: supported}
    - {version: 1.33.4, classification: supported}
  machineImages:
  - name: linux
    versions: [{version: 1.0.0, cri: [{name: containerd}]}]
  machineTypes: [{name: small, cpu: "2", gpu: "0", memory: 8Gi}]
---
apiVersion: core.gardener.cloud/v1beta1
kind: Seed
metadata: {name: lab, labels: {example.com/area: eu}}
spec:
  provider: {type: lab, region: lab}
  ingress: {domain: ingress.lab.invalid, controller: {kind: nginx}}
  dns:
    provider:
      type: lab
      credentialsRef: {apiVersion: v1, kind: Secret, name: dns, namespace: garden}
    internal:
      type: lab
      domain: internal.invalid
      credentialsRef: {apiVersion: v1, kind: Secret, name: dns, namespace: garden}
    defaults:
    - type: lab
      domain: external.invalid
      credentialsRef: {apiVersion: v1, kind: Secret, name: dns, namespace: garden}
  networks:
    pods: 10.1.0.0/16
    services: 10.2.0.0/16
    shootDefaults: {pods: 10.3.0.0/16, services: 10.4.0.0/16}
---
apiVersion: core.gardener.cloud/v1beta1
kind: Project
metadata: {name: dev}
spec:
  namespace: garden-dev
  members: [{kind: ServiceAccount, name: allot, namespace: garden-dev, role: admin}]
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: allot, namespace: garden-dev}
---
apiVersion: v1
kind: Secret
metadata: {name: lab, namespace: garden-dev}
---
apiVersion: security.gardener.cloud/v1alpha1
kind: CredentialsBinding
metadata: {name: lab, namespace: garden-dev}
provider: {type: lab}
credentialsRef: {apiVersion: v1, kind: Secret, name: lab, namespace: garden-dev}
