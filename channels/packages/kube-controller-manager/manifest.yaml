# Allotment fills in the variables, and sets namespaces, labels, selectors, replicas and resources.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ${CLUSTER_NAME}-controller-manager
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
      - name: kube-controller-manager
        image: ${REGISTRY}/kube-controller-manager:v${VERSION}
        command: [kube-controller-manager]
        args:
        - --bind-address=0.0.0.0
        - --secure-port=10257
        - --kubeconfig=/etc/kubernetes/pki/controller-manager/value
        - --authentication-kubeconfig=/etc/kubernetes/pki/controller-manager/value
        - --authorization-kubeconfig=/etc/kubernetes/pki/controller-manager/value
        - --authentication-skip-lookup=true
        - --client-ca-file=/etc/kubernetes/pki/ca/tls.crt
        - --root-ca-file=/etc/kubernetes/pki/ca/tls.crt
        - --cluster-signing-cert-file=/etc/kubernetes/pki/ca/tls.crt
        - --cluster-signing-key-file=/etc/kubernetes/pki/ca/tls.key
        - --service-account-private-key-file=/etc/kubernetes/pki/sa/tls.key
        - --use-service-account-credentials=true
        - --cluster-name=${CLUSTER_NAME}
        - --controllers=*,bootstrapsigner,tokencleaner
        - --leader-elect=${LEADER_ELECT}
        # The program creates this directory. The default is under /usr, which the process runtime must not touch.
        - --flex-volume-plugin-dir=volume-plugins
        - --profiling=false
        ports:
        - {name: https, containerPort: 10257}
        startupProbe:
          httpGet: {scheme: HTTPS, port: 10257, path: /healthz}
          periodSeconds: 1
          timeoutSeconds: 5
          failureThreshold: 300
        readinessProbe:
          httpGet: {scheme: HTTPS, port: 10257, path: /healthz}
          periodSeconds: 1
          timeoutSeconds: 5
          failureThreshold: 3
        livenessProbe:
          httpGet: {scheme: HTTPS, port: 10257, path: /healthz}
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
        - {name: sa, mountPath: /etc/kubernetes/pki/sa, readOnly: true}
        - {name: controller-manager, mountPath: /etc/kubernetes/pki/controller-manager, readOnly: true}
      volumes:
      - name: ca
        secret:
          secretName: ${CLUSTER_NAME}-ca
          defaultMode: 0440
      - name: sa
        secret:
          secretName: ${CLUSTER_NAME}-sa
          defaultMode: 0440
      - name: controller-manager
        secret:
          secretName: ${CLUSTER_NAME}-controller-manager
          defaultMode: 0440
