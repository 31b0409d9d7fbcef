# Runs `allot release run` in the cluster that it updates. No image is published, so build your own and set `image`.
# If the cluster has no release yet, add `--payload=HOST/REPOSITORY:TAG`. See docs/operations/apply-releases.md.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: cluster-version-operator
  namespace: openshift-cluster-version
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {k8s-app: cluster-version-operator}
  template:
    metadata:
      labels: {k8s-app: cluster-version-operator}
    spec:
      serviceAccountName: cluster-version-operator
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: updater
        image: allot:0.6.0
        args:
        - release
        - run
        - --external-updater
        - --metrics-listen=0.0.0.0:9099
        - --metrics-secure
        env:
        # If it is empty, the updater uses the recorded profile, or else the default.
        - {name: CLUSTER_PROFILE, value: ""}
        - {name: EXCLUDE_MANIFESTS, value: ""}
        ports:
        - {name: metrics, containerPort: 9099}
        readinessProbe:
          httpGet: {path: /healthz, port: metrics, scheme: HTTPS}
          periodSeconds: 2
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        resources:
          requests: {cpu: 20m, memory: 128Mi}
        volumeMounts:
        - {name: tmp, mountPath: /tmp}
      volumes:
      - {name: tmp, emptyDir: {}}
