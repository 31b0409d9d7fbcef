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
  permissionCeiling:
  # Tenants can run applications in their own namespaces. The cluster must enforce Pod Security by default, because a
  # privileged Pod can take over its node. `namespaces` is left out so that tenants cannot change their level.
  - apiGroups: ["", apps, batch, autoscaling, networking.k8s.io, policy]
    resources: [configmaps, cronjobs, deployments, deployments/scale, events, horizontalpodautoscalers, ingresses, jobs,
      networkpolicies, persistentvolumeclaims, poddisruptionbudgets, pods, pods/exec, pods/log, pods/portforward,
      replicasets, secrets, serviceaccounts, services, statefulsets, statefulsets/scale]
    verbs: ["*"]
    scope: PrefixedNamespaces
  # Administrators can request anything.
  - apiGroups: ["*"]
    resources: ["*"]
    verbs: ["*"]
    requesterGroups: ["system:masters", "kubeadm:cluster-admins"]
  - nonResourceURLs: ["*"]
    verbs: ["*"]
    requesterGroups: ["system:masters", "kubeadm:cluster-admins"]
