# Requests access from another namespace, within the limits of the AccessPolicy in policy.yaml.
apiVersion: cluster.openmcp.cloud/v1
kind: AccessRequest
metadata:
  name: shop-of-red
  namespace: team-blue
spec:
  requestRef:
    name: shop
    namespace: team-red
  permissions:
  - namespace: shop-web
    rules:
    - apiGroups: [apps]
      resources: [deployments]
      verbs: [get, list]
