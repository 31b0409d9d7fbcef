# Only a cluster that hosts its own control plane needs these operators.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: etcd-operator
  namespace: operators
  annotations:
    include.release.openshift.io/self-managed-high-availability: "true"
spec:
  selector:
    matchLabels: {app: etcd-operator}
  template:
    metadata:
      labels: {app: etcd-operator}
    spec:
      nodeSelector:
        node-role.kubernetes.io/master: ""
      containers:
      - name: operator
        image: example.com/etcd-operator:1.0.0
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: kube-apiserver-operator
  namespace: operators
  annotations:
    include.release.openshift.io/self-managed-high-availability: "true"
spec:
  selector:
    matchLabels: {app: kube-apiserver-operator}
  template:
    metadata:
      labels: {app: kube-apiserver-operator}
    spec:
      nodeSelector:
        node-role.kubernetes.io/master: ""
      containers:
      - name: operator
        image: example.com/kube-apiserver-operator:1.0.0
