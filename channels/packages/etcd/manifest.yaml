# Allotment fills in the variables, and sets namespaces, labels, selectors, replicas and resources.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ${CLUSTER_NAME}-etcd
  annotations:
    # A restore needs sh, cat, mv, rm, sleep and sync, which etcd's image lacks.
    controlplane.allotment.dev/shell-image: ${REGISTRY}/build-image/debian-base:bookworm-v1.0.6
spec:
  podManagementPolicy: Parallel
  template:
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: etcd
        image: ${REGISTRY}/etcd:${VERSION}-0
        command: [etcd]
        args:
        # The runtime adds the --initial-cluster flags.
        - --name=$(POD_NAME)
        - --data-dir=/var/lib/etcd/data
        - --listen-client-urls=https://0.0.0.0:2379
        - --listen-peer-urls=https://0.0.0.0:2380
        - --listen-metrics-urls=http://0.0.0.0:2381
        - --advertise-client-urls=https://$(POD_NAME).${CLUSTER_NAME}-etcd.${NAMESPACE}.svc:2379
        - --initial-advertise-peer-urls=https://$(POD_NAME).${CLUSTER_NAME}-etcd.${NAMESPACE}.svc:2380
        - --client-cert-auth=true
        - --trusted-ca-file=/etc/kubernetes/pki/etcd/tls.crt
        - --cert-file=/etc/kubernetes/pki/etcd-server/tls.crt
        - --key-file=/etc/kubernetes/pki/etcd-server/tls.key
        - --peer-client-cert-auth=true
        - --peer-trusted-ca-file=/etc/kubernetes/pki/etcd/tls.crt
        - --peer-cert-file=/etc/kubernetes/pki/etcd-peer/tls.crt
        - --peer-key-file=/etc/kubernetes/pki/etcd-peer/tls.key
        - --quota-backend-bytes=2147483648
        - --snapshot-count=10000
        env:
        - name: POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        ports:
        - {name: client, containerPort: 2379}
        - {name: peer, containerPort: 2380}
        - {name: metrics, containerPort: 2381}
        startupProbe:
          httpGet: {scheme: HTTP, port: 2381, path: /livez}
          periodSeconds: 1
          timeoutSeconds: 5
          failureThreshold: 300
        readinessProbe:
          httpGet: {scheme: HTTP, port: 2381, path: "/health?exclude=NOSPACE"}
          periodSeconds: 1
          timeoutSeconds: 5
          failureThreshold: 3
        livenessProbe:
          httpGet: {scheme: HTTP, port: 2381, path: /livez}
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 8
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        volumeMounts:
        - {name: data, mountPath: /var/lib/etcd}
        - {name: etcd, mountPath: /etc/kubernetes/pki/etcd, readOnly: true}
        - {name: etcd-server, mountPath: /etc/kubernetes/pki/etcd-server, readOnly: true}
        - {name: etcd-peer, mountPath: /etc/kubernetes/pki/etcd-peer, readOnly: true}
      volumes:
      - name: etcd
        secret:
          secretName: ${CLUSTER_NAME}-etcd
          defaultMode: 0440
          items: [{key: tls.crt, path: tls.crt}]
      - name: etcd-server
        secret:
          secretName: ${CLUSTER_NAME}-etcd-server
          defaultMode: 0440
      - name: etcd-peer
        secret:
          secretName: ${CLUSTER_NAME}-etcd-peer
          defaultMode: 0440
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        # Defragmentation needs a second copy of the database.
        requests: {storage: 5Gi}
---
apiVersion: v1
kind: Service
metadata:
  name: ${CLUSTER_NAME}-etcd
spec:
  clusterIP: None
  # Members must find each other before they can become ready.
  publishNotReadyAddresses: true
  ports:
  - {name: client, port: 2379, targetPort: 2379}
  - {name: peer, port: 2380, targetPort: 2380}
