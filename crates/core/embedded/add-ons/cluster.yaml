# What every cluster with nodes needs. The API server cannot publish the address at which nodes reach it.
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: kubernetes
  namespace: default
  labels: {kubernetes.io/service-name: kubernetes}
addressType: IPv4
endpoints: ${API_ENDPOINTS}
ports:
- name: https
  port: ${API_PORT}
---
apiVersion: v1
kind: Endpoints
metadata:
  name: kubernetes
  namespace: default
  labels: {endpointslice.kubernetes.io/skip-mirror: "true"}
subsets:
- addresses: ${API_SUBSET}
  ports:
  - name: https
    port: ${API_PORT}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: allotment:kubelet-client
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:kubelet-api-admin"}
subjects:
- {kind: User, name: kube-apiserver-kubelet-client}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: allotment-node-pools
  namespace: kube-system
data: ${POOLS}
