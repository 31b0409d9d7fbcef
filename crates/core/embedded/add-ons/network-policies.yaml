# kube-router enforces NetworkPolicies. Its router and its Service proxy are off.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: allot-network-policies
  namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: allotment:network-policies
rules:
- {apiGroups: [""], resources: [endpoints, namespaces, nodes, pods, services], verbs: [get, list, watch]}
- {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [get, list, watch]}
- {apiGroups: [networking.k8s.io], resources: [networkpolicies], verbs: [get, list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: allotment:network-policies
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "allotment:network-policies"}
subjects:
- {kind: ServiceAccount, name: allot-network-policies, namespace: kube-system}
---
# kube-router only logs that the kernel has rejected its rules. This wrapper records the result for the readiness probe.
apiVersion: v1
kind: ConfigMap
metadata:
  name: allot-network-policies
  namespace: kube-system
data:
  iptables-restore: |
    #!/bin/sh
    export PATH=/usr/sbin:/usr/bin:/sbin:/bin
    case "$*" in *filter*) ;; *) exec iptables-restore "$@" ;; esac
    iptables-restore "$@" && : > /run/enforced || { rm -f /run/enforced; exit 1; }
  probe: |
    #!/bin/sh
    [ -e /run/enforced ] && exit
    echo "The rules are not applied. Without root, they must fit a socket's buffer: delete Pods, or run"
    echo "sysctl -w net.core.wmem_default=4194304 as root."
    exit 1
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: allot-network-policies
  namespace: kube-system
spec:
  selector:
    matchLabels: {k8s-app: allot-network-policies}
  template:
    metadata:
      labels: {k8s-app: allot-network-policies}
      annotations: {controlplane.allotment.dev/ca: "${CA_DIGEST}"}
    spec:
      serviceAccountName: allot-network-policies
      priorityClassName: system-node-critical
      hostNetwork: true
      tolerations: [{operator: Exists}]
      containers:
      - name: kube-router
        image: ${IMAGE}
        args:
        - --run-firewall=true
        - --run-router=false
        - --run-service-proxy=false
        - --enable-cni=false
        - --service-cluster-ip-range=${SERVICE_CIDR}
        env:
        - {name: PATH, value: "/opt/allot:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}
        - name: NODE_NAME
          valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
        - {name: KUBERNETES_SERVICE_HOST, value: "${API_ADDRESS}"}
        - {name: KUBERNETES_SERVICE_PORT, value: "${API_PORT}"}
        readinessProbe:
          exec: {command: [/opt/allot/probe]}
          periodSeconds: 5
          timeoutSeconds: 5
          failureThreshold: 1
        resources:
          requests: {cpu: 10m, memory: 32Mi}
        securityContext: {privileged: true, runAsUser: 0}
        volumeMounts:
        - {name: lock, mountPath: /run/xtables.lock}
        - {name: scripts, mountPath: /opt/allot}
      volumes:
      - name: scripts
        configMap: {name: allot-network-policies, defaultMode: 493}
      - name: lock
        hostPath: {path: /run/xtables.lock, type: FileOrCreate}
