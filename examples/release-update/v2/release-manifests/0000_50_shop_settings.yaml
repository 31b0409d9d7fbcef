apiVersion: v1
kind: ConfigMap
metadata:
  name: settings-v2
  namespace: shop
  annotations:
    include.release.openshift.io/self-managed-high-availability: "true"
    include.release.openshift.io/single-node-developer: "true"
data:
  currency: EUR
