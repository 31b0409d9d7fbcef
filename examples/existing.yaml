# Registers an existing cluster with a ClusterProvider and a ProviderConfig. First store its admin kubeconfig:
#
#   kubectl create secret generic production -n allot-planes --from-file=kubeconfig=production.kubeconfig
#
# The kubeconfig must be self-contained: certificate-authority-data, and either a token or client-certificate-data with
# client-key-data. Exec plugins, file references and proxies are not supported.
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: ClusterProvider
metadata:
  name: existing
spec:
  package: builtin:existing
---
apiVersion: existing.cluster.openmcp.cloud/v1alpha1
kind: ProviderConfig
metadata:
  name: production
spec:
  providerRef: existing
  kubeconfigRef:
    name: production
  traits: [infrastructure/vendor/example]
---
# Requests for this Purpose share the cluster.
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: Purpose
metadata:
  name: team-workload
spec:
  dedicated: false
  maxTenants: 20
  profiles: [existing/production]
  traits:
  - trait: infrastructure/vendor/example
  # RBAC does not confine Pods. Enforce Pod Security for the whole cluster, or a privileged Pod can take over its node.
  permissionCeiling:
  # Tenants have full access in their own namespaces, and can manage namespaces within their prefix.
  - apiGroups: ["*"]
    resources: ["*"]
    verbs: ["*"]
    scope: PrefixedNamespaces
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [get, list, watch, create, update, patch, delete]
  # Administrators can request anything.
  - apiGroups: ["*"]
    resources: ["*"]
    verbs: ["*"]
    requesterGroups: ["system:masters", "kubeadm:cluster-admins"]
  - nonResourceURLs: ["*"]
    verbs: ["*"]
    requesterGroups: ["system:masters", "kubeadm:cluster-admins"]
