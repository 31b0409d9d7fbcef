apiVersion: v1
kind: Namespace
metadata:
  name: operators
  annotations:
    include.release.openshift.io/self-managed-high-availability: "true"
    include.release.openshift.io/ibm-cloud-managed: "true"
