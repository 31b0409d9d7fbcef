# Allows namespace team-blue to request read access to the cluster of ClusterRequest `shop`.
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: AccessPolicy
metadata:
  name: blue-reads
  namespace: team-red
spec:
  from:
  - namespace: team-blue
  names: [shop]
  permissions:
  - namespace: shop-web
    rules:
    - apiGroups: ["", apps]
      resources: [configmaps, deployments]
      verbs: [get, list, watch]
