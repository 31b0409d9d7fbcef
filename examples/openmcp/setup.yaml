# The Purposes and namespaces through which Allotment serves an OpenMCP landscape with two teams.
#
# The onboarding cluster holds all ControlPlanes. Give this Purpose no lifetime, and no permission ceiling, because
# openmcp-operator asks for every permission.
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: Purpose
metadata:
  name: openmcp-onboarding
spec:
  description: The onboarding cluster of OpenMCP
  dedicated: true
  allowedNamespaces:
    matchLabels: {example.com/openmcp: onboarding}
  traits:
  - {trait: cluster.openmcp.cloud/workerless, optional: true}
---
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: Purpose
metadata:
  name: openmcp-control-plane
  annotations:
    # The number of ControlPlanes that each team can have.
    allotment.dev/max-requests-per-namespace: "200"
spec:
  description: The cluster of one ControlPlane of OpenMCP
  dedicated: true
  allowedNamespaces:
    matchLabels: {example.com/openmcp: team}
  traits:
  - {trait: cluster.openmcp.cloud/workerless, optional: true}
---
apiVersion: v1
kind: Namespace
metadata:
  name: openmcp-onboarding
  labels:
    example.com/openmcp: onboarding
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: openmcp
  namespace: openmcp-onboarding
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "allotment:requests-edit"}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: User, name: "allotment:openmcp"}
---
# Each team needs a namespace and a RoleBinding.
apiVersion: v1
kind: Namespace
metadata:
  name: openmcp-team-a
  labels:
    example.com/openmcp: team
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: openmcp
  namespace: openmcp-team-a
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "allotment:requests-edit"}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: User, name: "allotment:openmcp"}
---
apiVersion: v1
kind: Namespace
metadata:
  name: openmcp-team-b
  labels:
    example.com/openmcp: team
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: openmcp
  namespace: openmcp-team-b
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "allotment:requests-edit"}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: User, name: "allotment:openmcp"}
