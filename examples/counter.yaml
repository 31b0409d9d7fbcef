# A workload with data in a volume. Each start of its Pod adds a line to /data/starts.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: counter
spec:
  selector:
    matchLabels: {app: counter}
  template:
    metadata:
      labels: {app: counter}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: counter
        image: busybox:1.37.0
        command: [busybox, sh, -c, "busybox date >> /data/starts; exec busybox sleep 86400"]
        volumeMounts:
        - {name: data, mountPath: /data}
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests: {storage: 100Mi}
