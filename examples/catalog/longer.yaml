# The profile from team.yaml with a later expiration date, which requires the modify-spec-kubernetes verb.
apiVersion: core.gardener.cloud/v1beta1
kind: PrivateCloudProfile
metadata:
  name: own
  namespace: team-green
spec:
  parent: central
  kubernetes:
    versions:
    - version: 1.34.7
      expirationDate: "2099-01-01T00:00:00Z"
  machineTypes:
  - name: m5.xlarge
    cpu: "8"
    gpu: "0"
    memory: 16Gi
  regions:
  - name: europe-special
    zones:
    - name: europe-special-1a
