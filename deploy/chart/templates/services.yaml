apiVersion: v1
kind: Service
metadata:
  name: allot-webhooks
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "allotment.labels" . | nindent 4 }}
    app.kubernetes.io/component: webhooks
spec:
  # The Pod becomes ready only after the API server has reached its webhooks.
  publishNotReadyAddresses: true
  selector:
    {{- include "allotment.selector" . | nindent 4 }}
  ports:
  - {name: https, port: 443, targetPort: webhooks}
---
apiVersion: v1
kind: Service
metadata:
  name: allot-clusters
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "allotment.labels" . | nindent 4 }}
  {{- with .Values.clusters.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.clusters.service.type }}
  selector:
    {{- include "allotment.selector" . | nindent 4 }}
  ports:
  - {name: https, port: 443, targetPort: clusters}
