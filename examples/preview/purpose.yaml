# Offers small shared clusters for previews to namespaces with a matching label.
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: Purpose
metadata:
  name: preview
spec:
  dedicated: false
  # Two Clusters with three requests each. A seventh request stays pending.
  maxTenants: 3
  maxClusters: 2
  # Keep one spare Cluster ready.
  warm: 1
  idleGrace: 10m
  allowedNamespaces:
    matchLabels:
      previews: "true"
  traits:
  - trait: cluster.openmcp.cloud/workerless
  # Prefer local Clusters, but accept others.
  - trait: infrastructure/vendor/local
    optional: true
    weight: 10
  # Maximum permissions: tenants can create namespaces with their prefix and have full access inside them.
  permissionCeiling:
  - apiGroups: ["*"]
    resources: ["*"]
    verbs: ["*"]
    scope: PrefixedNamespaces
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [get, list, watch, create, delete]
