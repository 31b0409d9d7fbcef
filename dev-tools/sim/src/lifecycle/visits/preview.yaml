# The objects that publish the web server of a preview, under the cluster's default name.
kind: Service
apiVersion: v1
metadata: {name: web, namespace: default}
spec:
  selector: {app: web}
  ports: [{port: 80}]
---
kind: Ingress
apiVersion: networking.k8s.io/v1
metadata: {name: web, namespace: default}
spec:
  rules:
  - http:
      paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]
