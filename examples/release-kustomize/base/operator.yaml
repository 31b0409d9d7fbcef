apiVersion: v1
kind: Namespace
metadata:
  name: dns-operator
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dns-operator
  namespace: dns-operator
spec:
  selector:
    matchLabels:
      app: dns-operator
  template:
    metadata:
      labels:
        app: dns-operator
    spec:
      nodeSelector:
        node-role.kubernetes.io/control-plane: ""
      containers:
      - name: operator
        image: example.com/dns-operator:1.0.0
