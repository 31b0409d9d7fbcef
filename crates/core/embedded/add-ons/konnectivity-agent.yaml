apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: konnectivity-agent
  namespace: kube-system
spec:
  selector:
    matchLabels: {k8s-app: konnectivity-agent}
  template:
    metadata:
      labels: {k8s-app: konnectivity-agent}
      annotations: {controlplane.allotment.dev/ca: "${CA_DIGEST}"}
    spec:
      serviceAccountName: konnectivity-agent
      priorityClassName: system-node-critical
      # Logs then work before the Pod network does.
      hostNetwork: true
      nodeSelector: {kubernetes.io/os: linux}
      tolerations: [{operator: Exists}]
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
        - --keepalive-time=1m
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
