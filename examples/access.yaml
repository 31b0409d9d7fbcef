# Requests a kubeconfig with exactly these permissions on the cluster of ClusterRequest `build`. status.access.secretRef
# names the resulting Secret, and `allot access build -n team-a` prints the kubeconfig.
apiVersion: cluster.openmcp.cloud/v1
kind: AccessRequest
metadata:
  name: build
  namespace: team-a
spec:
  requestRef:
    name: build
  permissions:
  - rules:
    - apiGroups: [""]
      resources: [namespaces]
      verbs: [get, list, watch]
  - namespace: default
    rules:
    - apiGroups: [""]
      resources: [configmaps]
      verbs: ["*"]
