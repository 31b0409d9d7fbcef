apiVersion: v1
kind: ConfigMap
metadata:
  name: settings-v1
  namespace: shop
  annotations:
    include.release.openshift.io/self-managed-high-availability: "true"
    include.release.openshift.io/single-node-developer: "true"
data:
  currency: EUR
