# A Purpose whose clusters expire after eight hours. Users can extend them to three days in total.
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: Purpose
metadata:
  name: review
spec:
  description: A dedicated cluster for one pull request
  dedicated: true
  defaultLifetime: 8h
  maxLifetime: 72h
