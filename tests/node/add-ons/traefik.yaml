# Traefik serves Ingresses and HTTPRoutes at 10.96.0.80. It runs in a Pod, so that NetworkPolicies apply to it.
apiVersion: v1
kind: Namespace
metadata: {name: traefik}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: traefik, namespace: traefik}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: traefik}
rules:
- apiGroups: [""]
  resources: [configmaps, endpoints, namespaces, nodes, pods, secrets, services]
  verbs: [get, list, watch]
- apiGroups: [discovery.k8s.io, networking.k8s.io, gateway.networking.k8s.io]
  resources: ["*"]
  verbs: [get, list, watch]
- apiGroups: [networking.k8s.io, gateway.networking.k8s.io]
  resources: ["*/status"]
  verbs: [update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: traefik}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: traefik}
subjects: [{kind: ServiceAccount, name: traefik, namespace: traefik}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: traefik, namespace: traefik}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: traefik}
  template:
    metadata:
      labels: {app.kubernetes.io/name: traefik}
    spec:
      serviceAccountName: traefik
      nodeSelector: {kubernetes.io/hostname: node}
      # Traefik would read the variables of its own Service as settings.
      enableServiceLinks: false
      containers:
      - name: traefik
        image: traefik:test
        args:
        - --global.checknewversion=false
        - --log.level=INFO
        - --entrypoints.web.address=:80
        - --entrypoints.websecure.address=:443
        - --entrypoints.websecure.http.tls=true
        - --providers.providersthrottleduration=100ms
        - --providers.kubernetesingress.ingressendpoint.ip=10.96.0.80
        - --providers.kubernetesgateway.statusaddress.ip=10.96.0.80
        readinessProbe: {tcpSocket: {port: 80}, periodSeconds: 1}
---
apiVersion: v1
kind: Service
metadata: {name: traefik, namespace: traefik}
spec:
  clusterIP: 10.96.0.80
  selector: {app.kubernetes.io/name: traefik}
  ports: [{name: http, port: 80}, {name: https, port: 443}]
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata:
  name: traefik
  labels: {app.kubernetes.io/name: traefik}
spec: {controller: traefik.io/ingress-controller}
