# A Cluster as OpenMCP's scheduler creates it, and an AccessRequest as openmcp-operator labels it.
apiVersion: clusters.openmcp.cloud/v1alpha1
kind: Cluster
metadata:
  name: shop
  namespace: mcp--shop
spec:
  profile: allotment.mcp
  purposes: [mcp]
  tenancy: Exclusive
---
apiVersion: clusters.openmcp.cloud/v1alpha1
kind: AccessRequest
metadata:
  name: deployer
  namespace: mcp--shop
  labels:
    clusters.openmcp.cloud/provider: allotment
    clusters.openmcp.cloud/profile: allotment.mcp
spec:
  clusterRef: {name: shop, namespace: mcp--shop}
  token:
    roleRefs:
    - {kind: ClusterRole, name: edit}
