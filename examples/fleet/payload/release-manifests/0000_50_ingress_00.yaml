# Two variants of one Deployment. A hosted cluster has no control plane nodes.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ingress-operator
  namespace: operators
  annotations:
    include.release.openshift.io/self-managed-high-availability: "true"
spec:
  selector:
    matchLabels: {app: ingress-operator}
  template:
    metadata:
      labels: {app: ingress-operator}
    spec:
      nodeSelector:
        node-role.kubernetes.io/master: ""
      containers:
      - name: operator
        image: example.com/ingress-operator:1.0.0
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ingress-operator
  namespace: operators
  annotations:
    include.release.openshift.io/ibm-cloud-managed: "true"
spec:
  selector:
    matchLabels: {app: ingress-operator}
  template:
    metadata:
      labels: {app: ingress-operator}
    spec:
      nodeSelector:
        node-role.kubernetes.io/worker: ""
      containers:
      - name: operator
        image: example.com/ingress-operator:1.0.0
