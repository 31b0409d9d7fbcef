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
  annotations:
    # The default on a new platform. Otherwise one tenant could take all node ports.
    allotment.dev/deny-node-ports: "true"
spec:
  dedicated: false
  maxTenants: 20
  profiles: [existing/production]
  traits:
  - trait: infrastructure/vendor/example
  permissionCeiling:
  # Tenants can run applications in their own namespaces, with `--role view` or `--role edit`. The cluster must enforce
  # Pod Security by default, because a privileged Pod can take over its node.
  - apiGroups: ["", apps, autoscaling, batch, coordination.k8s.io, events.k8s.io, extensions, networking.k8s.io, policy,
      resource.k8s.io]
    resources: [configmaps, cronjobs, daemonsets, deployments, deployments/rollback, deployments/scale, events,
      horizontalpodautoscalers, ingresses, jobs, leases, networkpolicies, persistentvolumeclaims, poddisruptionbudgets,
      pods, pods/attach, pods/eviction, pods/exec, pods/log, pods/portforward, pods/proxy, replicasets,
      replicasets/scale, replicationcontrollers, replicationcontrollers/scale, resourceclaims, resourceclaimtemplates,
      secrets, serviceaccounts, serviceaccounts/token, services, services/proxy, statefulsets, statefulsets/scale]
    verbs: ["*"]
    scope: PrefixedNamespaces
  # `namespaces` is read-only, so that tenants cannot change their Pod Security level.
  - apiGroups: ["", apps, autoscaling, batch, discovery.k8s.io, extensions, networking.k8s.io, policy, resource.k8s.io]
    resources: [bindings, controllerrevisions, endpoints, endpointslices, limitranges, namespaces, resourcequotas,
      "*/status"]
    verbs: [get, list, watch]
    scope: PrefixedNamespaces
  # Administrators can request anything.
  - apiGroups: ["*"]
    resources: ["*"]
    verbs: ["*"]
    requesterGroups: ["system:masters", "kubeadm:cluster-admins"]
  - nonResourceURLs: ["*"]
    verbs: ["*"]
    requesterGroups: ["system:masters", "kubeadm:cluster-admins"]
