{{- range list "Deployment" "StatefulSet" "DaemonSet" "ReplicaSet" }}
apiVersion: apps/v1
kind: {{ . }}
metadata: {name: web}
spec:
  {{- if ne . "DaemonSet" }}
  replicas: {{ $.Values.replicas }}
  {{- end }}
  selector:
    matchLabels: {app: {{ lower . }}}
  template:
    metadata:
      labels: {app: {{ lower . }}}
    spec:
      containers: [{name: main, image: "example.com/web:{{ $.Values.tag }}"}]
---
{{- end }}
apiVersion: batch/v1
kind: Job
metadata:
  name: migrate
  annotations: {helm.sh/hook: "pre-install,pre-upgrade"}
spec:
  template:
    spec:
      restartPolicy: Never
      containers: [{name: main, image: example.com/migrate}]
---
apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  containers: [{name: main, image: example.com/web}]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: web}
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 1Gi}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  type: LoadBalancer
  ports: [{port: 80}]
