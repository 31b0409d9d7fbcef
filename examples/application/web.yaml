# BusyBox serves a script that counts each request in the database. The Ingress gets the cluster's own host name.
apiVersion: v1
kind: ConfigMap
metadata:
  name: web
data:
  index.cgi: |
    #!/bin/sh
    count=$(printf 'INCR visits\r\nQUIT\r\n' | nc -w 2 db 6379 | sed -n 's/^:\([0-9]*\).*/\1/p')
    [ -n "$count" ] || printf 'Status: 503 The database is starting\r\n'
    printf 'Content-Type: text/plain\r\n\r\nVisits: %s\n' "${count:-unknown}"
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      terminationGracePeriodSeconds: 1
      securityContext: {runAsUser: 65534}
      containers:
      - name: web
        image: busybox:1.37.0
        command: [busybox, httpd, -f, -p, "8080", -h, /www]
        readinessProbe:
          tcpSocket: {port: 8080}
          periodSeconds: 1
        volumeMounts: [{name: script, mountPath: /www/cgi-bin}]
      volumes:
      - name: script
        configMap: {name: web, defaultMode: 493}  # 0755
---
apiVersion: v1
kind: Service
metadata:
  name: web
spec:
  selector: {app: web}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: web
spec:
  rules:
  - http:
      paths:
      - path: /
        pathType: Prefix
        backend:
          service: {name: web, port: {number: 80}}
