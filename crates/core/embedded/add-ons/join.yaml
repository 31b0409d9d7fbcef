# What `kubeadm join` reads. No binding approves a kubelet's certificate, because the pool controller decides that.
apiVersion: v1
kind: ConfigMap
metadata:
  name: cluster-info
  namespace: kube-public
data:
  kubeconfig: |
    apiVersion: v1
    kind: Config
    clusters:
    - name: ""
      cluster:
        server: https://${API_ADDRESS}:${API_PORT}
        certificate-authority-data: ${CA}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: allotment:cluster-info
  namespace: kube-public
rules:
- {apiGroups: [""], resources: [configmaps], resourceNames: [cluster-info], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: allotment:cluster-info
  namespace: kube-public
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: "allotment:cluster-info"}
subjects:
- {kind: User, name: "system:anonymous"}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: kubeadm-config
  namespace: kube-system
data:
  ClusterConfiguration: |
    apiVersion: kubeadm.k8s.io/${KUBEADM_API}
    kind: ClusterConfiguration
    kubernetesVersion: v${VERSION}
    controlPlaneEndpoint: ${API_ADDRESS}:${API_PORT}
    networking:
      dnsDomain: cluster.local
      podSubnet: ${POD_CIDR}
      serviceSubnet: ${SERVICE_CIDR}
---
# Newer fields would stop older kubelets, so this is minimal. The cluster's administrator can edit it.
apiVersion: v1
kind: ConfigMap
metadata:
  name: kubelet-config
  namespace: kube-system
  annotations: {release.openshift.io/create-only: "true"}
data:
  kubelet: |
    apiVersion: kubelet.config.k8s.io/v1beta1
    kind: KubeletConfiguration
    clusterDNS: [${DNS_ADDRESS}]
    clusterDomain: cluster.local
    rotateCertificates: true
    serverTLSBootstrap: true
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: allotment:join
  namespace: kube-system
rules:
- {apiGroups: [""], resources: [configmaps], resourceNames: [kubeadm-config, kubelet-config, kube-proxy], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: allotment:join
  namespace: kube-system
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: "allotment:join"}
subjects:
- {kind: Group, name: "system:bootstrappers"}
- {kind: Group, name: "system:nodes"}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: allotment:join
rules:
- {apiGroups: [""], resources: [nodes], verbs: [get]}
- {apiGroups: [certificates.k8s.io], resources: [certificatesigningrequests], verbs: [create, get, list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: allotment:join
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "allotment:join"}
subjects:
- {kind: Group, name: "system:bootstrappers"}
