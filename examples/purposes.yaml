# The four default Purposes. `allot up` creates them once, when the data directory is new.
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: Purpose
metadata:
  name: platform
  annotations:
    allotment.dev/max-requests-per-namespace: "20"
    allotment.dev/deny-node-ports: "true"
    allotment.dev/operator-created-clusters: "true"
spec:
  description: For the platform's own services
  dedicated: false
  maxClusters: 1
  traits:
  - trait: kubernetes.io/apis/compute
    optional: true
  # Tenants can own API groups and install their CRDs.
  tenantAPIGroups:
  - group: "*"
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
---
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: Purpose
metadata:
  name: onboarding
  annotations:
    allotment.dev/max-requests-per-namespace: "20"
    allotment.dev/deny-node-ports: "true"
    allotment.dev/operator-created-clusters: "true"
spec:
  description: For the APIs through which teams sign up
  dedicated: false
  maxClusters: 1
  traits:
  - trait: cluster.openmcp.cloud/workerless
    optional: true
  # Tenants can own API groups. To let a controller reconcile other tenants' objects, add its group with allNamespaces.
  tenantAPIGroups:
  - group: "*"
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
---
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: Purpose
metadata:
  name: workload
  annotations:
    allotment.dev/max-requests-per-namespace: "20"
    allotment.dev/deny-node-ports: "true"
    allotment.dev/deny-prefixed-crds: "true"
spec:
  description: For applications
  dedicated: false
  maxTenants: 20
  traits:
  - trait: kubernetes.io/apis/compute
    optional: true
  # Tenants have full access in their own namespaces, and can manage namespaces within their prefix. The annotation
  # limits their CRDs with that prefix to logical clusters.
  permissionCeiling:
  - apiGroups: ["*"]
    resources: ["*"]
    verbs: ["*"]
    scope: PrefixedNamespaces
  - apiGroups: ["", apiextensions.k8s.io]
    resources: [namespaces, customresourcedefinitions]
    verbs: [get, list, watch, create, update, patch, delete]
---
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: Purpose
metadata:
  name: mcp
  annotations:
    allotment.dev/max-requests-per-namespace: "20"
spec:
  description: A cluster of your own
  dedicated: true
  traits:
  - trait: cluster.openmcp.cloud/workerless
    optional: true
    negated: false
