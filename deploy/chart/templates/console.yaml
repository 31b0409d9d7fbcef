{{- /* `helm upgrade --reuse-values` from a release without the console has no such values. */}}
{{- $console := .Values.console | default dict }}
{{- if $console.enabled }}
{{- $oidc := $console.oidc }}
{{- $url := required "console.url: set the HTTPS URL at which browsers reach the console" $console.url }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: allot-console
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "allotment.labels" . | nindent 4 }}
spec:
  # Sessions are in memory, so one Pod serves all users.
  replicas: 1
  selector:
    matchLabels: {app: allot-console}
  template:
    metadata:
      labels:
        app: allot-console
        {{- include "allotment.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with $console.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      # The console acts only with its users' tokens.
      automountServiceAccountToken: false
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- range $field := list "imagePullSecrets" "priorityClassName" "nodeSelector" "tolerations" }}
      {{- with get $.Values $field }}
      {{- dict $field . | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      containers:
      - name: console
        image: {{ include "allotment.image" . | quote }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        args:
        - console
        - --listen=0.0.0.0:8080
        - --url={{ $url }}
        - --server=https://kubernetes.default.svc
        - --clusters-url={{ .Values.clusters.url }}
        - --certificate-authority=/etc/allot/console/kubernetes.crt
        - --oidc-issuer-url={{ required "console.oidc.issuerURL: set the issuer that the API server trusts" $oidc.issuerURL }}
        - {{ required "console.oidc.clientID: set a client ID that the API server accepts" $oidc.clientID | print "--oidc-client-id=" | quote }}
        - {{ join "," $oidc.scopes | print "--oidc-scopes=" | quote }}
        {{- if $oidc.clientSecret.secretName }}
        - --oidc-client-secret-file=/etc/allot/console/client-secret
        {{- end }}
        {{- if $oidc.ca.configMapName }}
        - --oidc-ca-file=/etc/allot/console/issuer.crt
        {{- end }}
        {{- range $console.extraArgs }}
        - {{ quote . }}
        {{- end }}
        {{- with $console.extraEnv }}
        env:
          {{- toYaml . | nindent 8 }}
        {{- end }}
        ports:
        - {name: http, containerPort: 8080}
        readinessProbe:
          httpGet: {path: /healthz, port: http}
          periodSeconds: 2
          timeoutSeconds: 5
        livenessProbe:
          # The console listens only after it has reached the API server and the issuer.
          httpGet: {path: /healthz, port: http}
          initialDelaySeconds: 30
          timeoutSeconds: 10
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        resources:
          {{- toYaml $console.resources | nindent 10 }}
        volumeMounts:
        - {name: files, mountPath: /etc/allot/console, readOnly: true}
      volumes:
      - name: files
        projected:
          sources:
          - configMap:
              name: kube-root-ca.crt
              items: [{key: ca.crt, path: kubernetes.crt}]
          {{- with $oidc.clientSecret.secretName }}
          - secret:
              name: {{ quote . }}
              items: [{key: {{ quote $oidc.clientSecret.key }}, path: client-secret}]
          {{- end }}
          {{- with $oidc.ca.configMapName }}
          - configMap:
              name: {{ quote . }}
              items: [{key: {{ quote $oidc.ca.key }}, path: issuer.crt}]
          {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: allot-console
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "allotment.labels" . | nindent 4 }}
spec:
  selector: {app: allot-console}
  ports:
  - {name: http, port: 80, targetPort: http}
{{- if $console.ingress.enabled }}
{{- $host := trimPrefix "https://" $url | splitList ":" | first }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: allot-console
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "allotment.labels" . | nindent 4 }}
  {{- with $console.ingress.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with $console.ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  tls:
  - hosts: [{{ quote $host }}]
    {{- with $console.ingress.tlsSecretName }}
    secretName: {{ quote . }}
    {{- end }}
  rules:
  - host: {{ quote $host }}
    http:
      paths:
      - path: /
        pathType: Prefix
        backend:
          service: {name: allot-console, port: {name: http}}
{{- end }}
{{- end }}
