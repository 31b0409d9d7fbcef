# Lets `allot controllers` create Cluster API Clusters from templates. Only a source with `templateNamespace` needs it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: allot-controllers-cluster-api
rules:
- apiGroups: [cluster.x-k8s.io]
  resources: [clusters]
  verbs: [create, patch, delete]
- apiGroups: [cluster.x-k8s.io]
  resources: [machinesets]
  verbs: [list]
# Add your provider's API group if it has another one.
- apiGroups: [infrastructure.cluster.x-k8s.io]
  resources: ["*"]
  verbs: [get, list, create, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: allot-controllers-cluster-api
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: allot-controllers-cluster-api
subjects:
- kind: ServiceAccount
  name: allot-controllers
  namespace: allot-system
