# Access to a cluster from another namespace.
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: AccessPolicy
metadata:
  name: green-reads
  namespace: team-a
spec:
  from:
  - namespace: team-green
  names: [dev]
  permissions:
  - namespace: default
    rules:
    - apiGroups: [""]
      resources: [configmaps]
      verbs: [get, list]
---
apiVersion: cluster.openmcp.cloud/v1
kind: AccessRequest
metadata:
  name: reader
  namespace: team-green
spec:
  requestRef: {name: dev, namespace: team-a}
  permissions:
  - namespace: default
    rules:
    - apiGroups: [""]
      resources: [configmaps]
      verbs: [get]
