# Allotment fills in the variables, and sets namespaces, labels, selectors, replicas and resources.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ${CLUSTER_NAME}-apiserver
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
      - name: kube-apiserver
        image: ${REGISTRY}/kube-apiserver:v${VERSION}
        command: [kube-apiserver]
        args:
        - --bind-address=0.0.0.0
        - --advertise-address=$(POD_IP)
        - --secure-port=6443
        # The advertised address is a loopback address on the process runtime, which Endpoints cannot hold.
        - --endpoint-reconciler-type=none
        - --service-cluster-ip-range=10.96.0.0/16
        - --allow-privileged=true
        - --authorization-mode=Node,RBAC
        - --enable-admission-plugins=NodeRestriction
        - --enable-bootstrap-token-auth=true
        - --client-ca-file=/etc/kubernetes/pki/ca/tls.crt
        - --tls-cert-file=/etc/kubernetes/pki/apiserver/tls.crt
        - --tls-private-key-file=/etc/kubernetes/pki/apiserver/tls.key
        - --etcd-servers=${ETCD_SERVERS}
        - --etcd-cafile=/etc/kubernetes/pki/etcd/tls.crt
        - --etcd-certfile=/etc/kubernetes/pki/apiserver-etcd-client/tls.crt
        - --etcd-keyfile=/etc/kubernetes/pki/apiserver-etcd-client/tls.key
        - --kubelet-client-certificate=/etc/kubernetes/pki/apiserver-kubelet-client/tls.crt
        - --kubelet-client-key=/etc/kubernetes/pki/apiserver-kubelet-client/tls.key
        - --kubelet-preferred-address-types=InternalIP,ExternalIP,Hostname
        - --proxy-client-cert-file=/etc/kubernetes/pki/proxy-client/tls.crt
        - --proxy-client-key-file=/etc/kubernetes/pki/proxy-client/tls.key
        - --requestheader-client-ca-file=/etc/kubernetes/pki/proxy/tls.crt
        - --requestheader-allowed-names=front-proxy-client
        - --requestheader-username-headers=X-Remote-User
        - --requestheader-group-headers=X-Remote-Group
        - --requestheader-extra-headers-prefix=X-Remote-Extra-
        - --service-account-issuer=https://kubernetes.default.svc.cluster.local
        - --service-account-key-file=/etc/kubernetes/pki/sa/tls.crt
        - --service-account-signing-key-file=/etc/kubernetes/pki/sa/tls.key
        - --max-requests-inflight=400
        - --max-mutating-requests-inflight=200
        # Without this flag, open watches delay a shutdown by a minute.
        - --shutdown-watch-termination-grace-period=2s
        - --profiling=false
        env:
        - name: POD_IP
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        ports:
        - {name: https, containerPort: 6443}
        startupProbe:
          httpGet: {scheme: HTTPS, port: 6443, path: "/livez?exclude=etcd"}
          periodSeconds: 1
          timeoutSeconds: 5
          failureThreshold: 300
        readinessProbe:
          httpGet: {scheme: HTTPS, port: 6443, path: /readyz}
          periodSeconds: 1
          timeoutSeconds: 5
          failureThreshold: 3
        livenessProbe:
          httpGet: {scheme: HTTPS, port: 6443, path: "/livez?exclude=etcd"}
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 8
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
            # The upstream binary has this file capability and does not start without it.
            add: [NET_BIND_SERVICE]
        volumeMounts:
        - {name: ca, mountPath: /etc/kubernetes/pki/ca, readOnly: true}
        - {name: etcd, mountPath: /etc/kubernetes/pki/etcd, readOnly: true}
        - {name: proxy, mountPath: /etc/kubernetes/pki/proxy, readOnly: true}
        - {name: sa, mountPath: /etc/kubernetes/pki/sa, readOnly: true}
        - {name: apiserver, mountPath: /etc/kubernetes/pki/apiserver, readOnly: true}
        - {name: apiserver-etcd-client, mountPath: /etc/kubernetes/pki/apiserver-etcd-client, readOnly: true}
        - {name: apiserver-kubelet-client, mountPath: /etc/kubernetes/pki/apiserver-kubelet-client, readOnly: true}
        - {name: proxy-client, mountPath: /etc/kubernetes/pki/proxy-client, readOnly: true}
      volumes:
      - name: ca
        secret:
          secretName: ${CLUSTER_NAME}-ca
          defaultMode: 0440
          items: [{key: tls.crt, path: tls.crt}]
      - name: etcd
        secret:
          secretName: ${CLUSTER_NAME}-etcd
          defaultMode: 0440
          items: [{key: tls.crt, path: tls.crt}]
      - name: proxy
        secret:
          secretName: ${CLUSTER_NAME}-proxy
          defaultMode: 0440
          items: [{key: tls.crt, path: tls.crt}]
      - name: sa
        secret:
          secretName: ${CLUSTER_NAME}-sa
          defaultMode: 0440
      - name: apiserver
        secret:
          secretName: ${CLUSTER_NAME}-apiserver
          defaultMode: 0440
      - name: apiserver-etcd-client
        secret:
          secretName: ${CLUSTER_NAME}-apiserver-etcd-client
          defaultMode: 0440
      - name: apiserver-kubelet-client
        secret:
          secretName: ${CLUSTER_NAME}-apiserver-kubelet-client
          defaultMode: 0440
      - name: proxy-client
        secret:
          secretName: ${CLUSTER_NAME}-proxy-client
          defaultMode: 0440
---
apiVersion: v1
kind: Service
metadata:
  name: ${CLUSTER_NAME}-apiserver
spec:
  ports:
  - {name: https, port: 6443, targetPort: 6443}
