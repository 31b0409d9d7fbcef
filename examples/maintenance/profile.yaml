# A CloudProfile with newer Kubernetes and image versions, and a namespace in which ada can write Shoots.
apiVersion: core.gardener.cloud/v1beta1
kind: CloudProfile
metadata:
  name: patched
spec:
  type: example
  kubernetes:
    versions:
    - version: 1.36.2
    - version: 1.36.3
  machineImages:
  - name: linux
    updateStrategy: minor
    versions:
    - version: 1.4.0
    - version: 1.5.0
    - version: 2.0.0
  machineTypes:
  - {name: small, cpu: "2", gpu: "0", memory: 4Gi}
  regions:
  - name: west
---
apiVersion: v1
kind: Namespace
metadata:
  name: team-blue
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: member
  namespace: team-blue
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: User, name: ada}
