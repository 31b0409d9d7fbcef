# The image's name determines the provider's API group, scratch.cluster.openmcp.cloud.
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: ClusterProvider
metadata:
  name: scratch
spec:
  package: registry.example.com/scratch-provider:v1
