# The objects that openmcp-operator writes for the provider when team-a creates the ControlPlane `shop`, with shorter names.
apiVersion: v1
kind: Namespace
metadata:
  name: mcp--c28ee059-0dd6-85ca-889c-f31e1d41f727
  labels:
    core.openmcp.cloud/mcp-name: shop
    core.openmcp.cloud/mcp-namespace: team-a
    openmcp.cloud/managed-by: ManagedControlPlane
---
apiVersion: clusters.openmcp.cloud/v1alpha1
kind: Cluster
metadata:
  name: shop
  namespace: mcp--c28ee059-0dd6-85ca-889c-f31e1d41f727
spec:
  profile: allotment.openmcp-control-plane
  purposes: [mcp]
  tenancy: Exclusive
---
apiVersion: clusters.openmcp.cloud/v1alpha1
kind: AccessRequest
metadata:
  name: admin
  namespace: mcp--c28ee059-0dd6-85ca-889c-f31e1d41f727
  labels:
    clusters.openmcp.cloud/provider: allotment
    clusters.openmcp.cloud/profile: allotment.openmcp-control-plane
spec:
  clusterRef: {name: shop, namespace: mcp--c28ee059-0dd6-85ca-889c-f31e1d41f727}
  token:
    roleRefs:
    - {kind: ClusterRole, name: cluster-admin}
