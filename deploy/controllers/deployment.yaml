# Runs `allot controllers` in the cluster whose API server it uses. Apply rbac.yaml first. No image is published, so
# build your own and set `image` below.
apiVersion: v1
kind: Service
metadata:
  name: allot-webhooks
  namespace: allot-system
spec:
  # The Pod becomes ready only after the API server has reached its webhooks.
  publishNotReadyAddresses: true
  selector: {app: allot-controllers}
  ports:
  - {name: https, port: 443, targetPort: webhooks}
---
apiVersion: v1
kind: Service
metadata:
  name: allot-clusters
  namespace: allot-system
spec:
  selector: {app: allot-controllers}
  ports:
  - {name: https, port: 443, targetPort: clusters}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: allot-clusters
  namespace: allot-system
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 10Gi}}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: allot-controllers
  namespace: allot-system
spec:
  # Only one process at a time can open the logical clusters' store.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: allot-controllers}
  template:
    metadata:
      labels: {app: allot-controllers}
    spec:
      serviceAccountName: allot-controllers
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        # By default, the kubelet makes the private keys group-accessible on every mount.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: allot
        image: allot:0.6.0
        args:
        - controllers
        - --data-dir=/data/clusters
        - --listen=0.0.0.0:7443
        - --url=https://allot-clusters.allot-system.svc
        - --webhook-listen=0.0.0.0:9443
        - --webhook-service=allot-system/allot-webhooks
        ports:
        - {name: clusters, containerPort: 7443}
        - {name: webhooks, containerPort: 9443}
        readinessProbe:
          # This path succeeds once the CRDs, admission and logical clusters are all served.
          httpGet: {path: /readyz/clusters, port: webhooks, scheme: HTTPS}
          periodSeconds: 2
          timeoutSeconds: 5
        livenessProbe:
          httpGet: {path: /livez, port: webhooks, scheme: HTTPS}
          # The webhook server starts only after its CA is available.
          initialDelaySeconds: 30
          timeoutSeconds: 5
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        resources:
          requests: {cpu: 100m, memory: 256Mi}
          limits: {memory: 2Gi}
        volumeMounts:
        - {name: data, mountPath: /data}
        # A backup copies the store there.
        - {name: allot-tmp, mountPath: /tmp}
      volumes:
      - name: data
        persistentVolumeClaim: {claimName: allot-clusters}
      - {name: allot-tmp, emptyDir: {}}
