# The further permissions that `allot controllers --openmcp-namespace` needs on an external API server.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: allot-controllers-openmcp
rules:
- apiGroups: [clusters.openmcp.cloud]
  resources: [clusters, accessrequests]
  verbs: [list, watch, patch]
- apiGroups: [clusters.openmcp.cloud]
  resources: [clusters/status, accessrequests/status]
  verbs: [patch]
- apiGroups: [clusters.openmcp.cloud]
  resources: [clusterprofiles]
  verbs: [list, watch, create, patch, delete]
# Write Allotment's requests with only the permissions of this user.
- apiGroups: [""]
  resources: [users]
  resourceNames: ["allotment:openmcp"]
  verbs: [impersonate]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: allot-controllers-openmcp
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: allot-controllers-openmcp
subjects:
- kind: ServiceAccount
  name: allot-controllers
  namespace: allot-system
