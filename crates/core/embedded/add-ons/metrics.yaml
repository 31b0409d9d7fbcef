# metrics-server serves `kubectl top` and autoscalers. The cluster's CA has signed the kubelets' certificates.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: allot-metrics
  namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: allotment:metrics
rules:
- {apiGroups: [""], resources: [nodes, pods], verbs: [get, list, watch]}
- {apiGroups: [""], resources: [nodes/metrics], verbs: [get]}
- {apiGroups: [authentication.k8s.io], resources: [tokenreviews], verbs: [create]}
- {apiGroups: [authorization.k8s.io], resources: [subjectaccessreviews], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: allotment:metrics
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "allotment:metrics"}
subjects:
- {kind: ServiceAccount, name: allot-metrics, namespace: kube-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: allotment:metrics
  namespace: kube-system
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: extension-apiserver-authentication-reader}
subjects:
- {kind: ServiceAccount, name: allot-metrics, namespace: kube-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: allotment:metrics-reader
  labels: {rbac.authorization.k8s.io/aggregate-to-view: "true"}
rules:
- {apiGroups: [metrics.k8s.io], resources: [nodes, pods], verbs: [get, list, watch]}
---
apiVersion: v1
kind: Service
metadata:
  name: allot-metrics
  namespace: kube-system
spec:
  selector: {k8s-app: allot-metrics}
  ports: [{name: https, port: 443, targetPort: 10250}]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: allot-metrics
  namespace: kube-system
spec:
  selector:
    matchLabels: {k8s-app: allot-metrics}
  template:
    metadata:
      labels: {k8s-app: allot-metrics}
      annotations: {controlplane.allotment.dev/ca: "${TRUST_DIGEST}"}
    spec:
      serviceAccountName: allot-metrics
      priorityClassName: system-cluster-critical
      tolerations: ${TOLERATIONS}
      containers:
      - name: metrics-server
        image: ${IMAGE}
        terminationMessagePolicy: FallbackToLogsOnError
        args: [--cert-dir=/tmp, --secure-port=10250, --kubelet-preferred-address-types=InternalIP, --metric-resolution=15s]
        env:
        - {name: KUBERNETES_SERVICE_HOST, value: "${API_ADDRESS}"}
        - {name: KUBERNETES_SERVICE_PORT, value: "${API_PORT}"}
        readinessProbe:
          httpGet: {port: 10250, path: /readyz, scheme: HTTPS}
          periodSeconds: 5
          timeoutSeconds: 5
        resources:
          requests: {cpu: 10m, memory: 32Mi}
        securityContext:
          runAsUser: 65532
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: tmp, mountPath: /tmp}
      volumes:
      - {name: tmp, emptyDir: {}}
