# A deleted cluster of this Purpose can be undeleted for ten years.
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: Purpose
metadata:
  name: long-grace
spec:
  dedicated: true
  idleGrace: 87600h
