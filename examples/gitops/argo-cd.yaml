# The team lets the namespace `argocd` request access to the cluster `shop`. This needs the role `admin` in `team-a`.
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: AccessPolicy
metadata:
  name: argocd
  namespace: team-a
spec:
  from:
  - namespace: argocd
  names: [shop]
  permissions:
  - rules:
    - {apiGroups: ["*"], resources: ["*"], verbs: ["*"]}
---
# The administrator of Argo CD registers that cluster as `team-a-shop`.
apiVersion: cluster.openmcp.cloud/v1
kind: AccessRequest
metadata:
  name: team-a-shop
  namespace: argocd
  labels:
    preview: "true"
spec:
  requestRef:
    name: shop
    namespace: team-a
  secretFormat: ArgoCD
  permissions:
  - rules:
    - {apiGroups: ["*"], resources: ["*"], verbs: ["*"]}
