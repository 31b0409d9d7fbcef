{{- with .Values.backup }}
{{- if .schedule }}
{{- if not .claimName }}
{{- fail "backup.claimName: name a PersistentVolumeClaim for the files, whose storage outlives this cluster" }}
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: allot-backup
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "allotment.labels" $ | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: allot-backup
  labels:
    {{- include "allotment.labels" $ | nindent 4 }}
rules:
- apiGroups: [backup.allotment.dev]
  resources: [backups]
  verbs: [create]
# The command names the volumes that the backup lacks.
- apiGroups: [cluster.openmcp.cloud]
  resources: [clusters, clustersnapshots]
  verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: allot-backup
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "allotment.labels" $ | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [allot-backup]
  verbs: [patch]
{{- range $kind := list "Role" "ClusterRole" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata:
  name: allot-backup
  {{- if eq $kind "Role" }}
  namespace: {{ $.Release.Namespace }}
  {{- end }}
  labels:
    {{- include "allotment.labels" $ | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ $kind }}
  name: allot-backup
subjects:
- kind: ServiceAccount
  name: allot-backup
  namespace: {{ $.Release.Namespace }}
{{- end }}
---
# Each backup adds its time here, and the platform reports it for the alert AllotmentBackupStale.
apiVersion: v1
kind: ConfigMap
metadata:
  name: allot-backup
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "allotment.labels" $ | nindent 4 }}
data:
  maxAge: {{ quote .maxAge }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: allot-backup
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "allotment.labels" $ | nindent 4 }}
spec:
  schedule: {{ quote .schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      template:
        metadata:
          labels:
            app: allot-backup
            {{- include "allotment.labels" $ | nindent 12 }}
        spec:
          serviceAccountName: allot-backup
          restartPolicy: Never
          securityContext:
            {{- toYaml $.Values.podSecurityContext | nindent 12 }}
          {{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" }}
          {{- with get $.Values $field }}
          {{- dict $field . | toYaml | nindent 10 }}
          {{- end }}
          {{- end }}
          containers:
          - name: allot
            image: {{ include "allotment.image" $ | quote }}
            imagePullPolicy: {{ $.Values.image.pullPolicy }}
            args: [backup, /backups, --keep={{ .keep }}]
            securityContext:
              allowPrivilegeEscalation: false
              readOnlyRootFilesystem: true
              capabilities: {drop: [ALL]}
            resources:
              {{- toYaml .resources | nindent 14 }}
            volumeMounts:
            - {name: backups, mountPath: /backups}
          volumes:
          - name: backups
            persistentVolumeClaim:
              claimName: {{ quote .claimName }}
{{- end }}
{{- end }}
