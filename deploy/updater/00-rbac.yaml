# The updater's identity. It needs cluster-admin, because a release can contain any object, including RBAC rules.
apiVersion: v1
kind: Namespace
metadata:
  name: openshift-cluster-version
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: cluster-version-operator
  namespace: openshift-cluster-version
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: allot-updater
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects:
- {kind: ServiceAccount, name: cluster-version-operator, namespace: openshift-cluster-version}
