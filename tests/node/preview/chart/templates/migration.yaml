{{- if .Values.migrate }}
apiVersion: batch/v1
kind: Job
metadata:
  name: migrate
  annotations: {helm.sh/hook: pre-upgrade}
spec:
  template:
    spec:
      restartPolicy: Never
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
      containers:
      - name: migrate
        image: preview:1
        args: [migrate, "{{ .Values.version }}"]
        volumeMounts: [{name: data, mountPath: /data}]
{{- end }}
