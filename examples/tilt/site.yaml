# A web server for the files in www. Tilt replaces the image's name with that of its latest build.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: site
spec:
  selector:
    matchLabels: {app: site}
  template:
    metadata:
      labels: {app: site}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: site
        image: site
        command: [httpd, -f, -p, "8080", -h, /www]
        readinessProbe:
          tcpSocket: {port: 8080}
          periodSeconds: 1
