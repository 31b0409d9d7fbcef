apiVersion: v1
kind: ServiceAccount
metadata:
  name: kube-proxy
  namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: allotment:kube-proxy
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:node-proxier"}
subjects:
- {kind: ServiceAccount, name: kube-proxy, namespace: kube-system}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: kube-proxy
  namespace: kube-system
spec:
  selector:
    matchLabels: {k8s-app: kube-proxy}
  updateStrategy:
    rollingUpdate:
      maxUnavailable: ${MAX_UNAVAILABLE}
  template:
    metadata:
      labels: {k8s-app: kube-proxy}
      annotations: {controlplane.allotment.dev/ca: "${TRUST_DIGEST}"}
    spec:
      serviceAccountName: kube-proxy
      priorityClassName: system-node-critical
      hostNetwork: true
      nodeSelector: {kubernetes.io/os: linux}
      tolerations: [{operator: Exists}]
      containers:
      - name: kube-proxy
        image: ${IMAGE}
        terminationMessagePolicy: FallbackToLogsOnError
        command: [kube-proxy]
        # The size of the connection table is a setting of the whole machine.
        args: ["--proxy-mode=${PROXY_MODE}", "--cluster-cidr=${POD_CIDR}", "--hostname-override=$(NODE_NAME)",
               --conntrack-max-per-core=0${PROXY_FLAGS}]
        env:
        - name: NODE_NAME
          valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
        - {name: KUBERNETES_SERVICE_HOST, value: "${API_ADDRESS}"}
        - {name: KUBERNETES_SERVICE_PORT, value: "${API_PORT}"}
        ${PROXY_PROBE}
        resources:
          requests: {cpu: 20m, memory: 32Mi}
        securityContext: {privileged: true, runAsUser: 0}
        volumeMounts:
        - {name: lock, mountPath: /run/xtables.lock}
      volumes:
      - name: lock
        hostPath: {path: /run/xtables.lock, type: FileOrCreate}
