apiVersion: cluster.openmcp.cloud/v1alpha1
kind: ClusterRequest
metadata:
  name: shop
  namespace: team-red
spec:
  purposes: [preview]
  # Prefix for cluster-scoped names. It separates the tenants of a shared cluster.
  prefix: shop-
  kubernetes:
    version: "1.36"
