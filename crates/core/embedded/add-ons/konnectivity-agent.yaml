apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: konnectivity-agent
  namespace: kube-system
spec:
  selector:
    matchLabels: {k8s-app: konnectivity-agent}
  updateStrategy:
    rollingUpdate:
      maxUnavailable: ${MAX_UNAVAILABLE}
  template:
    metadata:
      labels: {k8s-app: konnectivity-agent}
      annotations: {controlplane.allotment.dev/ca: "${TRUST_DIGEST}"}
    spec:
      serviceAccountName: konnectivity-agent
      priorityClassName: system-node-critical
      # Logs then work before the Pod network does.
      hostNetwork: true
      nodeSelector: {kubernetes.io/os: linux}
      tolerations: [{operator: Exists}]
      # A second agent for one address would get the requests for the first one's node.
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions: [{key: node-restriction.kubernetes.io/address, operator: NotIn, values: [conflict]}]
      # The agent does not exit on the first signal, and its replacement waits for it.
      terminationGracePeriodSeconds: 2
      containers:
      - name: agent
        image: ${IMAGE}
        args:
        - --proxy-server-host=${API_ADDRESS}
        - --proxy-server-port=${TUNNEL_PORT}
        - --ca-cert=/var/run/secrets/kubernetes.io/serviceaccount/ca.crt
        - --service-account-token-path=/var/run/secrets/tunnel/token
        - --agent-identifiers=ipv4=$(NODE_ADDRESS)
        - --health-server-host=127.0.0.1
        - --health-server-port=8093
        # The server disconnects an agent that pings more often than every 30 seconds.
        - --keepalive-time=31s
        env:
        - name: NODE_ADDRESS
          valueFrom: {fieldRef: {fieldPath: status.hostIP}}
        readinessProbe:
          httpGet: {host: 127.0.0.1, port: 8093, path: /readyz}
          periodSeconds: 2
          timeoutSeconds: 5
        resources:
          requests: {cpu: 20m, memory: 32Mi}
        securityContext:
          runAsUser: 65532
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: token, mountPath: /var/run/secrets/tunnel, readOnly: true}
      volumes:
      - name: token
        projected:
          sources:
          - serviceAccountToken: {path: token, audience: "system:konnectivity-server"}
