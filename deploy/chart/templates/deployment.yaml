{{- include "allotment.validate" . }}
{{- $onEtcd := eq .Values.storage.type "etcd" }}
{{- $etcd := .Values.storage.etcd }}
{{- $etcdTLS := and $onEtcd $etcd.tls.secretName }}
{{- /* A restore copies its file to /tmp. A Pod cannot have two mounts there. */}}
{{- $hasTmp := false }}
{{- range .Values.extraVolumeMounts }}
{{- $hasTmp = or $hasTmp (eq (clean .mountPath) "/tmp") }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: allot-controllers
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "allotment.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  strategy:
    {{- if $onEtcd }}
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
    {{- else }}
    # Only one process at a time can open the store on a volume.
    type: Recreate
    {{- end }}
  selector:
    matchLabels:
      {{- include "allotment.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "allotment.selector" . | nindent 8 }}
        {{- include "allotment.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: allot-controllers
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- range $field := list "imagePullSecrets" "priorityClassName" "nodeSelector" "tolerations" "affinity" "topologySpreadConstraints" }}
      {{- with get $.Values $field }}
      {{- dict $field . | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      containers:
      - name: allot
        image: {{ include "allotment.image" . | quote }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        args:
        - controllers
        - --listen=0.0.0.0:7443
        - --url={{ .Values.clusters.url }}
        {{- with .Values.platformURL }}
        - {{ print "--platform-url=" . | quote }}
        {{- end }}
        - --webhook-listen=0.0.0.0:9443
        - --webhook-service={{ .Release.Namespace }}/allot-webhooks
        - --lease-duration={{ .Values.leaseSeconds }}s
        - --data-dir=/data/clusters
        {{- if $onEtcd }}
        - --etcd-servers={{ join "," $etcd.servers }}
        {{- with $etcd.prefix }}
        - {{ print "--etcd-prefix=" . | quote }}
        {{- end }}
        {{- end }}
        {{- if $etcdTLS }}
        - --etcd-cafile=/etc/allot/etcd/{{ $etcd.tls.caKey }}
        {{- with $etcd.tls.certKey }}
        - --etcd-certfile=/etc/allot/etcd/{{ . }}
        - --etcd-keyfile=/etc/allot/etcd/{{ $etcd.tls.keyKey }}
        {{- end }}
        {{- end }}
        {{- if .Values.encryption.secretName }}
        - --encryption-key-file=/etc/allot/encryption/{{ .Values.encryption.key }}
        {{- end }}
        {{- if not .Values.features.catalog }}
        - --without-catalog
        {{- end }}
        {{- if .Values.inClusterHost }}
        - --in-cluster-host
        {{- range include "allotment.hostFlags" . | fromYamlArray }}
        - {{ print "--in-cluster-host-flag=" . | quote }}
        {{- end }}
        {{- end }}
        {{- range .Values.extraArgs }}
        - {{ quote . }}
        {{- end }}
        {{- with .Values.extraEnv }}
        env:
          {{- toYaml . | nindent 8 }}
        {{- end }}
        ports:
        - {name: clusters, containerPort: 7443}
        - {name: webhooks, containerPort: 9443}
        startupProbe:
          # The webhook listener starts only after a leader has created its CA.
          httpGet: {path: /livez, port: webhooks, scheme: HTTPS}
          periodSeconds: 1
          timeoutSeconds: 5
          failureThreshold: 300
        readinessProbe:
          # This path succeeds once the CRDs, admission and logical clusters are all served.
          httpGet: {path: /readyz/clusters, port: webhooks, scheme: HTTPS}
          periodSeconds: 2
          timeoutSeconds: 5
        livenessProbe:
          httpGet: {path: /livez, port: webhooks, scheme: HTTPS}
          timeoutSeconds: 5
        {{- if $onEtcd }}
        lifecycle:
          # Keep serving until the Services have stopped routing to this Pod.
          preStop: {sleep: {seconds: 3}}
        {{- end }}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        resources:
          {{- toYaml .Values.resources | nindent 10 }}
        volumeMounts:
        - {name: data, mountPath: /data}
        {{- if not $hasTmp }}
        - {name: allot-tmp, mountPath: /tmp}
        {{- end }}
        {{- if $etcdTLS }}
        - {name: etcd, mountPath: /etc/allot/etcd, readOnly: true}
        {{- end }}
        {{- if .Values.encryption.secretName }}
        - {name: encryption, mountPath: /etc/allot/encryption, readOnly: true}
        {{- end }}
        {{- with .Values.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
      - name: data
        {{- if $onEtcd }}
        emptyDir: {}
        {{- else }}
        persistentVolumeClaim:
          claimName: {{ .Values.storage.volume.existingClaim | default "allot-clusters" | quote }}
        {{- end }}
      - {name: allot-tmp, emptyDir: {}}
      {{- if $etcdTLS }}
      - name: etcd
        secret:
          secretName: {{ quote $etcd.tls.secretName }}
      {{- end }}
      {{- with .Values.encryption.secretName }}
      - name: encryption
        secret:
          secretName: {{ quote . }}
      {{- end }}
      {{- with .Values.extraVolumes }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
