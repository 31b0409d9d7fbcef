# A controller that owns the API group widgets.example.com on the onboarding cluster.
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: ClusterRequest
metadata:
  name: widgets
  namespace: team-widgets
spec:
  purposes: [onboarding]
  prefix: widgets-
  apiGroups: [widgets.example.com]
---
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: AccessRequest
metadata:
  name: controller
  namespace: team-widgets
spec:
  requestRef:
    name: widgets
  permissions:
  - rules:
    # The platform confines these writes to the tenant's own groups.
    - apiGroups: [apiextensions.k8s.io]
      resources: [customresourcedefinitions]
      verbs: [get, list, watch, create, update, patch, delete]
    # Without a namespace, this rule needs allNamespaces in the Purpose.
    - apiGroups: [widgets.example.com]
      resources: ["*"]
      verbs: ["*"]
