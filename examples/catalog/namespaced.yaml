# Gardener's kind of private profile. Its values replace the parent's, so a date can also be earlier.
apiVersion: core.gardener.cloud/v1beta1
kind: NamespacedCloudProfile
metadata:
  name: custom
  namespace: team-green
spec:
  parent:
    kind: CloudProfile
    name: central
  kubernetes:
    versions:
    - version: 1.35.4
      expirationDate: "2097-01-01T00:00:00Z"
  machineTypes:
  - name: m5.2xlarge
    cpu: "16"
    gpu: "0"
    memory: 32Gi
