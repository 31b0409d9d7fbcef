# Allotment fills in the variables, and sets namespaces, labels, selectors, replicas and resources.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ${CLUSTER_NAME}-scheduler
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
      - name: kube-scheduler
        image: ${REGISTRY}/kube-scheduler:v${VERSION}
        command: [kube-scheduler]
        args:
        - --bind-address=0.0.0.0
        - --secure-port=10259
        - --kubeconfig=/etc/kubernetes/pki/scheduler/value
        - --authentication-kubeconfig=/etc/kubernetes/pki/scheduler/value
        - --authorization-kubeconfig=/etc/kubernetes/pki/scheduler/value
        - --authentication-skip-lookup=true
        - --client-ca-file=/etc/kubernetes/pki/ca/tls.crt
        - --leader-elect=${LEADER_ELECT}
        - --profiling=false
        ports:
        - {name: https, containerPort: 10259}
        startupProbe:
          httpGet: {scheme: HTTPS, port: 10259, path: /healthz}
          periodSeconds: 1
          timeoutSeconds: 5
          failureThreshold: 300
        readinessProbe:
          httpGet: {scheme: HTTPS, port: 10259, path: /healthz}
          periodSeconds: 1
          timeoutSeconds: 5
          failureThreshold: 3
        livenessProbe:
          httpGet: {scheme: HTTPS, port: 10259, path: /healthz}
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 8
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        volumeMounts:
        - {name: ca, mountPath: /etc/kubernetes/pki/ca, readOnly: true}
        - {name: scheduler, mountPath: /etc/kubernetes/pki/scheduler, readOnly: true}
      volumes:
      - name: ca
        secret:
          secretName: ${CLUSTER_NAME}-ca
          defaultMode: 0440
          items: [{key: tls.crt, path: tls.crt}]
      - name: scheduler
        secret:
          secretName: ${CLUSTER_NAME}-scheduler
          defaultMode: 0440
