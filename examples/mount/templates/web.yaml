apiVersion: apps/v1
kind: Deployment
metadata:
  name: "{{ .Release.Name }}"
spec:
  selector:
    matchLabels:
      app: "{{ .Release.Name }}"
  template:
    metadata:
      labels:
        app: "{{ .Release.Name }}"
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: web
        # The image from examples/image, which `allot load image` gives to the cluster.
        image: web:1
        command: [httpd, -f, -p, "8080", -h, /src]
        volumeMounts:
        - {name: source, mountPath: /src, readOnly: true}
      volumes:
      - name: source
        hostPath: {path: /src, type: Directory}
---
apiVersion: v1
kind: Service
metadata:
  name: "{{ .Release.Name }}"
spec:
  selector:
    app: "{{ .Release.Name }}"
  ports:
  - {port: 80, targetPort: 8080}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: "{{ .Release.Name }}"
spec:
  rules:
  - host: app.localhost
    http:
      paths:
      - path: /
        pathType: Prefix
        backend:
          service:
            name: "{{ .Release.Name }}"
            port: {number: 80}
