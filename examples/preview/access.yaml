# Requests permissions in one namespace, which is created if necessary, and read access to namespaces.
apiVersion: cluster.openmcp.cloud/v1
kind: AccessRequest
metadata:
  name: shop
  namespace: team-red
spec:
  requestRef:
    name: shop
  ttl: 8h
  permissions:
  - namespace: shop-web
    rules:
    - apiGroups: ["", apps]
      resources: [configmaps, deployments]
      verbs: [get, list, watch, create, update, patch, delete]
  - rules:
    - apiGroups: [""]
      resources: [namespaces]
      verbs: [get, list, watch]
