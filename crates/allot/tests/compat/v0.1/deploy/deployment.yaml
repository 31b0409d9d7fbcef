# `allot controllers` in the API server's own cluster, after rbac.yaml. Put your image in; there is none to be pulled.
apiVersion: v1
kind: Service
metadata:
  name: allot-webhooks
  namespace: allot-system
spec:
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
  # The store of logical clusters has one user at a time.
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
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: allot
        image: allot:0.1.0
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
          httpGet: {path: /readyz, port: webhooks, scheme: HTTPS}
        livenessProbe:
          httpGet: {path: /livez, port: webhooks, scheme: HTTPS}
          # Webhooks are served once there is an authority to issue their certificate.
          initialDelaySeconds: 30
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        resources:
          requests: {cpu: 100m, memory: 256Mi}
          limits: {memory: 2Gi}
        volumeMounts:
        - {name: data, mountPath: /data}
      volumes:
      - name: data
        persistentVolumeClaim: {claimName: allot-clusters}
