apiVersion: v1
kind: Namespace
metadata:
  name: shop
  annotations:
    include.release.openshift.io/self-managed-high-availability: "true"
    include.release.openshift.io/single-node-developer: "true"
