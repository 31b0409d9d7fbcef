# CNCF Distribution listens only on a Unix socket in its node's directory, so no Pod can connect to it.
# The gateway leads `localhost` of the platform's machine and of each node to that socket.
apiVersion: v1
kind: ConfigMap
metadata:
  name: allot-registry
  namespace: kube-system
data:
  config.yml: |
    version: 0.1
    log: {level: warn, accesslog: {disabled: true}}
    http: {net: unix, addr: ${REGISTRY_DIRECTORY}/${REGISTRY_SOCKET}}
    storage:
      filesystem: {rootdirectory: ${REGISTRY_DIRECTORY}}
      delete: {enabled: true}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: allot-registry
  namespace: kube-system
spec:
  strategy: {type: Recreate}
  # A probe cannot reach the socket. A program that fails at its start must still not count as available.
  minReadySeconds: 1
  selector:
    matchLabels: {k8s-app: allot-registry}
  template:
    metadata:
      labels: {k8s-app: allot-registry}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      priorityClassName: system-cluster-critical
      terminationGracePeriodSeconds: 5
      tolerations: ${REGISTRY_TOLERATIONS}
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchFields: [{key: metadata.name, operator: In, values: [${REGISTRY_NODE}]}]
      containers:
      - name: registry
        image: ${IMAGE}
        terminationMessagePolicy: FallbackToLogsOnError
        command: [registry, serve, /etc/allot/config.yml]
        env:
        - {name: OTEL_TRACES_EXPORTER, value: none}
        resources:
          requests: {cpu: 10m, memory: 16Mi}
        securityContext:
          # The kubelet creates the directory for this user.
          runAsUser: 0
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: config, mountPath: /etc/allot}
        - {name: data, mountPath: ${REGISTRY_DIRECTORY}}
      volumes:
      - name: config
        configMap: {name: allot-registry}
      - name: data
        hostPath: {path: ${REGISTRY_DIRECTORY}, type: DirectoryOrCreate}
