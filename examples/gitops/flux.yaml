# Gives Flux full access to the cluster `shop`, through the Secret `shop-flux-kubeconfig`.
apiVersion: cluster.openmcp.cloud/v1
kind: AccessRequest
metadata:
  name: shop-flux
  namespace: team-a
spec:
  requestRef:
    name: shop
  secretFormat: Flux
  permissions:
  - rules:
    - {apiGroups: ["*"], resources: ["*"], verbs: ["*"]}
